// Package assign chooses which worker of a pool gets a chain, and which chains change their owner for
// balance (docs/internals/rules.md#w7).
//
// An [Index] orders the workers of each pool by what they own. Its caller tells it which chains and
// workers have changed in the state, and which workers may get chains. Each choice then costs
// logarithmic time (docs/internals/rules.md#w11). A choice counts at once, so that the next one takes it
// into account, and until the caller has reported its outcome with [Index.Settle].
//
// The package knows nothing of leases, proposes nothing and reads no clock. It is not safe for
// concurrent use.
package assign
