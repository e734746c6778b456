// Package lease is a part of a Holdfast node: it renews the node's lease, and runs the node's service for the
// chains that the node owns.
//
// A [Keeper] runs the same lease logic as agents and workers do, and reaches its node through the functions in
// [Config]. docs/internals/rules.md#owners has the rules.
//
// To run a node in your program, use package agent.
package lease
