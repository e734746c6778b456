package scheduler

import (
	"math"

	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
)

// BelowFloor calls visit for each copy that scores below the floor, until visit returns false. With the built-in
// scorer, that includes copies on nodes of low fitness even if no node is better. Copies that must move anyway, as
// in a drain, and copies on nodes in maintenance are skipped.
//
// The running time is linear in the number of copies. Nodes call BelowFloor to build the status; other programs
// should read the status through the API.
func BelowFloor(in Input, visit func(scoring.LowCopy) bool) {
	if in.Scorer == nil {
		return
	}
	more := newDryRunPass(in).visitBelowFloor(visit)
	if in.View.Pools == nil {
		return
	}
	in.View.Pools.Ascend("", func(id placement.PoolID, pool *placement.Pool) bool {
		if more && pool.Policy().Scored {
			more = projectPool(&in, id, in.poolTelemetry(id)).newPass(in, false).visitBelowFloor(visit)
		}
		return more
	})
}

// visitBelowFloor is [BelowFloor] for the view of one pass. It reports whether visit wants more.
func (p *pass) visitBelowFloor(visit func(scoring.LowCopy) bool) (more bool) {
	more = true
	filter := p.withoutBudgets()
	p.view.Chains.Ascend("", func(id ChainID, c *placement.Chain) bool {
		if p.pool == nil && nilIfPooled(c) == nil {
			return true
		}
		waits := ""
		for i := 0; i < len(c.Holders) && more; i++ {
			h := &c.Holders[i]
			score := p.scoreIfBelowFloor(c, h, filter)
			if !p.isBelowFloor(c, score) || p.view.Node(h.Node).Absent() || p.mustDrain(h) || p.mustLeave(c, h) {
				continue
			}
			if waits == "" { // the worst copy moves first, so all copies of the chain share its reason to wait
				r := p.rule(proposal{kind: evictingWorst, chain: c})
				r.diagnoseFailure()
				waits = waitReason(r.failedCheck)
			}
			floor := p.view.Config.FloorFor(c.Spec)
			more = visit(scoring.LowCopy{Chain: id, Node: h.Node, Score: score, Floor: floor, Waits: waits})
		}
		return more
	})
	return more
}

// withoutBudgets returns a new pass with unlimited budgets, so that the built-in scorer's prefilter skips only
// copies that have no reason to move. It returns nil with other scorers.
func (p *pass) withoutBudgets() *pass {
	if p.goals == nil {
		return nil
	}
	in := p.Input
	in.Config.MovesMax, in.Config.BalanceMovesMax = math.MaxInt32, math.MaxInt32
	in.Config.NodeMovesInMax, in.Config.NodeMovesOutMax = math.MaxInt32, math.MaxInt32
	return newPass(in, p.index)
}

// scoreIfBelowFloor returns the [pass.shownScore] of a live copy that is below the floor. For any other copy it may
// save time by returning NoScore. The filter argument is the result of [pass.withoutBudgets].
func (p *pass) scoreIfBelowFloor(c *placement.Chain, h *placement.Holder, filter *pass) placement.Score {
	if !p.view.Live(c, h) {
		return placement.NoScore
	}
	if filter != nil && filter.goals != nil && !p.isBelowFloor(c, p.absoluteScore(c, h.Node)) {
		class := ClassOf(p.view, c, h)
		if !filter.scores.Movable(&class, h.Node) || !filter.goals.MayLeave(&class, h.Node, c) {
			return placement.NoScore
		}
		return p.score(c, h.Node)
	}
	return p.shownScore(c, h.Node)
}

// waitReason maps a failed check to one of the fewer reasons that the status shows in [scoring.LowCopy].Waits. A
// copy that the next pass will move counts as waiting for the budget. GateDesired stands for any more urgent
// problem of the chain, such as a missing copy, a quarantine or a restore, and for a pool that is not ready.
func waitReason(check string) string {
	switch check {
	case "", GateRoom:
		return GateBudget
	case GateScored, GateFloor, GateRelief, GateTarget, GateCost:
		return GateGap
	case GateRestoreGuard, GatePool, GateCopies, GateLeaving, GateQuarantine:
		return GateDesired
	}
	return check
}
