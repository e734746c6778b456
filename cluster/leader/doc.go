// Package leader is a part of a Holdfast node: it runs the goroutines, probes and proposals of the raft leader.
// The rules are elsewhere: package reconcile decides about nodes and their chains, package leases about pools, and
// package verdict about slow nodes, failing services and voters. Package fsm accepts or refuses the proposals.
//
// [Loop.Lead] leads one term. After raft's barrier, it commits a first entry and then runs rounds until the term
// ends (round.go). Concurrently, it probes all nodes, runs a separate loop for pools, applies the voter plan to
// the raft configuration and tunes the heartbeat timeout. Wake-ups carry no data; they only mean that something
// may have changed.
//
// This package does not know how nodes join, what a probe checks, or how entries are
// replicated.
//
// New starts nothing. Lead returns when all its goroutines have ended, unless a round hangs (watchdog.go). Nothing
// recovers their panics. The other methods are safe for concurrent use.
//
// # Files
//
//	loop, round, evidence                    a term, and the calls of package reconcile
//	scorer, scoredpools                      plans with a user's scorer, and pools that a scorer places
//	probe, slownodes, services, conditions   what the leader observes of nodes
//	leases, workers, ownertimes              renewals and hand-overs
//	watchdog                                 loops that make no progress
//	clock, heardclock, outage                cluster time, and the times without a leader
//	voters, removal, stopping, featurelevel  changes of the membership and the feature level
//
// To run a node in your program, use package agent.
package leader
