// Package leader implements what only the leader does: it observes the nodes, runs the scheduler
// and proposes its decisions. The rules are elsewhere: package scheduler plans, package fsm accepts
// or refuses, and package voters chooses the voters.
//
// [Loop.Lead] leads one term. After the barrier, it commits a first entry and then
// reconciles until the term ends: it turns observations that contradict the state into
// operations, proposes the scheduler's plan as one batch, and advances cluster time.
// Concurrently, it probes all nodes, applies the voter plan to the raft configuration and
// tunes the heartbeat. Pools have passes of their own, by the rules of package leases.
// Chains with acks get their primaries and members by the rules of package primaries.
// Wake-ups carry no data; they only mean that something may have changed.
//
// This package does not know how nodes join, what a probe checks, or how entries are
// replicated.
//
// New starts nothing. Lead returns when all its goroutines have ended. The other methods
// are safe for concurrent use.
//
// This package is a part of a node. To run a node in your program, use package agent.
package leader
