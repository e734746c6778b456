// Package steps decides what the copies of chains with acks on one node must do. It is the node's part of
// docs/internals/rules.md#replicas.
//
// A [Set] follows the replicated state: it knows which copies the node has, which it must create or drop,
// and what to report about them as a holder. Each [Copy] is a state machine: [Copy.Advance] returns the next
// step for the adapter and the standing for the leader, and [Copy.Done] takes the result of that step.
// Without a leader, a primary's [Ask] goes to [Copy.Renew] on other nodes, and the answers to [Copy.Renewed].
//
// The package is pure. Package driver gives it a clock and an adapter. Nothing is safe for concurrent use.
package steps
