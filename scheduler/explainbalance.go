package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// explainBalance records why the rebalancer moves a copy of c, or why not.
func (p *pass) explainBalance(c *placement.Chain) {
	if p.scores == nil {
		p.check(GateScorer, false, scorerText)
		return
	}
	r := p.rule(proposal{kind: evicting, chain: c})
	r.evict()
}

// explain records the checks of the ruling.
func (r *ruling) explain() {
	r.diagnose()
	if r.unfit {
		r.passed = append(r.passed, GateFloor)
	}
	for _, check := range r.passed {
		if check != r.failed && r.worthListing(check) {
			r.p.check(check, true, func() checkText { return r.text(check) })
		}
	}
	if r.failed == "" {
		return
	}
	check, desc := r.failed, r.text(r.failed)
	if r.unfit || check == GateBan || check == GateEvictShare {
		desc.text = fmt.Sprintf("node %s scores %s%s, below the floor %v, but %s",
			r.from, roundedDown(r.score), r.p.limitingText(r.chain, r.from), r.floor, desc.text)
	}
	if (check == GateFloor || check == GateRelief) && r.p.goals != nil {
		if cause, overload := r.p.overloadText(r.chain); cause != "" {
			check, desc = cause, overload
		}
	}
	r.p.check(check, false, func() checkText { return desc })
}

// worthListing reports whether an explanation names a check that has passed. It leaves out those that rarely matter.
func (r *ruling) worthListing(check string) bool {
	switch check {
	case GateRestoreGuard, GateFreeze, GatePool, GateScorer, GateUnreplicated, GateRoom, GateLasting, GateEvictShare:
		return false
	case GateCost:
		return r.cost.takes > 0
	case GateEvictAfter:
		return r.waitingSince != placement.Never
	case GateFloor, GateBudget:
		return r.kind != handingOver
	}
	return true
}

// text describes one check of the ruling. The restore guard and the freeze need no case, because an explanation
// stops at them before it reaches the rule.
func (r *ruling) text(check string) checkText {
	p, c := r.p, r.chain
	if r.kind == handingOver && (check == GateCooldown || check == GateBudget || check == GateGap) {
		return r.ownerText(check)
	}
	switch check {
	case GatePool:
		return checkText{text: p.pool.whyHeld(c)}
	case GateScorer:
		return pausedText(p.whyPaused())
	case GatePinned:
		return p.pinnedText(c)
	case GateUnreplicated:
		return r.unreplicatedText()
	case GateMove:
		return p.moveText(c)
	case GateDesired:
		return p.desiredText(c, p.view.LiveCount(c))
	case GateCopies:
		return p.copiesText(c)
	case GateLeaving:
		return leavingText(p.index.mustMove(c))
	case GateQuarantine:
		return p.quarantineText(c)
	case GateCooldown:
		return p.cooldownText(c)
	case GateScored:
		return r.scoredText()
	case GateFloor:
		return r.floorText()
	case GateEvictShare:
		return r.shareText()
	case GateRelief:
		return r.holdText()
	case GateBudget:
		return r.budgetText()
	case GateLasting:
		return r.lastingText()
	case GateRoom:
		return roomText(r.to, nil)
	case GateBan:
		return r.banText()
	case GateTarget:
		return r.targetText()
	case GateGap:
		return r.gapText()
	case GateCost:
		return r.costText()
	default:
		return r.evictAfterText()
	}
}

func (r *ruling) scoredText() checkText {
	desc := checkText{
		text:  "no node with a copy can be rated",
		value: "no score", limit: "a holder with a score", change: "the scorer scores a node with a copy",
	}
	if r.from != "" {
		desc.text = fmt.Sprintf("the copy on node %s has the lowest score%s", r.from, r.p.limitingText(r.chain, r.from))
		desc.value = "node " + string(r.from)
	}
	return desc
}

func (r *ruling) floorText() checkText {
	desc := checkText{
		text:  fmt.Sprintf("the node scores %s, which is below %v", roundedDown(r.score), r.floor),
		value: fmt.Sprintf("%v (%s)", r.score, r.from), limit: fmt.Sprintf("below %v", r.floor),
	}
	if r.failed != GateFloor {
		return desc
	}
	desc.text = fmt.Sprintf("all copies are on nodes that suit them: the lowest is node %s with a score of %s, "+
		"and balance moves copies only from nodes below %v (score_floor)", r.from, rounded(r.score), r.floor)
	desc.change = fmt.Sprintf("a node with a copy scores below %v; the lowest is node %s with %s",
		r.floor, r.from, rounded(r.score))
	if text, change, ok := r.p.averageText(r.chain); ok {
		desc.text, desc.change = text, change
	} else if text, change := r.exposureText(); text != "" {
		desc.text, desc.change = text, change
	}
	return desc
}

// exposureText says which zone or rack has too many copies although no node is better, and what would help. It
// returns "" if none has.
func (r *ruling) exposureText() (text, change string) {
	v := r.p.view
	domains := v.Domains()
	e := domains.ExposureOf(v, r.chain)
	if r.p.goals == nil || e.Risk == "" {
		return "", ""
	}
	h := domains.WhyExposed(v, r.chain, e)
	return fmt.Sprintf("%s %s has %d of the copies, but %s", e.Domain, cmp.Or(e.Rack, e.Zone), e.Copies, h.Why), h.Advice
}

func (r *ruling) budgetText() checkText {
	if r.failed != GateBudget {
		return budgetText(placement.Verdict{})
	}
	return budgetText(r.p.admit(r.chain, targetQuery{cause: placement.CauseBalance, from: r.from}, r.to))
}

func (r *ruling) banText() checkText {
	left := r.p.timeUntil(r.retryAt)
	return checkText{
		text:  fmt.Sprintf("the copy may not return to node %s for another %s (return_ban_cooldowns)", r.to, left),
		value: left + " left", limit: "0s", change: "the return ban ends",
	}
}

func (r *ruling) targetText() checkText {
	if r.failed != GateTarget {
		text := fmt.Sprintf("node %s can take the copy", r.to)
		return checkText{text: text, value: "node " + string(r.to), limit: "1 eligible node"}
	}
	if _, possible := r.p.leastLoaded(r.chain, r.query); !possible || r.p.goals != nil {
		return r.p.targetText(r.chain, r.query)
	}
	return checkText{
		text: fmt.Sprintf("node %s scores below the floor, but the scorer offers no other node that can take the copy",
			r.from),
		value: "none", limit: "a node with a score", change: "the scorer offers another node",
	}
}

func (r *ruling) gapText() checkText {
	better := r.shownTargetScore()
	desc := checkText{
		value: fmt.Sprintf("%v (%s at %v)", better-r.score, r.to, better), limit: fmt.Sprintf("above %v", r.gap),
		change: fmt.Sprintf("another node is better by more than %v", r.gap),
	}
	switch {
	case r.failed != GateGap:
		desc.text = fmt.Sprintf("node %s would score %s, which is better by more than %v", r.to, rounded(better), r.gap)
	case r.unfit && !r.p.goals.Spreads(r.chain.ID, r.from, r.to):
		desc.text = "on every other node it would share a zone or rack with another copy"
		desc.change = "a fit node in such a zone or rack can take it"
	case r.unfit:
		desc.text = fmt.Sprintf("no node with room is fitter by more than %v (hysteresis_gap)", r.gap)
	case slices.Contains(r.passed, GateGap):
		desc.text = fmt.Sprintf("node %s is better, but not by enough to move a copy", r.to)
	default:
		desc.text = fmt.Sprintf("no other node is much better: node %s would score %s instead of %s%s, "+
			"and a move must gain more than %v (hysteresis_gap)",
			r.to, rounded(better), rounded(r.score), r.p.limitingText(r.chain, r.to), r.gap)
	}
	return desc
}

func (r *ruling) costText() checkText {
	gain, least, takes := r.targetScore-r.score, rounded(r.gap+r.cost.score), r.cost.takes.Round(time.Millisecond)
	desc := checkText{
		text:  fmt.Sprintf("the move gains %s, which is worth copying for %v", rounded(gain), takes),
		value: gain.String(), limit: fmt.Sprintf("above %v + %v", r.gap, r.cost.score),
		change: "a node would gain more than " + least,
	}
	if r.failed == GateCost {
		desc.text = fmt.Sprintf("the move would gain %s, but it takes %v or more, and so must gain more than %s "+
			"(move_bandwidth)", rounded(gain), takes, least)
	}
	return desc
}

func (r *ruling) evictAfterText() checkText {
	wait := briefDuration(r.p.view.Config.EvictAfter)
	return checkText{
		text: fmt.Sprintf("node %s scores below the floor, and loses the chain once that has lasted for %s (evict_after)",
			r.from, wait),
		value: "below the floor", limit: "for " + wait,
		change: fmt.Sprintf("node %s has been below the floor for all of evict_after", r.from),
	}
}
