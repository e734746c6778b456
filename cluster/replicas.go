package cluster

import (
	"github.com/holdfast-cluster/holdfast/cluster/internal/digest"
)

// Comparison is what the comparisons of the servers' states have found (docs/internals/rules.md#s28).
type Comparison struct {
	Index    uint64 // of the last one; 0 = this node knows of none
	Compared int    // servers that took part in it
	// Differ has the nodes whose state differs from that of a majority.
	Differ []string
	// Undecided has groups of nodes. Those of a group agree, the groups differ, and none is a
	// majority.
	Undecided [][]string
	Advice    string // what an operator should do; "" if no states differ
}

// Comparison returns what a leader has last told this node. It never blocks.
func (n *Node) Comparison() Comparison {
	r := n.digests.Result()
	c := Comparison{Index: r.Index, Compared: r.Compared, Differ: digest.Names(r.Differ), Undecided: [][]string{}, Advice: r.Advice()}
	for _, group := range r.Undecided {
		c.Undecided = append(c.Undecided, digest.Names(group))
	}
	return c
}
