// Package testcluster runs whole clusters in a test: real agents with raft, gossip, log
// files and content stores, on a simulated network and in fake time. An hour takes seconds,
// and no port is opened.
//
//	synctest.Test(t, func(t *testing.T) {
//		c := testcluster.Start(t, testcluster.Options{Nodes: 3})
//		old := c.WaitLeader()
//		c.Kill(old)
//		c.WaitLeader()
//	})
//
// Call [Start] in a testing/synctest bubble, once per bubble. It returns a cluster that has
// formed. Nodes are numbered from 1, and node i has the id n<i>. The test can cause faults
// ([Cluster.Kill], [Cluster.Partition], [Cluster.Wipe], [Cluster.Pause],
// [Cluster.StallDisk], [Cluster.Skew], [Cluster.RestartAt] and others), let time pass
// ([Cluster.Advance], [Cluster.WaitFor]), use the HTTP API ([Cluster.Client]), and wait until
// the cluster has recovered ([Cluster.Settle]). [Cluster.RandomFaults] does all that from a seed.
// The cluster ends with the test. If the test fails, it prints the findings of the cluster, the
// explanations of a few chains, the faults in order, and the last lines of the nodes' logs. If
// simulated time stands still, it prints what blocks.
//
// # Services with owners
//
// [Options].Service runs your whole service with each node, on its simulated [Host], and [Cluster.Dial]
// reaches it. If you need no network, just set Own in [Options].Config. [Cluster.WaitOwner] returns the
// node whose service owns a chain. The cluster checks, by a clock without skew, that no chain ever has two
// owners, that tokens grow, and that a chain does not stay without an owner if it can have one. It logs a
// call of Own that still runs when its successor starts; see [Options].StrictOwners.
//
// # Adapters
//
// Set Adapter in [Options].Config to test software that replicates itself. For a database,
// [Cluster.WaitOwner] returns the node whose copy lets clients in, which is the primary. Settle waits for a
// primary, and until the replica set matches the holders. Faults do not reach database servers that run
// outside [Options].Service. To simulate a power loss, stop them before [Cluster.Kill], and let them
// communicate only while [Cluster.Connected] is true.
//
// # Workers
//
// [Cluster.CreatePool] creates a pool, and [Cluster.StartWorker] starts a process of your service in it.
// The test can stop, kill, pause and cut off a [Worker]. [Cluster.WaitWorker] returns the one that owns a
// chain. The cluster checks that tokens grow, and that no chain has two owners unless its pool has
// on_silence continue. Settle waits until all chains have an owner.
//
// # Invariants
//
// The invariants of the design are checked automatically. An [invariant.Checker] gets every
// entry that a node applies, also after a restore or a recovery.
// All nodes must apply the same entries with the same indexes
// and terms, and a term must have one leader. Settle and the end of the test also compare
// the encoded states of nodes that have applied the same entry.
//
// # What it does not do
//
// A seed repeats the faults, but not the run, because raft and gossip have random sources of
// their own. The timers of a paused node continue. A killed node keeps everything that it
// wrote, synced or not, and so does its service. The goroutines of a killed or paused service run
// on. Links have unlimited bandwidth, except with [Cluster.Throttle].
//
// # Concurrency
//
// Methods that change the cluster must be called by the test's goroutine. Methods that only
// read (Leader, View, Node, Decisions, Client, Dial, Connected) may be called from any goroutine in
// the bubble. Goroutines that the test starts must end before the test does. Loops that poll
// the cluster must let time pass.
//
// # Testing
//
// The package's own tests are failure scenarios of the whole system, and runs of
// RandomFaults (-nemesis.seeds=N makes more of them). The nodes write real files:
// tests are faster if TMPDIR is on a memory file system.
package testcluster
