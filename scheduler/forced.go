package scheduler

import (
	"cmp"

	"github.com/holdfast-cluster/holdfast/placement"
)

// forcedStage opens the moves that operators have queued, in queue order. A move that cannot be
// opened now stays queued until it expires.
func (p *pass) forcedStage() {
	for i := range p.view.Forced {
		f := &p.view.Forced[i]
		if p.isPlanFull() {
			return
		}
		c := p.view.Chain(f.Chain)
		if c != nil && !p.decidedChains[c.ID] && p.Now < f.Expires {
			if p.examineForced(c, f); !p.decidedChains[c.ID] {
				p.wakeAt(f.Expires)
			}
		}
	}
}

func (p *pass) examineForced(c *placement.Chain, f *placement.Forced) {
	victim := c.Holder(f.From)
	if f.From == "" {
		victim = cmp.Or(p.worstHolder(c, func(h *placement.Holder) bool {
			return isReady(h) && p.view.MayIsolate(c, h.Node, f.To).OK()
		}), p.worstHolder(c, isReady))
	}
	ok := victim != nil && isReady(victim)
	if !p.check(GateVictim, ok, func() checkText { return victimText(f.From, ok) }) {
		return
	}
	p.openMove(c, moveRequest{
		cause: placement.CauseForced, victim: victim, to: f.To, forcedMoveID: f.ID,
		reason: placement.Reason{Name: placement.ReasonForced, Detail: f.Reason},
	})
}

// isReady reports whether a holder may be the victim of a move.
func isReady(h *placement.Holder) bool { return h.Phase == placement.Ready }

// moveRequest is a move that a stage wants to open.
type moveRequest struct {
	cause        placement.Cause
	victim       *placement.Holder
	to           placement.NodeID // "" = the scheduler chooses
	forcedMoveID placement.Revision
	reason       placement.Reason
}

// openMove opens the requested move if the checks common to all moves pass. The rebalancer uses [ruling.evict]
// instead, because its moves also depend on scores.
func (p *pass) openMove(c *placement.Chain, o moveRequest) {
	verdict := p.view.Budget(o.cause, o.victim.Node, "")
	if !p.mayMove(c, o.victim.Node) ||
		!p.check(GateBudget, verdict.OK(), func() checkText { return budgetText(verdict) }) {
		return
	}
	query := targetQuery{cause: o.cause, from: o.victim.Node}
	to, score, ok := o.to, placement.NoScore, false
	if to == "" {
		to, score, ok = p.placeOrWait(c, query, o.cause != placement.CauseForced)
	} else if ok = p.check(GateTarget, p.checkTarget(c, query, to).OK(), func() checkText {
		return p.targetText(c, query)
	}); ok {
		score = p.score(c, to)
	} else {
		p.wakeAfterBackoffs(c)
	}
	if !ok {
		return
	}
	p.addDecision(c, placement.Decision{
		Kind: placement.KindOpenMove, Cause: o.cause, From: o.victim.Node, To: to,
		Source: p.pullSource(c, o.victim.Node), Mode: p.swapModeFor(c, o.cause, o.victim.Node),
		ScoreFrom: p.score(c, o.victim.Node), ScoreTo: score, Forced: o.forcedMoveID, Reason: o.reason,
	})
}

// mayMove checks the conditions for any move of c.
func (p *pass) mayMove(c *placement.Chain, victim placement.NodeID) bool {
	return p.check(GateMove, c.Rebalance() == nil, func() checkText { return p.moveText(c) }) &&
		p.check(GateSource, p.pullSource(c, victim) != "", func() checkText { return sourceText(c, p.view.LiveCount(c)) }) &&
		p.check(GateCopies, !p.hasTooManyCopies(c), func() checkText { return p.copiesText(c) })
}

// worstHolder returns the holder to give up first among those that the filter accepts, or nil. It prefers, in this
// order: a copy that is not live, a copy that must leave its node, a copy that is not the owner's, and the lowest
// score. Unscored copies come after scored ones. Ties go to the scorer's choice, and then to the lowest id.
func (p *pass) worstHolder(c *placement.Chain, passes func(*placement.Holder) bool) *placement.Holder {
	var worst *placement.Holder
	var least keepPriority
	for i := range c.Holders {
		h := &c.Holders[i]
		if !passes(h) || p.skipsNode(c, h.Node) {
			continue
		}
		s := p.keepPriority(c, h)
		if worst == nil || s.isLowerThan(least) || s == least && p.isWorse(c, h.Node, worst.Node) {
			worst, least = h, s
		}
	}
	return worst
}

// keepPriority compares copies by how much they are worth keeping.
type keepPriority struct {
	live, mayStay, isOwner, unscored bool
	score                            placement.Score
}

func (p *pass) keepPriority(c *placement.Chain, h *placement.Holder) keepPriority {
	score := p.score(c, h.Node)
	return keepPriority{
		live: p.view.Live(c, h), mayStay: !p.mustDrain(h) && !p.mustLeave(c, h),
		isOwner: p.view.Owns(c.ID, h.Node), unscored: score == placement.NoScore, score: score,
	}
}

// isLowerThan reports whether this copy should be given up before the other one.
func (s keepPriority) isLowerThan(t keepPriority) bool {
	switch {
	case s.live != t.live:
		return t.live
	case s.mayStay != t.mayStay:
		return t.mayStay
	case s.isOwner != t.isOwner:
		return t.isOwner
	case s.unscored != t.unscored:
		return t.unscored
	}
	return s.score < t.score
}
