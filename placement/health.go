package placement

import (
	"cmp"
	"slices"
)

// Health summarizes the state of a chain.
type Health string

// Health values, worst first.
const (
	HealthUnavailable Health = "unavailable" // no live copy
	HealthQuarantined Health = "quarantined" // copying the chain has failed on several nodes in a row
	HealthUnplaceable Health = "unplaceable" // copies are missing and no node may take one, although enough nodes are eligible
	HealthUnder       Health = "under"       // fewer live copies than desired
	HealthOver        Health = "over"        // more live copies than desired
	HealthHealthy     Health = "healthy"
)

// HealthOf returns the health of c.
func (v *View) HealthOf(c *Chain) Health {
	health := v.CopyHealth(c)
	if health == HealthUnder && v.Missing(c) > 0 && v.Hopeless(c) {
		return HealthUnplaceable
	}
	return health
}

// CopyHealth is like [View.HealthOf], but does not look at other nodes: an unplaceable chain is reported as
// [HealthUnder]. Health concerns only copies, not owners, so a chain of a pool is always healthy.
func (v *View) CopyHealth(c *Chain) Health {
	live := v.LiveCount(c)
	switch {
	case c.Spec.Pool != "":
		return HealthHealthy
	case live == 0:
		return HealthUnavailable
	case c.Quarantined(v.Now):
		return HealthQuarantined
	case live == c.Spec.Desired:
		return HealthHealthy
	case live > c.Spec.Desired:
		return HealthOver
	}
	return HealthUnder
}

// Hopeless reports whether the cluster has enough eligible nodes for the chain, yet none of them can take
// another copy. A node that only waits for a backoff counts as able to. Hopeless looks at every node.
func (v *View) Hopeless(c *Chain) bool {
	eligible, found := 0, false
	v.Nodes.Ascend("", func(id NodeID, n *Node) bool {
		if n.State == NodeAlive && n.Eligibility == Eligible && !n.Absent() {
			eligible++
		}
		code := v.repairBlocker(c, id, n).code
		found = code == Accepted || code == Cooling
		return !found
	})
	return !found && eligible >= c.Spec.Desired
}

// repairBlocker returns why the node cannot be the target of a repair of the chain.
func (v *View) repairBlocker(c *Chain, node NodeID, n *Node) blocker {
	b := v.targetBlocker(c, node, n)
	if b.code == Accepted || b.code == Cooling || b.code == OverCapacity { // report isolation before temporary obstacles
		return cmp.Or(v.isolationBlocker(c, "", n), b)
	}
	return b
}

// Obstacle is one reason why nodes may not get a copy of a chain.
type Obstacle struct {
	Nodes    int // number of nodes to which it applies
	Code     Code
	Why      string   // starts with "the node"
	Examples []NodeID // the first of these nodes by id, at most ObstacleExamplesMax
}

// Limits of the result of [View.WhyUnplaceable].
const (
	ObstaclesMax        = 8
	ObstacleExamplesMax = 3
)

// WhyUnplaceable returns why nodes that do not hold c may not get a copy: at most
// ObstaclesMax reasons, the most common first. It looks at every node.
func (v *View) WhyUnplaceable(c *Chain) []Obstacle {
	var kinds []blocker // few, regardless of the number of nodes
	var list []Obstacle
	v.Nodes.Ascend("", func(id NodeID, n *Node) bool {
		h := v.repairBlocker(c, id, n)
		if h.code == Accepted || h.code == AlreadyHolder {
			return true
		}
		i := slices.Index(kinds, h)
		if i < 0 {
			i, kinds, list = len(kinds), append(kinds, h), append(list, Obstacle{Code: h.code, Why: "the node " + h.String()})
		}
		if list[i].Nodes++; list[i].Nodes <= ObstacleExamplesMax {
			list[i].Examples = append(list[i].Examples, id)
		}
		return true
	})
	slices.SortStableFunc(list, func(a, b Obstacle) int { return cmp.Compare(b.Nodes, a.Nodes) })
	return list[:min(len(list), ObstaclesMax)]
}
