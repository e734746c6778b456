// Package chainset has a set of chains in id order. It is not safe for concurrent use.
//
// The set hides its B-tree, so that only this package compiles it (docs/internals/architecture.md#build-time).
// That is why the field has no static type, and why no method may be inlined. An interface would hide the tree
// too, but every function that is passed to it would escape to the heap.
package chainset
