package scheduler

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/placement"
)

// examineDrain opens a move off a draining node.
func (p *pass) examineDrain(c *placement.Chain) {
	victim := p.worstHolder(c, p.mustDrain)
	if victim == nil || !p.isOutOfQuarantine(c) {
		return
	}
	p.openMove(c, moveRequest{cause: placement.CauseDrain, victim: victim, reason: placement.Reason{
		Name: placement.ReasonDraining, Detail: fmt.Sprintf("node %s is %s", victim.Node, p.view.Node(victim.Node).Eligibility),
	}})
}

// examineConstraint opens a move off a node that may not hold the chain.
func (p *pass) examineConstraint(c *placement.Chain) {
	victim := p.worstHolder(c, func(h *placement.Holder) bool { return p.mustLeave(c, h) })
	if victim == nil ||
		!p.isOutOfQuarantine(c) ||
		!p.check(GateConstraintCooldown, !p.deferUntil(p.view.ConstraintCoolingUntil(c)), func() checkText {
			return p.cooldownLeftText(c.LastConstraint, p.view.ConstraintCoolingUntil(c), "constraint_cooldown")
		}) {
		return
	}
	why, _ := p.mayHold(c, victim.Node)
	reason := placement.Reason{Name: placement.ReasonIneligible, Detail: fmt.Sprintf("node %s: %s", victim.Node, why)}
	if _, ok := p.view.EligibleHolder(c, victim.Node); ok {
		reason.Name = placement.ReasonScorerObjects
	}
	p.openMove(c, moveRequest{cause: placement.CauseConstraint, victim: victim, reason: reason})
}

// deferUntil reports whether the given time is still in the future. If so, it requests a pass for that time.
func (p *pass) deferUntil(until placement.Time) bool {
	if p.Now >= until {
		return false
	}
	p.wakeAt(until)
	return true
}
