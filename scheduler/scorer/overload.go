package scorer

import "github.com/holdfast-cluster/holdfast/placement"

// healthFor returns the health of n as it counts for a copy (docs/internals/rules.md#s36).
//
// For a copy that is there, poor health does not count while the node waits for the effect of a relief, or if
// the trouble may have come with the chain. All other reasons to move the copy remain. For a copy that would come,
// a node that has not recovered from an overload is just below the floor, and one that crawls counts as slow.
func (n *node) healthFor(held, suspect bool, floor placement.Score) float64 {
	switch {
	case held && (n.waits || suspect):
		return 1
	case held:
		return n.health
	case n.crawls:
		return min(n.health, slow)
	case n.overloaded:
		return min(n.health, justBelow(floor))
	}
	return n.health
}

func justBelow(floor placement.Score) float64 { return 0.9 * floor.Float() }

// healthOn returns the health of node i for the copy. A node that rests takes the copies of another overloaded
// one only if no other node can.
func (s *subject) healthOn(i int) float64 {
	c, n := &s.current, &s.nodes[i]
	health := n.healthFor(c.holds(i), c.suspect, c.floor)
	if n.rests && !c.holds(i) && s.victim != none && s.nodes[s.victim].health < c.floor.Float() {
		return min(health, justBelow(c.floor))
	}
	return health
}
