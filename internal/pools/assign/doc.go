// Package assign chooses which worker of a pool gets a chain, and which chains change their owner
// (docs/internals/rules.md#w7). Who may own a chain is the business of package placement.
//
// An [Index] orders the workers of each pool by how full they are. Its caller tells it which chains and
// workers have changed in the state, and which workers have a fresh lease. Each choice then costs
// logarithmic time (docs/internals/rules.md#w11). A choice counts at once, so that the next one takes it
// into account, and until the caller has reported its outcome with [Index.Settle].
//
// The package knows nothing of leases, proposes nothing and reads no clock. It is not safe for
// concurrent use.
//
// # Trial moves
//
// If several chains have failed everywhere, or on two workers, within the last 90 s, they may be broken, or nothing
// may be able to start. A chain on trial counts for this only if its key has worked, or was deleted as bad before.
// After 20 s, or when a worker joins, balance then makes one trial move of a working chain. A start seems to run
// until its connect timeout, so balance widens in steps. Once that chain has run on its target for 35 s, seven more
// may move, and after 65 s all others. Both times are longer if failures take longer. If any moved chain fails in
// about its first two minutes, balance waits until that runs again, for at most 15 minutes, and begins again with
// one trial move. A new leader makes its own trial move.
//
// # Files
//
//	index, pool, worker  what it knows of chains, pools and workers
//	class, weight        who suits a chain, and what a chain weighs
//	grant, scored        owners for vacant chains
//	balance, shed        hand-overs that make a pool even, and those that a worker or a chain needs
//	health               workers that keep giving chains up
//	roster               waiting while workers come and go
package assign
