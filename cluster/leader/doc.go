// Package leader runs what only the leader does: its goroutines, probes and proposals. The rules are
// elsewhere: package reconcile decides about nodes and their chains, package leases about pools, package
// verdict about slow nodes, failing services and voters, and package fsm accepts or refuses.
//
// [Loop.Lead] leads one term. After the barrier, it commits a first entry and then makes
// passes until the term ends (pass.go). Concurrently, it probes all nodes, makes the passes for
// pools, applies the voter plan to the raft configuration and tunes the heartbeat.
// Wake-ups carry no data; they only mean that something may have changed.
//
// This package does not know how nodes join, what a probe checks, or how entries are
// replicated.
//
// New starts nothing. Lead returns when all its goroutines have ended, unless a pass hangs
// (watchdog.go). Nothing recovers their panics. The other methods are safe for concurrent use.
//
// # Files
//
//	loop, pass, evidence                     a term, and the calls of package reconcile
//	scorer, scored                           plans with a user's scorer, and pools that a scorer places
//	probe, examine, services, conditions     what the leader observes of nodes
//	leases, workers, ownertimes              renewals and hand-overs
//	watchdog                                 passes that make no progress
//	clock, heardclock, outage                cluster time, and the times without a leader
//	voters, removal, level                   changes of the membership and the feature level
//
// This package is a part of a node. To run a node in your program, use package agent.
package leader
