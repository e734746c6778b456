package pulls

import (
	"cmp"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A copy counts as too slow only if much is to be gained elsewhere (docs/internals/rules.md#s35).
const (
	slowDeadlines = 6       // it needs more than so many move deadlines: an hour by default
	slowFactor    = 8       // and so many times as long as the whole copy would take on another node
	pullRateLeast = 1 << 20 // bytes per second that a node is trusted to manage until it shows otherwise
)

// Urgency returns the place of a cause in a node's queue of copies: 0 for repairs, 2 for the rebalancer's moves,
// and 1 for all others.
func Urgency(c placement.Cause) int {
	switch c { //nolint:exhaustive // all others are alike
	case placement.CauseRepair, "":
		return 0
	case placement.CauseBalance:
		return 2
	}
	return 1
}

// FasterNodes returns the other nodes that should make a copy of that size much sooner than node, which needs that
// many more seconds. A node that has not shown its rate counts like the fastest.
func FasterNodes(v *placement.View, node placement.NodeID, size int64, seconds float64) []placement.NodeID {
	if seconds <= (slowDeadlines * v.Config.MoveDeadline).Seconds() {
		return nil
	}
	assumed := max(pullRateLeast, v.Config.MoveBandwidth)
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if id != node {
			assumed = max(assumed, n.PullRate)
		}
		return true
	})
	var faster []placement.NodeID
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if id != node && slowFactor*float64(size)/float64(cmp.Or(n.PullRate, assumed)) <= seconds {
			faster = append(faster, id)
		}
		return true
	})
	return faster
}
