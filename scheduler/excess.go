package scheduler

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/placement"
)

// examineExcess drops a surplus copy of c, unless the chain has an open move
// (docs/internals/rules.md#s8).
func (p *pass) examineExcess(c *placement.Chain) {
	live := p.view.LiveCount(c)
	if len(c.Moves) > 0 || !hasSurplus(c, live) {
		return
	}
	reason := placement.Reason{Name: placement.ReasonReplaced, Detail: fmt.Sprintf("%d live copies exist elsewhere", live)}
	worst := func(among func(*placement.Holder) bool) *placement.Holder {
		return p.worstHolder(c, func(h *placement.Holder) bool { return among(h) && !p.view.LastWithData(c, h.Node) })
	}
	victim := worst(func(h *placement.Holder) bool { return isReplaceable(*h) })
	if victim == nil {
		reason = placement.Reason{Name: placement.ReasonSurplus, Detail: fmt.Sprintf("%d live copies, %d desired", live, c.Spec.Desired)}
		victim = worst(isReady)
	}
	if victim == nil {
		return
	}
	verdict := p.view.MayDropSurplus(c, victim.Node)
	if verdict.Code == placement.OwnedCopy {
		if p.handOver(c, victim.Node, placement.CauseExcess) {
			return
		}
		victim = worst(func(h *placement.Holder) bool { return isReady(h) && !p.view.Owns(c.ID, h.Node) })
		if victim == nil {
			return
		}
		verdict = p.view.MayDropSurplus(c, victim.Node)
	}
	if !p.check(GateMinReady, verdict.OK(), func() checkText { return minReadyText(verdict) }) {
		return
	}
	p.addDecision(c, placement.Decision{
		Kind: placement.KindDrop, Cause: placement.CauseExcess, From: victim.Node,
		ScoreFrom: p.score(c, victim.Node), ScoreTo: placement.NoScore, Reason: reason,
	})
}
