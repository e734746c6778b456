// Package primaries has the leader's rules for chains with acks (docs/internals/rules.md#replicas): which
// copy becomes the primary and when, and which copies enter and leave the set of members. Hand-overs are
// planned by package scheduler, which asks [Planner.Lag].
//
// The package proposes nothing and reads no clock, so simulations use it as the leader does. Package fsm
// checks each operation again. A [Planner] must be used by one goroutine.
package primaries
