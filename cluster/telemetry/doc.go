// Package telemetry is a part of a Holdfast node: it keeps the latest load, free space and network position of
// every node. The data is gossiped, not logged, so every server has it, including a new leader.
//
// # Sampling
//
// [Store.Run] reads this node's values about once a second and smooths them (see
// [HalfLife]). Published values are rounded, and change only when the average has moved
// by more than the rounding, so an idle node publishes nothing new. Network positions
// come from memberlist's probes: each answer carries a network coordinate, and
// hashicorp/serf/coordinate derives this node's own from the round-trip times.
//
// A node publishes a sample every two seconds while it changes, and otherwise every five.
// Other nodes forward it, with its age. A sample older than 15 s counts as unknown.
//
// # Cost
//
// A sample has about 60 bytes and at most 256. The whole cluster publishes at most 100
// samples a second: from 200 nodes on, the interval grows with the cluster, up to 10 s at
// 1,000 nodes, and so does the allowed age, up to 50 s. A node sends each sample at most
// 4·⌈log10(nodes+1)⌉ times, in the free space of probes and gossip packets. With LAN timing,
// that is at most 21 kB a second for any cluster size. With 1,000 nodes that change all the time,
// half of all samples are younger than one interval and 99 % younger than two (see
// TestNewsReachesEverybody). A full exchange has about 60 kB at 1,000 nodes.
//
// # Concurrency
//
// New starts nothing; Run blocks. All methods are safe for concurrent use and do not
// block, because memberlist calls some of them with its locks held. Data from other nodes
// is not trusted: invalid samples are ignored. Unknown fields are forwarded.
//
// To run a node in your program, use package agent.
package telemetry
