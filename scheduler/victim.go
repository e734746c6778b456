package scheduler

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// victim returns the holder of c that balance takes the copy from, and its score: the lowest. With
// ranked goals, one that misses a goal above level comes first, and then one that need not wait.
func (p *pass) victim(c *placement.Chain) (placement.NodeID, placement.Score) {
	node, score := p.lowest(c, nil)
	floor := p.view.Config.FloorFor(c.Spec)
	if p.ranker == nil || score >= floor || len(c.Holders) == 1 {
		return node, score
	}
	if first, its := p.lowest(c, func(id placement.NodeID) bool { return p.score(c, id) < floor && p.ranker.Outranked(c.ID, id, id) }); first != "" {
		return first, its
	}
	if first, its := p.lowest(c, func(id placement.NodeID) bool { return p.hasTarget(c, id) }); first != "" {
		return first, its
	}
	return node, score
}

// hasTarget reports whether the copy of c on node is below the floor, and a node with budget is
// enough better for it, at the latest when other copies have left that one.
func (p *pass) hasTarget(c *placement.Chain, node placement.NodeID) bool {
	cfg, score := &p.view.Config, p.score(c, node)
	if score == placement.NoScore || score >= cfg.FloorFor(c.Spec) {
		return false
	}
	_, _, ok := p.best(c, targetQuery{cause: placement.CauseBalance, from: node, later: true}, score+cfg.GapFor(c.Spec)+p.costOf(c).score)
	return ok
}

// lowest returns the ready holder with the lowest score, or "" if the scorer scores none.
// Copies on nodes in maintenance stay, and those for which among, if not nil, is false.
// Ties go to the holder that the scorer calls worse, then to the lowest id.
func (p *pass) lowest(c *placement.Chain, among func(placement.NodeID) bool) (placement.NodeID, placement.Score) {
	victim, least := placement.NodeID(""), placement.NoScore
	for i := range c.Holders {
		h := &c.Holders[i]
		if n := p.view.Node(h.Node); n == nil || n.Absent() || !settled(h) || h.Lost || p.ignores(c, h.Node) || among != nil && !among(h.Node) {
			continue
		}
		s := p.score(c, h.Node)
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

// awaitedTarget returns the best node for the copy if that has room only when other copies have left it, or
// else "". Only ranked scores know what room there will be.
func (p *pass) awaitedTarget(e *ruling) placement.NodeID {
	if p.ranker == nil {
		return ""
	}
	w := e.query()
	w.later, w.fresh = true, true
	soon, _, ok := p.best(e.chain, w, e.bar())
	if !ok || p.view.TargetCode(e.chain, soon) != placement.OverCapacity {
		return ""
	}
	return soon
}

// hasLeft reports whether balance has moved the copy of c on from off node before. The state
// knows that for four times as long as a return ban.
func (p *pass) hasLeft(c *placement.Chain, from, node placement.NodeID) bool {
	return slices.ContainsFunc(c.ReturnBans, func(b placement.ReturnBan) bool { return b.Copy == from && b.Node == node })
}

// wakeTimers requests passes for the times at which a backoff or a return ban of c ends. Both limit the
// possible targets, and so affect the scores.
func (p *pass) wakeTimers(c *placement.Chain) {
	p.wakeBackoffs(c)
	for _, d := range c.ReturnBans {
		if until := p.view.ReturnsUntil(c, d.Copy, d.Node); p.Now < until {
			p.wake(until)
		}
	}
}
