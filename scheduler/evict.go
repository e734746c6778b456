package scheduler

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/placement"
)

// evict adds the move or hand-over to the plan if the ruling allows it, and reports whether it did. Every move with
// the cause balance is opened here.
func (r *ruling) evict() bool {
	if !r.allowOrDefer() {
		return false
	}
	p, c := r.p, r.chain
	d := placement.Decision{From: r.from, To: r.to, ScoreFrom: r.score, ScoreTo: r.targetScore}
	d.ScoredBy = r.scoredBy()
	component := r.limitingComponent()
	d.Reason = r.reason(component)
	if r.kind == handingOver {
		d.Kind, d.Cause = placement.KindHandOver, placement.CauseOwner
		p.handOversOut[r.from]++
		p.handOversIn[r.to]++
	} else {
		d.Kind, d.Cause = placement.KindOpenMove, placement.CauseBalance
		d.Source = p.pullSource(c, r.from)
		d.Mode = p.swapModeFor(c, d.Cause, r.from)
		d.Relief = d.ScoredBy == "" && p.relievesOverload(r.from, component.Name)
	}
	p.addDecision(c, d)
	if r.kind&scoreMoves != 0 {
		p.updateShareDeltas(c, r.from, r.to)
	}
	return true
}

// allowOrDefer reports whether the move may be made now. If not, it prepares the retry: it requests a later pass,
// remembers when the wait for evict_after began, and reserves the room that the move waits for. In an explanation,
// it only records the checks.
func (r *ruling) allowOrDefer() bool {
	p := r.p
	if p.trace != nil {
		r.explain()
		return r.failedCheck == ""
	}
	p.wakeAt(r.retryAt)
	if r.waitingSince != placement.Never && len(p.waitingSince) < waitingCopiesMax {
		p.waitingSince[waitingKey(r.kind, r.chain.ID, r.from)] = r.waitingSince
	}
	switch r.failedCheck {
	case GateEvictAfter, GateEvictShare:
		p.hasDeferredMove = true
	case GateRoom:
		p.countAsMoved(r.chain, r.from, r.to) // reserve the room, so that no less useful move takes it
	}
	return r.failedCheck == ""
}

// limitingComponent returns the score component that makes the copy leave, or the zero Axis if there is none.
func (r *ruling) limitingComponent() Axis {
	if r.kind&scoreMoves == 0 {
		return Axis{}
	}
	return componentNamed(r.p.scores.Axes(r.chain.ID, r.from))
}

// reason returns the reason to record with the decision. Its argument is the result of [ruling.limitingComponent].
func (r *ruling) reason(component Axis) placement.Reason {
	because := func(name placement.ReasonName, format string, args ...any) placement.Reason {
		return placement.Reason{Name: name, Detail: fmt.Sprintf(format, args...)}
	}
	switch r.kind {
	case swapping:
		return because(placement.ReasonSwap, "no single move levels nodes %s and %s; chain %s moves the other way",
			r.from, r.to, r.partnerChain)
	case toLargerNode:
		return because(placement.ReasonOutsized, "the copy alone overloads node %s; node %s is larger", r.from, r.to)
	case makingRoom:
		return because(placement.ReasonMakeRoom, "chain %s needs the room on node %s", r.partnerChain, r.from)
	case handingOver:
		return because(placement.ReasonBelowFloor,
			"the owner on node %s scores %s%s, below the floor %v; node %s scores %s%s",
			r.from, formatScoreDown(r.score), r.scoreSourceText(), r.floor, r.to, formatScore(r.targetScore), r.scorerNameText())
	default:
		words := component.Name
		if component.isFromUser() && component.Input != "" {
			words = component.Input
		}
		return because(placement.ReasonBelowFloor, "node %s scores %s%s, below the floor %v; node %s would score %s%s%s",
			r.from, formatScoreDown(r.score), inParentheses(words), r.floor, r.to, formatScore(r.shownTargetScore()),
			r.scorerNameText(), r.cost.text())
	}
}

// shownTargetScore returns the target's score for display next to the victim's score. The two must be comparable,
// so if the victim's score is a fitness, the result also reflects the target's fitness.
func (r *ruling) shownTargetScore() placement.Score {
	if r.p.goals == nil || r.p.absoluteScore(r.chain, r.from) != r.score {
		return r.targetScore
	}
	if r.limitedByShare {
		return r.p.absoluteScore(r.chain, r.to)
	}
	return min(r.targetScore, r.p.shownScore(r.chain, r.to))
}

// scorerNameText returns the words that name a user's scorer in the reason of a decision, or "" for the built-in one.
func (r *ruling) scorerNameText() string {
	name := nameOf(r.p.Scorer, r.p.Scorer.Traits().Name)
	if name == builtInName {
		return ""
	}
	return fmt.Sprintf(" (scorer %.100s)", name)
}
