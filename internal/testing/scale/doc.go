// Package scale tests clusters of hundreds of nodes in simulated time, and measures what they cost their leader.
//
// `make bench-scale` runs the large clusters, which take minutes and gigabytes. Computing takes no simulated time, so
// the tests find limits in the code and count traffic, but do not show whether a real leader keeps up.
//
// make bench-scale NODES=300 RUN=owners lets the nodes join at once, and places one chain with three copies and an
// owner for each node. It then kills the leader, and restarts a third of the nodes. With RUN=adapters, the chains
// are databases in memory.
//
// Traffic is what the leader sends and receives, without TLS and packet headers. The rows for placing, failover and
// restart cover 6 s each.
//
// All nodes share one heap, so the leader's memory includes the other ends of its streams. An idle standby mostly
// gossips, and its packets are full from about 100 nodes on.
//
// Idle traffic, failover and memory grow at most linearly. Every node gets every entry, so placing a chain for each
// node, or restarting a third, grows with the square.
package scale
