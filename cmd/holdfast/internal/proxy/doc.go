// Package proxy is the server of `holdfast proxy`. It sends HTTP requests, event streams, websockets and
// gRPC calls to the owner of their key (docs/build/routing.md).
//
// Package route finds the owner, waits for one, and decides what may be sent again. Package relay passes
// requests and answers on. This package adds what a caller without a library needs: keys, kept bodies,
// statuses, and an end for connections that would else stay with an earlier owner. It does not
// authenticate callers.
//
// All goroutines end with [Proxy.Run] and [Proxy.Close].
//
// # Keys
//
// The header that has the key must occur exactly once. A segment of the path is percent-decoded. A host
// name is taken in lower case, without a port or a final dot. A gRPC call has its key in the metadata,
// which are headers.
//
// The service must see the key by which the request was routed. So the proxy removes other spellings of
// its own headers and of the key's header. For example, the proxy removes X_Tenant, which many
// frameworks take for X-Tenant.
//
// With --key path:N, the proxy refuses a path that servers divide in different ways:
//
//   - a path with .. in any form;
//   - a path with a segment ., or with # or \, in the key or before the key;
//   - a path with an empty segment or an encoded slash before the key.
//
// With --key host, the proxy refuses a host name with an empty part, such as a..b. Over HTTP/2, a host
// name may still contain /, and the key then contains the / too.
//
// # Other changes to requests and answers
//
// The proxy passes on the path, query, headers and trailers, and streams bodies in both directions. It
// removes the headers that concern only one connection, and sets those in
// docs/reference/run-and-proxy.md.
//
// Go's HTTP library makes a few more changes, which have no meaning in HTTP:
//
//   - The names of headers get the usual case and another order.
//   - A short chunked request gets a length.
//   - The text after a status code becomes the standard text.
//   - An answer without Date gets a Date.
//   - A 304 loses Content-Type and Content-Length.
//   - Pragma: no-cache adds Cache-Control.
//   - In a path that begins with //, characters that a URL must not have are percent-encoded.
//   - An upgrade to h2c is ignored.
//   - An answer that begins before the body of the request has ended gets Connection: close.
//
// # Memory
//
// The proxy keeps up to --buffer of a request's body while the body passes through. A larger body is
// retried only if the owner refuses the request within 100 ms, before the owner has read that much.
//
// The flag --memory covers all requests that have no answer yet. Its default is enough for about 6,000.
//
//   - Each request counts for 32 KiB plus its headers, because a waiting body stays in its socket.
//   - An upload over HTTP/2 counts for 128 KiB more, the window of its stream, while it may have data
//     that is not passed on. That also holds once its answer has begun.
//   - Kept bodies may take a quarter of --memory. Beyond that quarter, bodies pass without being kept.
//   - When requests have used up the other three quarters, further requests get 503.
//   - Keys with fewer than 16 unanswered requests may use another sixteenth of --memory. So one busy
//     key cannot keep the other keys out.
//
// Answers over HTTP/2 use further memory, outside of --memory. Each gRPC call has a window of 128 KiB,
// so a call moves at most that much per round trip. Calls for different keys on one gRPC channel do not
// wait for each other, because each key with open calls has its own connection to the owner.
//
// # Starts, stops and changes of owner
//
//   - While the proxy waits at its start, a signal ends the proxy with status 0. A refused access token
//     or an untrusted certificate ends the waiting proxy with an error.
//   - A running proxy is not ready while the nodes refuse it. It ends only if they reject its access
//     token for 10 s, and its pool has --on-silence stop.
//   - If a deleted pool is created again, the proxy and package route serve the new pool, whatever its
//     kind.
//
// When the proxy gets SIGTERM, it closes its port. Half a second later, it ends its websockets, event
// streams and gRPC streams. Other open requests have 30 seconds (--wait) to finish.
//
// An ordinary HTTP response from the old owner, such as a download, may finish. The proxy aborts the
// response only if the old owner sends nothing for 5 to 10 seconds.
//
// # TLS
//
// With --owner-tls, the certificate of each owner must name the host in the owner's address. The files
// of --tls-cert, --tls-key and --ca are reloaded when they change.
package proxy
