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
//
// # Requests that wait
//
// These rules also hold for the command "holdfast proxy".
//
//   - Requests that have waited go on four at a time, for each chain and each owner, so that they do
//     not overflow a short listen queue. The next request follows at an answer, or after 5 ms.
//   - Concurrent first requests for a key share one lookup. The lookup is repeated after a 421, or when
//     the chain is gone.
//   - During the first second in which a worker yields a chain, requests that cannot be retried wait
//     for the next owner.
//   - A stopping node, and package worker, give callers half a second to notice a hand-over. From 12
//     nodes on, a node without a vote may report a hand-over later than that during bulk writes. In
//     such a cluster, give callers the addresses of the voters.
//   - A plain 421, without Holdfast-Owner, makes package route retry only if Options.Pool or
//     Options.Headers is set. The proxy sets Options.Headers.
//   - A request whose wait is over ends with "cannot start" if a worker has answered 421 with
//     Holdfast-Cannot-Start: true, or if workers have lately given the chain up three times or more.
//
// If the service cannot start for a chain, the error is [ErrCannotStart]. Callers never see the output
// or the error message of the service. If a worker stops while the cluster has no leader, it cannot
// hand its chains over, and a write may end with an unknown outcome.
//
// A request with a body can be repeated only if the body is still available. Forward keeps a body if
// the request has a Content-Length of at most 1 MiB. Transport needs a request with GetBody, which
// [http.NewRequest] sets for a bytes.Reader or a strings.Reader.
//
// # Owners that do not answer
//
// If the machine of an owner is gone or hangs, a write that is under way fails within 2 s after the
// chain has a new owner. After a hand-over, the write keeps waiting while the old owner reacts to
// "OPTIONS *" within 1.5 s, unless the old owner fails its health check. Any status counts as a
// reaction, and so does a closed connection.
//
// An owner is in doubt when it has timed out, or has broken three connections in a row. The doubt ends
// when the owner answers anything, or after 10 s. Before a request goes to an owner in doubt, the
// caller sends "OPTIONS *". A request that may be repeated then goes to the owner in any case. Other
// requests wait for an answer, or for the end of the doubt.
//
// A caller reports a worker to which no connection has succeeded for 5 s. Each caller sends at most one
// report a second. A report is cleared when the caller connects again, and expires unless the caller
// repeats it within a minute.
package route
