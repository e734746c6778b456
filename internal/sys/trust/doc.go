// Package trust is a client's side of TLS and tokens. A [Dialer] connects to servers with the authorities that a
// file has now, and tries TLS first where an address has no scheme. [Refusals] tells a client whose credentials
// no longer work from one whose servers are down.
//
// The package sends no request and starts no goroutine. All methods are safe for concurrent use.
package trust
