// Package unreplicated has the form of the warning with which an adapter says that a primary has something that its
// replicas lack (docs/reference/protocols.md#health). It is a warning rather than a field of its own, so that nodes
// of every release pass it on and show it.
//
// The package decides nothing, and has no state.
package unreplicated
