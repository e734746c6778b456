package scheduler

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// balanceStage moves copies off nodes, starting with the most loaded one, and goes on to the
// next node when a copy has gone and that one is more loaded. Of the copies that the scorer
// calls movable, it first tries those that level the load best. The next pass sees what is
// left to do.
func (p *pass) balanceStage() {
	g := newDonors(p)
	examined := 0
	var owners *ownerLevels
	if p.view.Loads.Chains != nil && p.view.Owners != nil && len(g.nodes) > 0 {
		owners = newOwnerLevels(p.view, p.Now, func(id placement.NodeID) int64 {
			if p.Down.On(p.view.Node(id)) {
				return -1
			}
			return p.r.Load(id)
		})
	}
	for node, copies := range g.from(p.Cursor.BalanceNode, p.Cursor.Balance) {
		if p.spent(placement.CauseBalance) {
			return
		}
		if !p.view.Budget(placement.CauseBalance, node, "").OK() {
			continue
		}
		if owners != nil && owners.helps(node) {
			continue // the leader hands chains over first, see Owners
		}
		if !p.relieve(g, node, copies, &examined) {
			return
		}
	}
}

// relieve moves one of the copies off node. It returns a copy to a node that it has left only
// if no other copy can go. going is false if the stage must end.
func (p *pass) relieve(g *donors, node placement.NodeID, copies iter.Seq[placement.ChainID], examined *int) (going bool) {
	p.returning, going = "", true
	before := len(p.plan.Decisions)
	for id := range copies {
		all := 0
		if p.Work > 0 && *examined >= p.Work {
			all = g.length()
		}
		if p.stop("", *examined, all) {
			p.plan.Next.BalanceNode, p.plan.Next.Balance = g.last.node, g.last.chain
			going = false
			break
		}
		g.last = nodeCopy{node, id}
		*examined++
		if c := p.view.Chain(id); len(c.Holders) > 1 && p.victim(c) != node {
			continue // another copy of the chain is worse, and is examined on its own node
		}
		if p.examine(id, p.examineBalance); len(p.plan.Decisions) > before {
			return true
		}
	}
	if id := p.returning; id != "" && !p.filled() {
		p.examine(id, p.examineBalance)
	}
	return going
}

// victim returns the holder of c that balance would take the copy from.
func (p *pass) victim(c *placement.Chain) placement.NodeID {
	node, _ := p.lowest(c)
	return node
}

// examineBalance moves the worst copy of c if it scores below the floor and another
// node scores higher by more than the gap and the cost of the move.
func (p *pass) examineBalance(c *placement.Chain) {
	p.wakeBackoffs(c) // backoffs limit the possible targets, so they affect the scores
	p.wakeReturns(c)
	if !p.mayBalance(c) {
		return
	}
	victim, from := p.lowest(c)
	floor, gap := p.view.Config.FloorFor(c.Spec), p.view.Config.GapFor(c.Spec)
	if !p.gate(GateScored, victim != "", func() gateText { return p.scoredText(c, victim) }) ||
		!p.gate(GateFloor, from < floor, func() gateText { return floorText(victim, from, floor) }) {
		return
	}
	verdict := p.view.Budget(placement.CauseBalance, victim, "")
	if !p.gate(GateBudget, verdict.OK(), func() gateText { return budgetText(verdict) }) {
		return
	}
	w := targetQuery{cause: placement.CauseBalance, from: victim}
	cost := p.costOf(c)
	to, score, ok := p.best(c, w, p.enough(from+gap+cost.score))
	if ok && p.hasLeft(c, victim, to) {
		w.fresh = true
		if other, its, found := p.best(c, w, from+gap+cost.score); found {
			to, score = other, its
		} else if p.trace == nil && p.returning != c.ID {
			p.returning = cmp.Or(p.returning, c.ID) // relieve first tries the other copies
			return
		}
	}
	if !p.gate(GateTarget, ok, func() gateText { return p.targetText(c, w) }) ||
		!p.gate(GateGap, score-from > gap, func() gateText { return p.gapText(c, to, score, from, gap) }) ||
		cost.takes > 0 && !p.gate(GateCost, score-from > gap+cost.score, func() gateText { return costText(cost, score-from, gap) }) {
		return
	}
	p.decide(c, placement.Decision{
		Kind: placement.KindOpenMove, Cause: placement.CauseBalance, From: victim, To: to,
		Source: p.source(c, victim), Mode: p.modeFor(c, placement.CauseBalance, victim), ScoreFrom: from, ScoreTo: score,
		Reason: placement.Reason{Name: placement.ReasonBelowFloor, Detail: fmt.Sprintf("node %s scores %v%s, below the floor %v; node %s would score %v%s",
			victim, from, p.limiting(c, victim), floor, to, score, cost.text())},
	})
}

// hasLeft reports whether balance has moved the copy of c on from off node before. The state
// knows that for four times as long as a return ban.
func (p *pass) hasLeft(c *placement.Chain, from, node placement.NodeID) bool {
	return slices.ContainsFunc(c.ReturnBans, func(b placement.ReturnBan) bool { return b.Copy == from && b.Node == node })
}

// wakeReturns requests a pass for the time at which balance may return a copy.
func (p *pass) wakeReturns(c *placement.Chain) {
	for _, d := range c.ReturnBans {
		if until := p.view.ReturnsUntil(c, d.Copy, d.Node); p.Now < until {
			p.wake(until)
		}
	}
}

// mayBalance reports whether balance may move c now.
func (p *pass) mayBalance(c *placement.Chain) bool {
	live, missing := p.view.LiveCount(c), p.view.Missing(c)
	drain, constraint := p.index.mustMove(c)
	blocker := c.BalanceBlocker(live, missing)
	return p.gate(GatePinned, blocker != placement.PinnedChain && !p.cooling(c.PinnedUntil), func() gateText { return p.pinnedText(c) }) &&
		p.gate(GateMove, blocker != placement.MoveOpen, func() gateText { return p.moveText(c) }) &&
		p.gate(GateDesired, blocker != placement.BelowMinReady, func() gateText { return p.desiredText(c, live) }) &&
		p.gate(GateCopies, !p.crowded(c), func() gateText { return p.copiesText(c) }) &&
		p.gate(GateLeaving, !drain && !constraint, func() gateText { return leavingText(drain, constraint) }) &&
		p.gate(GateQuarantine, !p.quarantined(c), func() gateText { return p.quarantineText(c) }) &&
		p.gate(GateCooldown, !p.cooling(p.view.CoolingUntil(c)), func() gateText { return p.untilText(c.LastRebalance, p.view.CoolingUntil(c), "cooldown") })
}

// lowest returns the ready holder with the lowest score, or "" if the scorer scores none.
// Copies on nodes in maintenance stay.
// Ties go to the holder that the scorer calls worse, then to the lowest id.
func (p *pass) lowest(c *placement.Chain) (placement.NodeID, placement.Score) {
	victim, least := placement.NodeID(""), placement.NoScore
	for i := range c.Holders {
		h := &c.Holders[i]
		if !settled(h) || h.Lost || p.ignores(c, h.Node) || p.view.Node(h.Node).Absent() {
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

// enough returns the score that a target must exceed. An explanation names the best target
// even if it is not good enough, so then any score is enough.
func (p *pass) enough(score placement.Score) placement.Score {
	if p.trace != nil {
		return placement.NoScore
	}
	return score
}

// limiting returns the axis that limits a score, for the reason of a decision.
func (p *pass) limiting(c *placement.Chain, node placement.NodeID) string {
	axes, name := p.scores.Axes(c.ID, node)
	if name == "" {
		return ""
	}
	for _, a := range axes {
		if a.Name == CustomAxis && name == CustomAxis && a.Input != "" {
			name = a.Input
		}
	}
	return " (" + name + ")"
}
