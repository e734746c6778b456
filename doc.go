// Package holdfast places shards on machines and rebalances them. Nodes join by memberlist gossip,
// and elect a Raft leader. Only the leader runs the scheduler. Each eviction
// and its last_rebalance commit through the replicated state machine, so cooldowns survive failover.
//
// Holdfast calls a shard a chain. The program is [github.com/holdfast-cluster/holdfast/cmd/holdfast].
// This package has no code; it lists the others by task.
//
// # Run a node inside your program
//
//   - [github.com/holdfast-cluster/holdfast/agent] starts the node. Begin here.
//   - [github.com/holdfast-cluster/holdfast/shard] is for a service that writes to its shards. You
//     implement a Store; the package replicates the writes, so that a move loses none.
//   - [github.com/holdfast-cluster/holdfast/holder] is for other services. Implement an Adapter for
//     software that replicates itself, a Runner for data that never changes, or only the function Own
//     if there is no local data. Do not write to a Runner's copies: a move loses those writes.
//   - [github.com/holdfast-cluster/holdfast/placement] has the types that they share: chains, nodes, ids.
//
// # Rank nodes yourself
//
//   - [github.com/holdfast-cluster/holdfast/scheduler] has the interfaces of a scorer; Simple is the
//     smallest.
//   - [github.com/holdfast-cluster/holdfast/scheduler/scorer] is the built-in scorer, to extend.
//
// # Test a failover
//
//   - [github.com/holdfast-cluster/holdfast/testcluster] runs whole clusters inside one test.
//   - [github.com/holdfast-cluster/holdfast/shard/shardtest] tests your shard.Store, without a cluster.
//
// # Talk to a cluster
//
//   - [github.com/holdfast-cluster/holdfast/route] finds the owner of a chain, and sends requests to it.
//   - [github.com/holdfast-cluster/holdfast/api/client] creates chains, stores content, and does
//     everything else that the commands do.
//   - [github.com/holdfast-cluster/holdfast/api] has its requests, answers and error codes.
//
// # Own chains in a process without state
//
//   - [github.com/holdfast-cluster/holdfast/worker] joins a pool, and calls your function Own for each
//     chain that the process gets. It links no raft, and needs no data directory.
//
// All other packages, such as cluster, fsm and transport, are parts of a node. They stay compatible,
// but new programs should use the packages above.
package holdfast
