package scheduler

import (
	"math"

	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
)

// BelowFloor calls visit for each copy that scores below the floor, until visit returns false. With the built-in
// scorer, that includes the copies on unfit nodes for which there is no better one. It leaves out copies that
// must move anyway, as in a drain, and those on nodes in maintenance. It takes time in proportion to the number
// of copies. It serves the status of a node; other programs read that through the API.
func BelowFloor(in Input, visit func(scoring.LowCopy) bool) {
	if in.Scorer == nil {
		return
	}
	// Without budgets, the scorer's prefilter skips only copies that have no reason to move.
	budgets := in.Config
	in.Config.MovesMax, in.Config.BalanceMovesMax = math.MaxInt32, math.MaxInt32
	in.Config.NodeMovesInMax, in.Config.NodeMovesOutMax = math.MaxInt32, math.MaxInt32
	going := newPass(in, indexPending(in.weighed(), in.refusal())).visitLow(budgets, visit)
	if in.View.Pools == nil {
		return
	}
	in.View.Pools.Ascend("", func(id placement.PoolID, pool *placement.Pool) bool {
		if going && pool.Policy().Scored {
			going = project(&in, id, in.poolFacts(id)).pass(in, false).visitLow(budgets, visit)
		}
		return going
	})
}

// visitLow is [BelowFloor] for the view of one pass. It reports whether visit wants more.
func (p *pass) visitLow(budgets Config, visit func(scoring.LowCopy) bool) (going bool) {
	going = true
	budgeted := *p.view
	budgeted.Config = budgets
	p.view.Chains.Ascend("", func(id ChainID, c *placement.Chain) bool {
		if p.pool == nil && withCopies(c) == nil {
			return true
		}
		for i := 0; i < len(c.Holders) && going; i++ {
			h := &c.Holders[i]
			score, low := p.lowScore(c, h)
			if low && !p.view.Node(h.Node).Absent() && !p.mustDrain(h) && !p.mustLeave(c, h) {
				going = visit(scoring.LowCopy{
					Chain: id, Node: h.Node, Score: score, Floor: p.view.Config.FloorFor(c.Spec),
					Waits: p.waitsFor(c, h.Node, score, &budgeted),
				})
			}
		}
		return going
	})
	return going
}

// lowScore returns the score of a copy, if that is below the floor.
func (p *pass) lowScore(c *placement.Chain, h *placement.Holder) (_ placement.Score, low bool) {
	if !p.view.Live(c, h) {
		return 0, false
	}
	floor := p.view.Config.FloorFor(c.Spec)
	if score := p.merit(c, h.Node); score < floor || p.ranker == nil {
		return score, score != placement.NoScore && score < floor
	}
	class := ClassOf(p.view, c, h)
	if !p.scores.Movable(&class, h.Node) || !p.ranker.MayLeave(&class, h.Node, c) {
		return 0, false
	}
	score := p.score(c, h.Node)
	return score, score != placement.NoScore && score < floor
}

// merit returns the score of node for c or, if scores are relative to the best node, its fitness.
func (p *pass) merit(c *placement.Chain, node NodeID) placement.Score {
	if p.ranker != nil {
		return p.ranker.Fitness(c.ID, node)
	}
	return p.score(c, node)
}

// waitsFor returns the first gate that keeps a copy on its node. A copy that the next pass will move has
// [GateBudget], too. budgeted is the view of the pass with the real budgets.
func (p *pass) waitsFor(c *placement.Chain, node NodeID, score placement.Score, budgeted *placement.View) string {
	switch {
	case c.Rebalance() != nil:
		return GateMove
	case c.Spec.Policy == placement.PolicyPinned || p.Now < c.PinnedUntil:
		return GatePinned
	case unreplicated(p.view, c, p.Unreplicated) != "":
		return GateUnreplicated
	case p.view.Freeze != nil:
		return GateFreeze
	case p.paused() != "":
		return GateScorer
	case p.Now < p.view.CoolingUntil(c):
		return GateCooldown
	case !p.mayBalance(c):
		return GateDesired
	}
	bar := score + p.view.Config.GapFor(c.Spec) + p.costOf(c).score
	query := targetQuery{cause: placement.CauseBalance, from: node, later: p.ranker != nil}
	switch to, _, found := p.best(c, query, bar); {
	case !found:
	case !p.outlastsHandOvers(&ruling{chain: c, from: node, to: to}):
		return GateLasting
	case p.view.Config.EvictAfter > 0 && budgeted.Budget(placement.CauseBalance, node, to).OK():
		return GateEvictAfter
	default:
		return GateBudget
	}
	if p.bannedFrom(c, node, bar) != "" {
		return GateBan
	}
	return GateGap
}

// bannedFrom returns a node whose merit is above bar, and to which only a return ban keeps the copy on from from
// moving. It returns "" if there is none.
func (p *pass) bannedFrom(c *placement.Chain, from NodeID, bar placement.Score) NodeID {
	for _, b := range c.ReturnBans {
		banned := b.Copy == from && p.view.EligibleTarget(c, b.Node).OK() && !p.view.MayReturn(c, from, b.Node).OK()
		if banned && p.merit(c, b.Node) > bar {
			return b.Node
		}
	}
	return ""
}
