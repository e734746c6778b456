// Package replicas simulates chains with acks under random faults (docs/internals/rules.md#replicas). The
// state machine, the scheduler, the leader's pass, each node's steps and the
// invariants of every log entry are the real ones. Servers, their adapters, disks and the network are
// simulated.
//
// Package sim moves in steps of seconds, which suits copies. A failover takes less, so this simulation moves in
// steps of 100 ms. It has no goroutine and no real clock, and a seed repeats a run exactly.
//
// In two seeds of three, the state also has stored, external and owned chains and those of pools, and an id
// changes its kind. Operators delete, undelete, purge, revert and adopt, and every log may be lost.
// Files are damaged, and uploads fail after they are stored.
//
// In one seed of four, chains have on_silence continue, all servers fail for a while, and settings change.
//
// With [Options].Voting, the leader is cut off from the other voters, and an old process renews its lease while a
// new one is announced. The leader must not blame nodes early then, nor end a lease on which a process relies.
//
// While faults strike, these must hold:
//
//   - kept: a new primary has every confirmed write, unless its grant has allowed loss.
//   - one-primary: no write is confirmed under a token once a later one leads.
//   - one-serves: no two nodes let clients in to the same data while their leases last.
//   - member-stays: no member that leads or follows is ordered to be dropped, or dropped under the present token.
//   - erased: confirmed data that the chain does not go on with is erased only by a purge, at the end of its
//     grace, by giving way, or by an overwrite that the preview of a grant has named. The exceptions
//     are a failover with 0 acks, an external runner's copy of a deleted or reverted chain, and a dropping
//     copy without a hash whose successor a fault has destroyed.
//   - forward: a recovery replaces no content by one that only a cluster of another origin has had.
//   - same-state: a server that loads a snapshot knows the same chains, versions and orders.
//
// Then the faults end. Every chain must confirm writes again, and its members must be its holders. It may
// need an operator only after a recovery, or if more members than its acks have lost their data. That grant
// must keep each confirmed write that a member still has. All other data must be listed: the operator
// purges only that, and then none may be left.
package replicas
