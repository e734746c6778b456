// Package reconcile decides what the leader proposes in one round of its loop. The inputs are the state and the
// leader's observations; the outputs are log entries and a time to wake up. Package leader drives it with raft and
// real probes, and the fault simulations drive it with simulated ones:
//
//	for p := l.Next(); p != nil; p = l.Next() {
//		l.Settle(p, commit(p.Batch))
//	}
//	sleep until l.Wake(), a new state or new evidence
//
// The stages of a round are, in order: observations (observe.go), loads (loads.go), leases and owners (owners.go),
// primaries (primaries.go), the scheduler (plan.go) and cluster time (ticks.go). Each stage reads the state anew,
// and so sees what the previous stage has committed. Pools have a separate loop; see package leases.
//
// Forecasts and the simulator skip time, so they have their own loops. They call the same rules:
// [LostCopies], [OwnerOps] and [DecisionOps].
//
// The package starts no goroutine, reads no real clock and logs nothing. One goroutine drives a [Leader]. Other
// goroutines may use the Leader's exported fields, [Leader.Lag], [Leader.Unreplicated], [Leader.Supersede] and a
// [Planning] of their own.
package reconcile
