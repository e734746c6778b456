package cluster

import (
	"github.com/holdfast-cluster/holdfast/cluster/internal/digest"
)

// Comparison is the result of the leader's periodic check that all servers have the same replicated state
// (docs/internals/rules.md#s28).
type Comparison struct {
	Index    uint64 // log index of the last comparison; 0 = this node knows of none
	Compared int    // how many servers took part in that comparison
	// Differ has the nodes whose state differs from that of a majority.
	Differ []string
	// Undecided groups the nodes by state, if their states differ and no state has a majority.
	Undecided [][]string
	Advice    string // what an operator should do; "" if no states differ
}

// Comparison returns the last result that this node has received from a leader. It never blocks.
func (n *Node) Comparison() Comparison {
	r := n.stateComparer.Result()
	c := Comparison{Index: r.Index, Compared: r.Compared, Differ: digest.Names(r.Differ), Undecided: [][]string{}, Advice: r.Advice()}
	for _, group := range r.Undecided {
		c.Undecided = append(c.Undecided, digest.Names(group))
	}
	return c
}
