// Package consensus runs raft on one node: its log, snapshots, transport and heartbeat. The rest of
// the node uses it through [Runtime.Propose], [Runtime.Read] and [Runtime.Restore]. It knows the
// addresses of nodes in the state, but nothing about chains and where they belong.
//
// # Terms
//
// When this node is elected, the runtime calls Config.Lead with a [Term]. The callee
// waits for the term's barrier, starts the term with a clock, commits a first entry and
// then serves requests. Terms do not overlap: the next call comes after the previous one
// has returned.
//
// # Heartbeat
//
// raft cannot change its lease while it runs. To change the heartbeat of a follower, the
// goroutine of [Runtime.Run] replaces the raft server over the same log and state. A leader
// keeps its own (docs/internals/rules.md#s17). That goroutine also handles restores.
//
// # Undocumented behaviour of raft
//
// docs/internals/architecture.md#what-raft-does-not-document lists all that this package relies on, and
// library_test.go tests it. Add to both before you rely on more.
//
// # Concurrency
//
// [New] opens nothing. [Runtime.Open] starts raft, which stays idle until the node
// belongs to a cluster. The methods of a Runtime are safe for concurrent use, also before
// Open and after Close.
//
// This package is a part of a node. To run a node in your program, use package agent.
package consensus
