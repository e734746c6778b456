// Package proxy is the server of `holdfast proxy`. It sends HTTP requests, event streams, websockets and
// gRPC calls to the owner of their key (docs/build/routing.md).
//
// Package route finds the owner, waits for one, and decides what may be sent again. Package relay passes
// requests and answers on. This package adds what a caller without a library needs: keys, kept bodies,
// statuses, and an end for connections that would else stay with an earlier owner. It does not
// authenticate callers.
//
// All goroutines end with [Proxy.Run] and [Proxy.Close].
package proxy
