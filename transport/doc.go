// Package transport is a part of a Holdfast node: it carries Raft, gossip, calls and content between
// nodes. A node has one port: a TCP listener and a UDP socket on the same address. Each TCP stream
// starts with a short handshake that contains the protocol (raft, gossip, rpc, http or pull) and the
// identity of the dialing node. The other node answers with its own identity, or with a code and a
// line that say why it refuses the stream.
//
// A stream is dialed to a [Target], and fails unless that instance answers. Functions that
// take only an address reach whichever node is there, which suits only joining and gossip.
//
// The package has no policy: Config.Admit decides who may open which stream. It does not
// authenticate: identities are claims that prevent mistakes, and Config.Wrap adds TLS. It
// does not retry and logs nothing.
//
// New starts nothing. Run accepts streams until its context ends; then it closes the port
// and all streams and waits for its goroutines. All methods of Mux are safe for
// concurrent use. No lock is held during I/O.
//
// Network is the machine's network or, in tests, a simulated one that follows the fake
// clock of testing/synctest.
//
// To run a node in your program, use package agent.
package transport
