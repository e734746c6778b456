// Package outage says what still works without some nodes: whether the cluster commits, databases take
// writes, owned chains have an owner, and so have those of pools. It serves plans, can-stop and maintenance.
//
// It chooses no owner and moves no copy: it reads what package whatif has played with the leader's own
// planners. It has no clock, no goroutines and no state.
//
// # Workers on a node's machine
//
// For can-stop and maintenance, the label "node" of a worker names the node on its machine. Without that label, the
// commands guess from the worker's name and address, and ignore loopback addresses and workers outside the node's
// zone.
package outage
