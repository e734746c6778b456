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
		if c != nil && !p.decided[c.ID] && p.Now < f.Expires {
			if p.examineForced(c, f); !p.decided[c.ID] {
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
		cause: placement.CauseForced, victim: victim, to: f.To, forced: f.ID,
		reason: placement.Reason{Name: placement.ReasonForced, Detail: f.Reason},
	})
}

// isReady reports whether a holder may be the victim of a move.
func isReady(h *placement.Holder) bool { return h.Phase == placement.Ready }

// moveRequest is a move that a stage wants to open.
type moveRequest struct {
	cause  placement.Cause
	victim *placement.Holder
	to     placement.NodeID // "" = the scheduler chooses
	forced placement.Revision
	reason placement.Reason
}

// openMove opens a move if the rules for all moves allow it. The rebalancer does not use it,
// because it compares scores first.
func (p *pass) openMove(c *placement.Chain, o moveRequest) {
	verdict := p.view.Budget(o.cause, o.victim.Node, "")
	if !p.mayMove(c, o.victim.Node) ||
		!p.check(GateBudget, verdict.OK(), func() checkText { return budgetText(verdict) }) {
		return
	}
	query := targetQuery{cause: o.cause, from: o.victim.Node}
	to, score, ok := o.to, placement.NoScore, false
	if to == "" {
		to, score, ok = p.place(c, query, o.cause != placement.CauseForced)
	} else if ok = p.check(GateTarget, p.admit(c, query, to).OK(), func() checkText {
		return p.targetText(c, query)
	}); ok {
		score = p.score(c, to)
	} else {
		p.wakeBackoffs(c)
	}
	if !ok {
		return
	}
	p.decide(c, placement.Decision{
		Kind: placement.KindOpenMove, Cause: o.cause, From: o.victim.Node, To: to,
		Source: p.source(c, o.victim.Node), Mode: p.modeFor(c, o.cause, o.victim.Node),
		ScoreFrom: p.score(c, o.victim.Node), ScoreTo: score, Forced: o.forced, Reason: o.reason,
	})
}

// mayMove checks the conditions for any move of c.
func (p *pass) mayMove(c *placement.Chain, victim placement.NodeID) bool {
	return p.check(GateMove, c.Rebalance() == nil, func() checkText { return p.moveText(c) }) &&
		p.check(GateSource, p.source(c, victim) != "", func() checkText { return sourceText(c, p.view.LiveCount(c)) }) &&
		p.check(GateCopies, !p.hasTooManyCopies(c), func() checkText { return p.copiesText(c) })
}

// worstHolder returns the holder to give up first among those for which passes returns true, or
// nil. The order is: copies that are not live, copies that must leave their node, those of
// other nodes than the owner, the lowest score (unscored copies last), the scorer's
// preference, the lowest id.
func (p *pass) worstHolder(c *placement.Chain, passes func(*placement.Holder) bool) *placement.Holder {
	var worst *placement.Holder
	var least keepOrder
	for i := range c.Holders {
		h := &c.Holders[i]
		if !passes(h) || p.ignores(c, h.Node) {
			continue
		}
		s := p.keepOrder(c, h)
		if worst == nil || s.below(least) || s == least && p.isWorse(c, h.Node, worst.Node) {
			worst, least = h, s
		}
	}
	return worst
}

// keepOrder compares copies by how much they are worth keeping.
type keepOrder struct {
	live, stays, owns, unscored bool
	score                       placement.Score
}

func (p *pass) keepOrder(c *placement.Chain, h *placement.Holder) keepOrder {
	score := p.score(c, h.Node)
	return keepOrder{
		live: p.view.Live(c, h), stays: !p.mustDrain(h) && !p.mustLeave(c, h),
		owns: p.view.Owns(c.ID, h.Node), unscored: score == placement.NoScore, score: score,
	}
}

// below reports whether this copy should be given up before the other one.
func (s keepOrder) below(t keepOrder) bool {
	switch {
	case s.live != t.live:
		return t.live
	case s.stays != t.stays:
		return t.stays
	case s.owns != t.owns:
		return t.owns
	case s.unscored != t.unscored:
		return t.unscored
	}
	return s.score < t.score
}
