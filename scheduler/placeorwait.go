package scheduler

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// busyWaitsMax ends a stage once this many of its chains wait for busy nodes, to keep passes fast. The next pass
// examines the remaining chains.
const busyWaitsMax = 100

// placeOrWait returns the node that gets a new copy of the chain now.
//
// If mayWait is true, the copy waits for a better node that is merely busy or can make room. Suppose n1 is idle but
// shares a zone with another copy, and n2 in an unused zone is busy. A copy made on n1 would soon be made again on
// n2. A copy never waits just for a less loaded node, because all copies would then wait for the emptiest one.
func (p *pass) placeOrWait(
	c *placement.Chain, query targetQuery, mayWait bool,
) (to placement.NodeID, score placement.Score, ok bool) {
	to, score, ok = p.pickTarget(c, query)
	if ok && !mayWait {
		return to, score, p.check(GateTarget, true, func() checkText { return p.targetText(c, query) })
	}
	soon := to
	if !ok && p.goals != nil || ok && p.missesHigherGoal(c, query, to, score) {
		soon = p.bestLaterTarget(c, query, to)
	}
	if p.makeRoom(c, query, soon) {
		return "", placement.NoScore, false
	}
	if soon != to && p.view.Freeze == nil && p.view.TargetCode(c, soon) == placement.OverCapacity {
		p.freeRoomOn(c, soon) // reserve the room that departing copies will free
		return "", placement.NoScore, false
	}
	if !p.check(GateTarget, ok, func() checkText { return p.targetText(c, query) }) {
		p.wakeAfterBackoffs(c)
		return "", placement.NoScore, false
	}
	if soon != to {
		p.busyWaitCount++
		return "", placement.NoScore, p.check(GateBudget, false, func() checkText {
			return budgetText(p.checkTarget(c, query, soon))
		})
	}
	return to, score, true
}

// missesHigherGoal reports whether a copy of the chain could not stay on node, for a reason other than load.
func (p *pass) missesHigherGoal(
	c *placement.Chain, query targetQuery, node placement.NodeID, score placement.Score,
) bool {
	floor := p.view.Config.FloorFor(c.Spec)
	switch {
	case score == placement.NoScore || score >= floor:
		return false
	case p.goals != nil:
		return p.goals.Outranked(c.ID, query.from, node)
	}
	components, _ := p.scores.Axes(c.ID, node)
	return slices.ContainsFunc(components, func(a Axis) bool { return a.Goal() != GoalLevel && a.Value < floor.Float() })
}

// bestLaterTarget returns the node that will be best for the copy once the open moves have ended. It falls back to
// the baseline node if no node qualifies, or if a baseline is given and the best node is below the floor.
func (p *pass) bestLaterTarget(c *placement.Chain, query targetQuery, baseline placement.NodeID) placement.NodeID {
	query.ignoreRoom = p.goals != nil // only the built-in scorer knows which room moves will free
	query.alreadyBudgeted = true
	if node, score, ok := p.bestTarget(c, query, placement.NoScore); ok &&
		(baseline == "" || score >= p.view.Config.FloorFor(c.Spec)) {
		return node
	}
	return baseline
}

// mayWaitForBetterNode reports whether a missing copy may wait for a better node. It must not wait if it is the
// chain's first copy, if a client waits for it, or if the chain has data and only one live copy.
func (*pass) mayWaitForBetterNode(c *placement.Chain, live int) bool {
	return !c.AwaitsContent && (live > 1 || live > 0 && c.Content == nil && c.StoredBytes() == 0)
}
