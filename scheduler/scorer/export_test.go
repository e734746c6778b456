package scorer

import (
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// Prefilter has the steps by which balance skips copies.
type Prefilter interface {
	Movable(class *scheduler.Class, node placement.NodeID) bool
	Gain(class *scheduler.Class, node placement.NodeID, c *placement.Chain, equal bool) (float64, bool)
	MayLeave(class *scheduler.Class, node placement.NodeID, c *placement.Chain) bool
}

// Best returns the best node for a copy as a search finds it, and as a comparison of all nodes does.
func Best(scores scheduler.Scores, chain placement.ChainID, victim placement.NodeID) (found, best int) {
	s := scores.(*passScores).copyOf(chain, victim)
	all := candidate{node: noIndex}
	for i := range s.nodes {
		if o := s.rateNode(i); s.canTakeCopy(i) && o.beats(&all) {
			all = o
		}
	}
	return s.findBestCandidate(func(*candidate) bool { return true }).node, all.node
}
