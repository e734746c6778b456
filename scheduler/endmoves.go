package scheduler

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/placement"
)

// examineEnding ends the chain's first open move that is complete or has failed (docs/internals/rules.md#s8).
func (p *pass) examineEnding(c *placement.Chain) {
	for i := range c.Moves {
		m := &c.Moves[i]
		kind, reason := p.moveOutcome(c, m)
		if kind == "" {
			continue
		}
		if victim := c.Losing(m, kind); p.view.Owns(c.ID, victim) {
			asked := p.handOver(c, victim, m.Cause)
			if asked || reason.Name != placement.ReasonDeadline { // an overdue copy is given up even if its node owns the chain
				return
			}
		}
		p.addDecision(c, placement.Decision{
			Kind: kind, Cause: m.Cause, Move: m.ID, From: m.From, To: m.To, Mode: m.Mode,
			ScoreFrom: m.ScoreFrom, ScoreTo: m.ScoreTo, Reason: reason,
		})
		return
	}
}

// handOver asks the chain's owner to hand the chain over, because the owner's copy must be dropped. It
// returns true if a hand-over is requested or already under way, and false if no other node can own the chain.
func (p *pass) handOver(c *placement.Chain, owner placement.NodeID, cause placement.Cause) (asked bool) {
	if p.view.Owner(c.ID).Yielding != "" {
		return true
	}
	next := pickSuccessor(p.view, c, p.Lag, func(n *placement.Node) int {
		if p.Down.On(n) || p.Renewed != nil && !p.Renewed(n) {
			p.wakeAt(p.Now.Add(p.Config.TickInterval)) // poll, because the node's recovery writes no log entry
			return -1
		}
		return p.view.OwnedOn(n.ID).Len()
	})
	if next == nil {
		if c.Spec.Acks != nil {
			p.wakeAt(p.Now.Add(p.Config.TickInterval)) // poll, because a replica catches up without a log entry
		}
		for _, b := range p.view.Owner(c.ID).Backoffs { // after its backoff, another node may be able to own the chain
			p.deferUntil(b.Until)
		}
		return false
	}
	p.addDecision(c, placement.Decision{
		Kind: placement.KindHandOver, Cause: cause, From: owner, To: next.ID, ScoreFrom: placement.NoScore, ScoreTo: placement.NoScore,
		Reason: placement.Reason{Name: placement.ReasonName(placement.KindHandOver), Detail: fmt.Sprintf("node %s owns the chain and its copy must go", owner)},
	})
	return true
}

// moveOutcome returns how the move must end, or "" if it must continue.
func (p *pass) moveOutcome(c *placement.Chain, m *placement.Move) (placement.Kind, placement.Reason) {
	target := c.Holder(m.To)
	switch {
	case !m.MayCallOff():
		return "", placement.Reason{}
	case m.AwaitsTarget():
		if p.view.Missing(c) <= 0 {
			return placement.KindCallOff, placement.Reason{Name: placement.ReasonReturned, Detail: "no copy is missing any more"}
		}
	default:
		if why := p.whyTargetLost(c, m, target); why != "" {
			return placement.KindCallOff, placement.Reason{Name: placement.ReasonTargetLost, Detail: why}
		}
	}
	if why := p.whyPrimaryStays(c, m); why != "" {
		return placement.KindCallOff, placement.Reason{Name: GateUnreplicated, Detail: why}
	}
	if m.Phase == placement.MoveWaiting {
		return p.waitingOutcome(c, m)
	}
	if m.From == "" && target != nil && target.Phase == placement.Pulling && !p.view.Owns(c.ID, m.To) &&
		p.isLostCopyBack(c) {
		return placement.KindCallOff, placement.Reason{
			Name: placement.ReasonReturned, Detail: fmt.Sprintf("%d live copies exist without it", c.Spec.Desired),
		}
	}
	if why := p.whyTooSlow(c, m); why != "" {
		return placement.KindCallOff, placement.Reason{Name: placement.ReasonTooSlow, Detail: why}
	}
	if !p.view.Overdue(m) {
		p.deferUntil(m.Deadline)
		return "", placement.Reason{}
	}
	return placement.KindCallOff, placement.Reason{
		Name: placement.ReasonDeadline, Detail: fmt.Sprintf("node %s reported no progress until the deadline", m.To),
	}
}

// waitingOutcome is moveOutcome for a move whose new copy is ready. The move completes once the victim may be
// dropped, and is canceled if the victim is gone.
func (p *pass) waitingOutcome(c *placement.Chain, m *placement.Move) (placement.Kind, placement.Reason) {
	if m.From == "" || c.Holder(m.From) == nil {
		return placement.KindCallOff, placement.Reason{Name: placement.ReasonVictimGone, Detail: "there is no victim left to drop"}
	}
	if verdict := p.view.MayComplete(c, m); !verdict.OK() && verdict.Code != placement.OwnedCopy {
		return "", placement.Reason{}
	}
	return placement.KindComplete, placement.Reason{
		Name: placement.ReasonTargetReady, Detail: fmt.Sprintf("node %s is ready and node %s may drop now", m.To, m.From),
	}
}

// whyTargetLost returns why the target of an open move can no longer get or keep the copy, or
// "" if it can. Moves to suspect and cordoned nodes continue.
func (p *pass) whyTargetLost(c *placement.Chain, m *placement.Move, target *placement.Holder) string {
	switch {
	case target == nil:
		return fmt.Sprintf("node %s no longer holds the chain", m.To)
	case target.Lost:
		return fmt.Sprintf("node %s is lost", m.To)
	case p.view.Node(m.To) != nil && c.EverReady && p.view.LiveCount(c) == 0:
		return ""
	case p.view.Node(m.To).Draining():
		return fmt.Sprintf("node %s is %s", m.To, p.view.Node(m.To).Eligibility)
	}
	if why, ok := p.view.EligibleHolder(c, m.To); !ok {
		return fmt.Sprintf("node %s: %s", m.To, why)
	}
	if v := p.view.MayReplace(c, m.From, m.To); !v.OK() && p.view.Owns(c.ID, m.From) {
		return v.Detail // the target has restarted without its service, so the owner could wait for ever
	}
	return ""
}

// isLostCopyBack reports whether a repair is no longer needed because the lost copy is back. The
// victim of an open move does not count, because it will be dropped.
func (p *pass) isLostCopyBack(c *placement.Chain) bool {
	live := p.view.LiveCount(c)
	if m := c.Rebalance(); m != nil {
		if v := c.Holder(m.From); v != nil && p.view.Live(c, v) {
			live--
		}
	}
	return live >= c.Spec.Desired
}
