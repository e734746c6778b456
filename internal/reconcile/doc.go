// Package reconcile is the leader's pass: the state and evidence go in, operations and a time to wake
// come out. Package leader drives it with raft and real probes, and the fault simulations with theirs:
//
//	for p := l.Next(); p != nil; p = l.Next() {
//		l.Settle(p, commit(p.Batch))
//	}
//	sleep until l.Wake(), a new state or new evidence
//
// The stages of a pass are, in order: observations (observe.go), loads (loads.go), leases and owners
// (owners.go), primaries (primaries.go), the scheduler (plan.go) and cluster time (ticks.go). Each
// decides on the state that the one before has left. Pools have passes of their own, in package leases.
//
// Forecasts and the simulator skip time, so they have their own loops. They call the same rules:
// [LostCopies], [OwnerOps] and [DecisionOps].
//
// The package starts no goroutine, reads no real clock and logs nothing. One goroutine drives a [Leader].
// Any other may use its exported fields, [Leader.Lag], [Leader.Unreplicated], [Leader.Supersede] and a
// [Planning] of its own.
package reconcile
