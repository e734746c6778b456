// Package whatif applies a change to a copy of the replicated state, and returns what the
// scheduler would do next. It uses the real state machine and scheduler, so the result is
// what the cluster itself would decide. The cluster is not affected. [Trial.Next] returns the
// decisions of this instant; [Run] lets nodes work and time pass until the cluster is at rest.
// [RunPools] does that for the pools, with the leader's rules for workers.
//
// The package has no clock and starts no goroutines. A [Trial] must be used by one
// goroutine. It keeps the view from which it was created, and its own changes, in memory.
//
// # Limits of a forecast
//
// A lost node counts as dead at once, and a node in maintenance counts as stopped. Above 5,000 chains, the forecast
// is less exact, because it lets copies that start together also end together. A node computes at most two plans at
// once, or one if it has fewer than four processors.
package whatif
