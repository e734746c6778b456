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
	r := p.rule(proposal{kind: evictingWorst, chain: c})
	r.evict()
}

// explain records the checks of the ruling.
func (r *ruling) explain() {
	r.diagnoseFailure()
	if r.sourceUnfit {
		r.passedChecks = append(r.passedChecks, GateFloor)
	}
	for _, check := range r.passedChecks {
		if check != r.failedCheck && r.isWorthListing(check) {
			r.p.check(check, true, func() checkText { return r.describeCheck(check) })
		}
	}
	if r.failedCheck == "" {
		return
	}
	check, desc := r.failedCheck, r.describeCheck(r.failedCheck)
	if r.sourceUnfit || check == GateBan || check == GateEvictShare {
		desc.text = fmt.Sprintf("node %s scores %s%s, below the floor %v, but %s",
			r.from, formatScoreDown(r.score), r.p.limitingText(r.chain, r.from), r.floor, desc.text)
	}
	if (check == GateFloor || check == GateRelief) && r.p.goals != nil {
		if cause, overload := r.p.overloadText(r.chain); cause != "" {
			check, desc = cause, overload
		}
	}
	r.p.check(check, false, func() checkText { return desc })
}

// isWorthListing reports whether an explanation should list a passed check. Checks that rarely matter are left out.
func (r *ruling) isWorthListing(check string) bool {
	switch check {
	case GateRestoreGuard, GateFreeze, GatePool, GateScorer, GateUnreplicated, GateRoom, GateLasting, GateEvictShare:
		return false
	case GateCost:
		return r.cost.duration > 0
	case GateEvictAfter:
		return r.waitingSince != placement.Never
	case GateFloor, GateBudget:
		return r.kind != handingOver
	}
	return true
}

// describeCheck describes one check of the ruling. The restore guard and the freeze need no case, because an
// explanation stops at them before it reaches the rule.
func (r *ruling) describeCheck(check string) checkText {
	p, c := r.p, r.chain
	if r.kind == handingOver && (check == GateCooldown || check == GateBudget || check == GateGap) {
		return r.handOverText(check)
	}
	switch check {
	case GatePool:
		return checkText{text: p.pool.whyHeld(c)}
	case GateScorer:
		return pausedText(p.whyEvictionsPaused())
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
		return r.lowestScoreText()
	case GateFloor:
		return r.floorText()
	case GateEvictShare:
		return r.evictShareText()
	case GateRelief:
		return r.refillHoldText()
	case GateBudget:
		return r.budgetText()
	case GateLasting:
		return r.temporaryLoadText()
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

func (r *ruling) lowestScoreText() checkText {
	desc := checkText{
		text:  "no node with a copy can be rated",
		value: "no score", limit: "a holder with a score", remedy: "the scorer scores a node with a copy",
	}
	if r.from != "" {
		desc.text = fmt.Sprintf("the copy on node %s has the lowest score%s", r.from, r.p.limitingText(r.chain, r.from))
		desc.value = "node " + string(r.from)
	}
	return desc
}

func (r *ruling) floorText() checkText {
	desc := checkText{
		text:  fmt.Sprintf("the node scores %s, which is below %v", formatScoreDown(r.score), r.floor),
		value: fmt.Sprintf("%v (%s)", r.score, r.from), limit: fmt.Sprintf("below %v", r.floor),
	}
	if r.failedCheck != GateFloor {
		return desc
	}
	desc.text = fmt.Sprintf("all copies are on nodes that suit them: the lowest is node %s with a score of %s, "+
		"and balance moves copies only from nodes below %v (score_floor)", r.from, formatScore(r.score), r.floor)
	desc.remedy = fmt.Sprintf("a node with a copy scores below %v; the lowest is node %s with %s",
		r.floor, r.from, formatScore(r.score))
	if text, change, ok := r.p.laggingAverageText(r.chain); ok {
		desc.text, desc.remedy = text, change
	} else if text, change := r.poorSpreadText(); text != "" {
		desc.text, desc.remedy = text, change
	}
	return desc
}

// poorSpreadText names the zone or rack that has too many of the chain's copies, and says what would help. It
// returns "" if the copies are well spread.
func (r *ruling) poorSpreadText() (text, change string) {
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
	if r.failedCheck != GateBudget {
		return budgetText(placement.Verdict{})
	}
	return budgetText(r.p.checkTarget(r.chain, targetQuery{cause: placement.CauseBalance, from: r.from}, r.to))
}

func (r *ruling) banText() checkText {
	left := r.p.timeUntil(r.retryAt)
	return checkText{
		text:  fmt.Sprintf("the copy may not return to node %s for another %s (return_ban_cooldowns)", r.to, left),
		value: left + " left", limit: "0s", remedy: "the return ban ends",
	}
}

func (r *ruling) targetText() checkText {
	if r.failedCheck != GateTarget {
		text := fmt.Sprintf("node %s can take the copy", r.to)
		return checkText{text: text, value: "node " + string(r.to), limit: "1 eligible node"}
	}
	if _, possible := r.p.leastLoadedTarget(r.chain, r.targetQuery); !possible || r.p.goals != nil {
		return r.p.targetText(r.chain, r.targetQuery)
	}
	return checkText{
		text: fmt.Sprintf("node %s scores below the floor, but the scorer offers no other node that can take the copy",
			r.from),
		value: "none", limit: "a node with a score", remedy: "the scorer offers another node",
	}
}

func (r *ruling) gapText() checkText {
	better := r.shownTargetScore()
	desc := checkText{
		value: fmt.Sprintf("%v (%s at %v)", better-r.score, r.to, better), limit: fmt.Sprintf("above %v", r.gap),
		remedy: fmt.Sprintf("another node is better by more than %v", r.gap),
	}
	switch {
	case r.failedCheck != GateGap:
		desc.text = fmt.Sprintf("node %s would score %s, which is better by more than %v", r.to, formatScore(better), r.gap)
	case r.sourceUnfit && !r.p.goals.Spreads(r.chain.ID, r.from, r.to):
		desc.text = "on every other node it would share a zone or rack with another copy"
		desc.remedy = "a fit node in such a zone or rack can take it"
	case r.sourceUnfit:
		desc.text = fmt.Sprintf("no node with room is fitter by more than %v (hysteresis_gap)", r.gap)
	case slices.Contains(r.passedChecks, GateGap):
		desc.text = fmt.Sprintf("node %s is better, but not by enough to move a copy", r.to)
	default:
		desc.text = fmt.Sprintf("no other node is much better: node %s would score %s instead of %s%s, "+
			"and a move must gain more than %v (hysteresis_gap)",
			r.to, formatScore(better), formatScore(r.score), r.p.limitingText(r.chain, r.to), r.gap)
	}
	return desc
}

func (r *ruling) costText() checkText {
	gain, least, takes := r.targetScore-r.score, formatScore(r.gap+r.cost.scorePenalty),
		r.cost.duration.Round(time.Millisecond)
	desc := checkText{
		text:  fmt.Sprintf("the move gains %s, which is worth copying for %v", formatScore(gain), takes),
		value: gain.String(), limit: fmt.Sprintf("above %v + %v", r.gap, r.cost.scorePenalty),
		remedy: "a node would gain more than " + least,
	}
	if r.failedCheck == GateCost {
		desc.text = fmt.Sprintf("the move would gain %s, but it takes %v or more, and so must gain more than %s "+
			"(move_bandwidth)", formatScore(gain), takes, least)
	}
	return desc
}

func (r *ruling) evictAfterText() checkText {
	wait := briefDuration(r.p.view.Config.EvictAfter)
	return checkText{
		text: fmt.Sprintf("node %s scores below the floor, and loses the chain once that has lasted for %s (evict_after)",
			r.from, wait),
		value: "below the floor", limit: "for " + wait,
		remedy: fmt.Sprintf("node %s has been below the floor for all of evict_after", r.from),
	}
}
