// Package leases has the leader's rules for pools (docs/internals/rules.md#workers): which session is
// renewed, when one expires, when a chain is revoked and freed, and when the brake engages. Package
// assign chooses the owners.
//
// A [Steward] serves one term, and knows the leases only in memory. It turns a server's batch, or a pass,
// into a [Round] of operations, which its caller proposes:
//
//	round := s.Record(batch)           // or s.Pass(), at least every PassEvery
//	results := propose(round.Entries())
//	s.Settle(round, results)
//	confirmed := confirm the term      // only for a batch
//	answer := s.Answer(round, confirmed)
//
// It follows the changes of the state, and keeps what waits in the order of its deadlines. So neither a
// batch nor a pass looks at workers or chains that it does not concern (docs/internals/rules.md#w11).
//
// In a pool that the scorer places, an [Adviser] chooses the owners and an [Evictor] plans evictions. Only they
// call the scorer, on their callers' goroutines and without the steward's lock.
//
// For the findings, it also counts the workers that keep losing their leases, and those that an outage has taken.
//
// The package proposes nothing, starts no goroutine and reads no clock. Simulations use it as the leader
// does. All methods are safe for concurrent use, but a pass must be settled before the next one begins.
//
// # Lateness
//
// The leader measures how late renewals are: by the time between two of a worker, by how much longer than usual the
// servers' calls take, and by those that have not arrived. Of a worker that does not wait for changes, only the
// calls count. A pause that a worker usually makes is learned within about 30 renewals.
package leases
