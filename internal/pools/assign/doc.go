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
// # Files
//
//	index, pool, worker  what it knows of chains, pools and workers
//	class, weight        who suits a chain, and what a chain weighs
//	grant, scored        owners for vacant chains
//	balance, shed        hand-overs that make a pool even, and those that a worker or a chain needs
//	health               workers that keep giving chains up
//	roster               waiting while workers come and go
package assign
