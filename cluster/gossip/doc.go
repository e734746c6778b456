// Package gossip is a part of a Holdfast node: it tracks which other nodes exist, where they are, and
// whether they are alive. It runs hashicorp/memberlist over the node port. A new node first gossips in a
// memberlist for nodes without a cluster, the lobby, to find the nodes that it can bootstrap with or join.
//
// Gossip is evidence, not a decision: a member that is not alive here may have failed or
// left. The package adds three things to memberlist. It contacts missing nodes again, without
// which the halves of a healed partition would stay apart. It follows a member to a new
// address. It refuses nodes of other clusters. It does not resolve node id conflicts and
// does not use raft.
//
// New starts nothing; Run blocks. The other methods are safe for concurrent use.
// memberlist calls its delegates with its lock held, so they only copy data and set a
// flag; this package never calls memberlist with its own lock held. After Run returns,
// memberlist's last goroutines end within Timing.Stream.
//
// To run a node in your program, use package agent.
package gossip
