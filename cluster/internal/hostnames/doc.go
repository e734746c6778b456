// Package hostnames lets a node rely on host names although DNS can fail or be wrong.
//
// A [Network] dials names at their last known addresses while they do not resolve. [Network.Watch]
// follows the node's own name: it chooses the IP address for gossip, which knows no names, and says what
// is wrong. It never decides who is at an address; the handshake does (docs/internals/rules.md#s27).
//
// All methods are safe for concurrent use.
package hostnames
