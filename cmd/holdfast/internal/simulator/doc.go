// Package simulator runs a scenario of thousands of nodes and hundreds of
// thousands of chains in virtual time, and measures how the cluster balances and
// repairs itself. It is what `holdfast sim` runs.
//
// The decisions are real: scheduler.Planner and Owners, the production scorer and fsm.Apply,
// with the operations that a cluster commits. The machines and the time are
// simulated: pulls take time by size and bandwidth, load is measured with noise,
// nodes crash. Time jumps from one event to the next.
//
// A run starts from the nodes and chains of a scenario ([Files.Parse]), or from the snapshot of a real
// cluster ([Files.ParseFrom]). docs/reference/scenarios.md describes both, and the results.
//
// No report is lost or late here, and there is one leader: package
// internal/testing/sim looks for safety bugs. Raft, gossip and two pulls that share
// a source's link are not simulated.
//
// Equal scenarios give equal results, byte for byte. Goroutines may share a
// Scenario; each run belongs to the goroutine that calls [Run].
//
// The tests are small scenarios that check the invariants on every log entry.
package simulator
