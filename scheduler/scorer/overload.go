package scorer

import "github.com/holdfast-cluster/holdfast/placement"

// healthFor returns the node's health as it counts for one copy (docs/internals/rules.md#s36).
//
// For a copy that the node holds, poor health is ignored while the node waits for the effect of earlier evictions,
// or if the chain itself may have caused the overload. All other reasons to move the copy remain. As a target, a
// node that has not recovered from an overload is at best just below the floor, and a node that copies slowly
// counts as slow.
func (n *node) healthFor(held, suspect bool, floor placement.Score) float64 {
	switch {
	case held && (n.awaitsEvictionEffect || suspect):
		return 1
	case held:
		return n.health
	case n.copiesSlowly:
		return min(n.health, slowHealth)
	case n.overloaded:
		return min(n.health, justBelow(floor))
	}
	return n.health
}

func justBelow(floor placement.Score) float64 { return 0.9 * floor.Float() }

// healthOn returns the health of node i as it counts for this copy. If the copy's node is unhealthy, a target that
// has itself recently given up copies is put just below the floor, which makes it a last resort.
func (s *scoredCopy) healthOn(i int) float64 {
	c, n := &s.currentChain, &s.nodes[i]
	health := n.healthFor(c.hasCopyOn(i), c.isOverloadSuspect, c.floor)
	if n.refillPaused && !c.hasCopyOn(i) && s.victim != noIndex && s.nodes[s.victim].health < c.floor.Float() {
		return min(health, justBelow(c.floor))
	}
	return health
}
