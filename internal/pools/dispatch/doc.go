// Package dispatch is a server's side of workers. It sends their requests to the leader in batches,
// and answers each from the local state once that is as new as the leader's
// (docs/internals/rules.md#w1). It decides nothing, and remembers nothing beyond a request.
//
// [Dispatcher.Run] has one goroutine that follows the state and wakes the requests that a change
// concerns, and one for each queue to the leader. All methods are safe for concurrent use.
package dispatch
