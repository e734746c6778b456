// Package replicas simulates chains with acks under random faults (docs/internals/rules.md#replicas). The
// state machine, the scheduler, the leader's rules for leases and primaries, each node's steps and the
// invariants of every log entry are the real ones. Servers, their adapters, disks and the network are
// simulated.
//
// Package sim moves in steps of seconds, which suits copies. A failover takes less, so this simulation moves in
// steps of 100 ms. It has no goroutine and no real clock, and a seed repeats a run exactly.
//
// While faults strike, these must hold:
//
//   - kept: a new primary has every confirmed write, unless its grant has allowed loss.
//   - one-primary: no write is confirmed under a token once a later one leads.
//   - member-stays: no member is dropped while it leads or follows.
//
// Then the faults end. Every chain must confirm writes again, and its members must be its holders. It may
// need an operator only after a recovery, or if more members than its acks have lost their data. That grant
// must keep each confirmed write that a member still has.
package replicas
