// Package route sends requests to the node that owns a chain: the one process that may act for a
// tenant, a room or a job. It needs only package api/client and the standard library.
//
// [Open] returns a [Directory], a map of all owners and copies that follows the cluster. Looking
// something up in it needs no network. There are three ways to use it:
//
//   - [Directory.Transport] is for programs that call the service. It makes an [http.Client] send
//     each request to the owner of its chain.
//   - [Directory.Forward] is for the service's own nodes. With it, any node accepts any request,
//     so that browsers and load balancers need not know where a chain is.
//   - [Directory.Owner] and [Directory.Holders] are for everything else, such as other protocols.
//
// [Slots] divides many small keys among a fixed number of chains.
//
// # Pools
//
// With [Options].Pool, the owners are the workers of one pool, and requests name keys.
// [Directory.Chain] maps a key to its chain as the pool says, and Transport and Forward create a chain
// on demand at its first use. A worker's service may refuse with a plain status 421.
//
// # What a service must do
//
// Owners change. So each request must pass a holder.Gate, which binds it to the ownership of its
// chain. If the gate is closed, answer with [Directory.Refuse] or [api.WriteNotOwner] before it has
// processed anything. Forward does both. Then a caller with an old map does no harm: the
// refusal tells it the new owner.
//
// # When nodes fail
//
// A request waits while its chain has no owner or cannot reach it, and is sent again only if it cannot
// have had an effect, or once if it is idempotent. Any other request to an owner that is gone fails with
// [ErrOutcomeUnknown] soon after there is a new one. A node that answers nothing gets few requests
// until it answers one.
//
// The directory leaves a silent node of the cluster within seconds; if none answers,
// it keeps its last map, and [Directory.Age] tells how old that is. With an old map, requests whose
// owner is gone ask the other copies' nodes for the new one.
//
// It does not balance load, limit rates or authenticate callers; services do this themselves.
// Everything may be used from any goroutine. Each directory has one goroutine, and one for each first
// use that is under way; [Directory.Close] ends them.
package route
