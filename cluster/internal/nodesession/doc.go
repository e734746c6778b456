// Package nodesession maintains the lease under which a node owns chains (docs/internals/rules.md#o2).
//
// A [Session] turns the node's replicated state and the leader's renewals into the answers that a
// [keeper.Keeper] acts on. Its [Link] carries renewals and releases to the leader. The session never
// calls the service. Three goroutines use it: the keeper's, one that renews, and one that releases.
package nodesession
