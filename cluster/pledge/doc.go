// Package pledge is a part of a Holdfast node: it decides which servers bootstrap a new cluster, so that
// one set of servers never forms two clusters (docs/internals/rules.md#s15). A pledge is a server's
// durable promise to support one proposal for the first raft configuration.
//
// Among the first N servers that a node discovers, the one with the lowest node id
// proposes them. Each of the N, including the proposer, pledges to a single proposal and
// makes the pledge durable before it answers. When all N have pledged, the proposer
// records that the proposal is decided, and bootstraps the cluster.
//
// A proposer that has not decided may withdraw. It first records that this proposal will
// never bootstrap, and then releases the pledges to it. Only the same instance can
// withdraw a proposal. If its data directory is lost, an operator must delete the file
// "pledge" of the other nodes while they are stopped.
//
// Any two proposals of N servers out of fewer than 2N have a server in common, which
// pledges to only one of them. This does not help if there are 2N or more empty servers
// that see only some of each other; the cluster name and the seeds, which are asked
// first, keep them apart.
//
// A Machine is the proposer and the pledger of one node. Except for its Store, it is a
// pure state machine: the caller passes in the time and received messages, one call at a
// time, and sends what the Machine returns. If the Store returns an error, the Machine
// cannot be used any longer; continue with a new one on the same directory.
//
// To run a node in your program, use package agent.
package pledge
