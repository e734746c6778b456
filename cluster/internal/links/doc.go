// Package links finds out which of a node's channels to the other nodes fail, and in which direction:
// gossip, raft or calls (docs/internals/rules.md#s18).
//
// A channel counts as broken only while another one shows that the peer runs. So a node that has stopped,
// or an election, is no fault of a link. Checks are counted rather than timed, so that a pause of the
// process is not mistaken for a fault either.
//
// The package commits nothing: the leader does that. The two loops of a [Checker] and its other
// methods may run concurrently.
package links
