// Package driver runs the copies of chains with acks on one node (docs/build/databases.md).
//
// A [Driver] stands between the node and a [holder.Adapter]. It takes the place of the holder loop, and is the
// node's [holder.Own]. Package steps makes all decisions; this one adds time, goroutines and the calls.
//
// The methods of a Driver are safe for concurrent use. Run has one goroutine that follows the state, one that
// reports, one that renews leases directly, and one for each step or call that runs. Record runs beside it,
// so that a slow disk delays no step.
package driver
