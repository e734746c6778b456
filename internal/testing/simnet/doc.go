// Package simnet is a simulated network for tests in testing/synctest bubbles: hosts with
// addresses, streams and packets with latency, and faults (partitions, one-way cuts, packet
// loss, slow links, killed hosts). It implements transport.Network, so tests run the same
// code as on real sockets.
//
// # The model
//
// A stream is a pair of byte queues. Each write arrives after the link's delay, in order. A
// queue holds at most 1 MiB; then the writer blocks. There is no half-close: after Close,
// the peer reads the remaining data, then EOF.
//
// A cut link loses packets and stalls streams, like a real partition: writes succeed until
// the queue is full, reads block until their deadline, and dials until their context ends.
// When the link heals, stalled data arrives after one delay. A stream whose other end was
// closed or killed during the cut is reset. When a host is killed, its listeners and
// connections fail at once, its peers see a reset as soon as the link allows, and dials to
// it are refused until it is revived.
//
// Simplifications: acknowledgements take no time and pass one-way cuts, stalled streams
// never time out by themselves, and a dial needs both directions and takes one round trip.
//
// # Concurrency
//
// The package starts no goroutines. Blocked calls wait on channels and timers created in
// the caller's bubble, never on a lock, so fake time advances. One mutex guards the whole
// network and is never held while waiting. Close unblocks all calls.
//
// # What it does not do
//
// Bandwidth limits apply only to streams. There is no reordering or duplication of packets, and
// no IPv6 scopes. Only packet loss is random; it depends on the seed and the order of calls.
package simnet
