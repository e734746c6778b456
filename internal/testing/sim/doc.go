// Package sim simulates clusters with random faults, and checks every safety invariant
// on every operation. The state machine, the scheduler, the leader's pass and
// each node's Diff are the real ones. Disks, the network and the order of the log are simulated.
//
// A simulation is one loop without goroutines or a real clock, and all random numbers
// come from one seed, so a seed repeats a run exactly.
//
// The seed chooses the cluster, the specs of its chains, and how often each kind of
// fault occurs. A run has two phases. In the safety phase nodes crash and lose disks,
// reports are lost, late, repeated or reordered, leaders are deposed, clocks are wrong,
// pulls are slow or fail, and operators change things and restore snapshots. In the
// liveness phase nothing fails any more: the cluster must converge, and moves must stop.
//
// In a quarter of the seeds, operators also undelete and revert chains, the last copies of a
// content are lost, and so is the end of the log. The newest acknowledged version on any disk must
// then be served or listed.
//
// In a fifth of the seeds, sources push scores, renew them, clear them, and let them expire.
//
// A user's scorer plans apart from the leader's passes, as in a real node. Its plans may be late.
//
// With [Options].Judged, one of the nodes leads, and the real rules of package verdict run too. Disks and links are
// slow, services and their witnesses fail, the leader is isolated, and an old process runs beside its successor.
// Only a node with a fault may be blamed, a lasting fault must be found, and no condition may flap or stay.
// The heartbeat timeout, and with it the length of leases, must follow the disks of the fastest majority.
//
// The files of testdata/scenarios are scripted histories without random events. Package pools
// simulates workers, and package replicas chains with acks.
package sim
