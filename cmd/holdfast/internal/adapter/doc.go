// Package adapter is what the built-in adapters share (docs/reference/protocols.md#adapter): it asks a
// node for steps, keeps a directory for each copy, and stops, drops and sets aside copies. The packages
// postgres and redis control the servers.
//
// It decides nothing about replication. Each copy has a goroutine of its own, so a server that hangs
// delays no other.
package adapter
