package scheduler

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// victim returns the holder of c that balance takes the copy from, and its score: the lowest. With
// ranked goals, one that misses a goal above level comes first, and then one that need not wait.
func (p *pass) victim(c *placement.Chain) (placement.NodeID, placement.Score) {
	node, score := p.lowest(c, p.score, nil)
	if p.ranker == nil || !p.belowFloor(c, score) || len(c.Holders) == 1 {
		return node, score
	}
	outranked := func(id NodeID) bool { return p.ranker.Outranked(c.ID, id, id) }
	if first, its := p.lowest(c, p.score, outranked); p.belowFloor(c, its) {
		return first, its
	}
	if p.hasTarget(c, node) {
		return node, score
	}
	if first, its := p.lowest(c, p.score, func(id NodeID) bool { return p.hasTarget(c, id) }); first != "" {
		return first, its
	}
	return node, score
}

// hasTarget reports whether the copy of c on node is below the floor, and a node with budget is
// enough better for it, at the latest when other copies have left that one.
func (p *pass) hasTarget(c *placement.Chain, node placement.NodeID) bool {
	r := p.newRuling(proposal{chain: c, from: node, score: p.score(c, node), query: targetQuery{later: true}})
	return r.belowFloor() && r.findTarget()
}

// lowest returns the ready holder with the lowest score, or "" if none has one.
// Copies on nodes in maintenance stay, and those for which among, if not nil, is false.
// Ties go to the holder that the scorer calls worse, then to the lowest id.
func (p *pass) lowest(
	c *placement.Chain, score func(*placement.Chain, NodeID) placement.Score, among func(NodeID) bool,
) (NodeID, placement.Score) {
	victim, least := placement.NodeID(""), placement.NoScore
	for i := range c.Holders {
		h := &c.Holders[i]
		n := p.view.Node(h.Node)
		if n == nil || n.Absent() || !settled(h) || h.Lost || p.ignores(c, h.Node) || (among != nil && !among(h.Node)) {
			continue
		}
		s := score(c, h.Node)
		if s != placement.NoScore && (victim == "" || s < least || s == least && p.worse(c, h.Node, victim)) {
			victim, least = h.Node, s
		}
	}
	return victim, least
}

// worse reports whether the scorer would rather move the copy on a than the one on b, if
// both have the same score.
func (p *pass) worse(c *placement.Chain, a, b placement.NodeID) bool {
	return p.scores != nil && p.scores.Worse(c.ID, a, b)
}

// hasLeft reports whether balance has moved the copy of c on from off node before. The state
// knows that for four times as long as a return ban.
func hasLeft(c *placement.Chain, from, node placement.NodeID) bool {
	return slices.ContainsFunc(c.ReturnBans, func(b placement.ReturnBan) bool { return b.Copy == from && b.Node == node })
}

// wakeTimers requests passes for the times at which a backoff or a return ban of c ends. Both limit the
// possible targets, and so affect the scores.
func (p *pass) wakeTimers(c *placement.Chain) {
	p.wakeBackoffs(c)
	for _, d := range c.ReturnBans {
		p.cooling(p.view.ReturnsUntil(c, d.Copy, d.Node))
	}
}
