// Package membership is a part of a Holdfast node: it manages which cluster the node belongs to. That
// includes how the node bootstraps a cluster, joins one or leaves it, who may connect to it, and how the
// leader admits other nodes. [OpenOffline] recovers a cluster that has lost its majority.
//
// # Joining
//
// A node with a new data directory refuses every raft stream (docs/internals/rules.md#s14). It finds other
// nodes by gossip, through its seeds. Then it joins their cluster, or bootstraps a new one with them
// (docs/internals/rules.md#s15). To bootstrap, the first servers each pledge, that is, promise on disk, to
// support the same first raft configuration; package pledge has that protocol.
//
// Each process of a member registers with the leader: it sends an announcement, which describes the node,
// and gets an incarnation. bootstrap.go and register.go have the joining node's side, and join_leader.go
// the leader's.
//
// This package does not decide who votes and does not handle failed nodes: package leader
// does.
//
// # Concurrency
//
// New starts nothing. Open must be called before Run and Enrol, which each run until
// their context ends. All other methods are safe for concurrent use.
//
// To run a node in your program, use package agent.
package membership
