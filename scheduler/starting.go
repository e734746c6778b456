package scheduler

import "slices"

const whyStarting = "its owner is busier only because of chains that have just been started, and may yet fail or end"

// weighStarting adds up the starting chains of each worker.
func (x *projection) weighStarting() {
	if x.facts == nil {
		return
	}
	x.starting = map[NodeID]int64{}
	for _, id := range x.facts.Starting {
		if c, o := x.view.Chain(id), x.state.Owner(id); c != nil && !o.Vacant() {
			x.starting[o.Node] += x.view.WeightOn(c, o.Node)
		}
	}
}

// paysWithoutStarting reports whether a move that levels a pool would also do so without the starting chains
// (docs/internals/rules.md#w16). Other moves, such as those for a user's score, do not depend on these.
func (r *ruling) paysWithoutStarting() bool {
	p, x := r.p, r.p.pool
	if x == nil || p.ranker == nil || x.starting[r.from] == 0 {
		return true
	}
	if r.kind != evicting {
		return false
	}
	if r.limiting().Goal() != GoalLevel || r.scoredBy() != "" {
		return true
	}
	fill := func(node NodeID, more int64) float64 {
		return float64(p.r.Load(node)-x.starting[node]+more) / float64(p.view.Node(node).LoadCapacity)
	}
	_, starting := slices.BinarySearch(x.facts.Starting, r.chain.ID)
	return !starting && fill(r.from, 0) > fill(r.to, p.view.WeightOn(r.chain, r.from))
}
