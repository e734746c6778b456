// Package keeper runs a service for the chains that a process owns. Agents and workers share it.
//
// A [Keeper] calls [holder.Own] for each chain that its [Session] lists, ends the call when the list,
// the lease or a deadline says so, and gives the chain back. It knows nothing of the replicated state,
// raft or HTTP: how a lease is renewed is the session's business. docs/internals/rules.md#owners has the
// rules.
//
// The methods of a Keeper are safe for concurrent use. It has one timer, and starts one goroutine for
// each call of Own.
package keeper
