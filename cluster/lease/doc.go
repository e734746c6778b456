// Package lease is not for new code: it runs a node's service for the chains that the node owns.
//
// A [Keeper] renews the node's lease, calls [holder.Own] for each chain that the replicated
// state gives to this process, and gives chains back. One goroutine decides, in [Keeper.Run];
// others wait for the leader and for the service. docs/OWNERS.md has the rules.
package lease
