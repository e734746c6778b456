// Package client is the Go client of the HTTP API. It needs no other module.
//
// A [Client] has the addresses of one or more nodes and starts with the one that answered
// last. Any node accepts any request and forwards it to the leader if necessary. The client
// retries after failed connections, and while a node is not ready or the cluster has no
// leader, as long as the context and [WithRetry] allow. Every write has an idempotency key,
// so a retry does not apply it twice.
//
// While a call or stream makes no progress, the client probes its node at /readyz. If that node
// is silent or knows no leader, and another one is in better health, a call goes there after about
// a second, and a stream within five. A node that is only slow keeps its requests. An address also
// loses its preference if its answer is overdue at the caller's deadline, but not if the caller
// cancels. The next call then probes sooner and waits less for the answer, so that callers who always
// cancel early leave a silent node too.
//
// One address may stand for several nodes. If it is a name with several IP addresses, a call leaves
// a failed node after about two seconds. Behind a TCP balancer, it leaves within about five if some
// probes fail while others succeed, and otherwise at its timeout, as streams do there. With
// [WithHTTPClient], the client only closes its idle connections after a failure.
//
// Errors of the cluster are of type [*api.Problem], which has a code.
//
// [Client.Watch] follows the chains, and [Client.Events] the event stream, across restarts,
// changes of the leader and resets. Both run on the caller's goroutine. All methods may be
// called from any goroutine.
//
// # Writing to the leader
//
// A write that goes straight to the leader costs half as much as a forwarded one. So a Go client that writes a lot
// looks for the leader among its addresses.
package client
