// Package lease runs a node's service for the chains that the node owns.
//
// A [Keeper] is the keeper of agents and workers, for a node that a [Config] describes by functions.
// docs/internals/rules.md#owners has the rules.
//
// This package is a part of a node. To run a node in your program, use package agent.
package lease
