package scheduler

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// pickVictim returns the holder whose copy the rebalancer would evict, and its score. Normally that is the holder with
// the lowest score.
//
// With the built-in scorer, two kinds of copies below the floor go first: a copy that misses a higher-priority goal
// than even load, and then a copy that has a target. Otherwise a copy on n1 whose better nodes are all busy would
// hold up the chain's copy on n2, which could move now.
func (p *pass) pickVictim(c *placement.Chain) (placement.NodeID, placement.Score) {
	node, score := p.lowestScoredHolder(c, p.score, nil)
	if p.goals == nil || !p.isBelowFloor(c, score) || len(c.Holders) == 1 {
		return node, score
	}
	outranked := func(id NodeID) bool { return p.goals.Outranked(c.ID, id, id) }
	if first, firstScore := p.lowestScoredHolder(c, p.score, outranked); p.isBelowFloor(c, firstScore) {
		return first, firstScore
	}
	if p.hasTarget(c, node) {
		return node, score
	}
	if first, firstScore := p.lowestScoredHolder(c, p.score, func(id NodeID) bool {
		return p.hasTarget(c, id)
	}); first != "" {
		return first, firstScore
	}
	return node, score
}

// hasTarget reports whether the chain's copy on node is below the floor, and a sufficiently better node has the
// budget to take it. That node may still have to wait for departing copies to free its room.
func (p *pass) hasTarget(c *placement.Chain, node placement.NodeID) bool {
	r := p.newRuling(proposal{chain: c, from: node, score: p.score(c, node), targetQuery: targetQuery{ignoreRoom: true}})
	return r.isBelowFloor() && r.findTarget()
}

// lowestScoredHolder returns the ready holder with the lowest score, or "" if none has a score. It skips nodes in
// maintenance, and nodes that the optional filter among rejects. Ties go to the holder that the scorer calls worse,
// then to the lowest id.
func (p *pass) lowestScoredHolder(
	c *placement.Chain, score func(*placement.Chain, NodeID) placement.Score, among func(NodeID) bool,
) (NodeID, placement.Score) {
	victim, least := placement.NodeID(""), placement.NoScore
	for i := range c.Holders {
		h := &c.Holders[i]
		n := p.view.Node(h.Node)
		if n == nil || n.Absent() || !isReady(h) || h.Lost || p.skipsNode(c, h.Node) || (among != nil && !among(h.Node)) {
			continue
		}
		s := score(c, h.Node)
		if s != placement.NoScore && (victim == "" || s < least || s == least && p.isWorse(c, h.Node, victim)) {
			victim, least = h.Node, s
		}
	}
	return victim, least
}

// isWorse reports whether the scorer would rather move the copy on a than the one on b, if
// both have the same score.
func (p *pass) isWorse(c *placement.Chain, a, b placement.NodeID) bool {
	return p.scores != nil && p.scores.Worse(c.ID, a, b)
}

// wasEvictedFrom reports whether moving a copy between the two nodes would return it to a node from which the
// rebalancer has evicted it. The state remembers an eviction for four times as long as its return ban.
func wasEvictedFrom(c *placement.Chain, from, node placement.NodeID) bool {
	return slices.ContainsFunc(c.ReturnBans, func(b placement.ReturnBan) bool { return b.Copy == from && b.Node == node })
}

// wakeAfterBackoffsAndBans requests passes for the times at which a backoff or a return ban of c ends. Both limit the
// possible targets, and so affect the scores.
func (p *pass) wakeAfterBackoffsAndBans(c *placement.Chain) {
	p.wakeAfterBackoffs(c)
	for _, d := range c.ReturnBans {
		p.deferUntil(p.view.ReturnsUntil(c, d.Copy, d.Node))
	}
}
