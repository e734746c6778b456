// Package outage says what still works without some nodes: whether the cluster commits, databases take
// writes, owned chains have an owner, and so have those of pools. It serves plans, can-stop and maintenance.
//
// It chooses no owner and moves no copy: it reads what package whatif has played with the leader's own
// planners. It has no clock, no goroutines and no state.
package outage
