// Package membership manages which cluster a node belongs to: how it bootstraps a cluster, joins
// one or leaves it, who may connect to it, and how the leader admits other nodes. [OpenOffline]
// recovers a cluster that has lost its majority.
//
// # Joining
//
// A node with a new data directory refuses every raft stream (docs/internals/rules.md#s14). It
// finds other nodes by gossip, through its seeds. Then it joins their cluster, or takes part in the pledge that
// bootstraps a new one (docs/internals/rules.md#s15; package pledge has the rules). Once it is a member, each
// new process announces itself to the leader, which assigns it an incarnation.
//
// This package does not decide who votes and does not handle failed nodes: package leader
// does.
//
// # Concurrency
//
// New starts nothing. Open must be called before Run and Enrol, which each run until
// their context ends. All other methods are safe for concurrent use.
//
// This package is a part of a node. To run a node in your program, use package agent.
package membership
