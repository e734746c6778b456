// Package rpc is a part of a Holdfast node: it defines the calls between nodes, besides raft and gossip.
// It has the messages, their limits, and the errors that can be transmitted. A call is one JSON request
// and one answer over the node port. Unknown fields are ignored, so that different builds are compatible.
//
// The package starts no goroutine and has no state. [CallTarget] and [AskLeader] are safe for
// concurrent use.
//
// To run a node in your program, use package agent.
package rpc
