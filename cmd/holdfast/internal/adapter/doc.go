// Package adapter is what the built-in adapters share (docs/reference/protocols.md#adapter): it asks a
// node for steps, keeps a directory for each copy, and stops, drops and sets aside copies. The packages
// postgres and redis control the servers.
//
// It decides nothing about replication. Each copy has a goroutine of its own, so a server that hangs
// delays no other.
//
// # Free space
//
// A node with an adapter has no capacity unless you set one. Its limit then follows from the free and used bytes
// that the adapter reports, and a nearly full volume counts as full. Copies leave only for a node with clearly more
// free space, so nothing moves between nodes that share a volume. That space never changes a node's share of the
// load.
package adapter
