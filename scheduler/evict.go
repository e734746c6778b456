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
		d.Source = p.source(c, r.from)
		d.Mode = p.modeFor(c, d.Cause, r.from)
		d.Relief = d.ScoredBy == "" && p.relievesOverload(r.from, component.Name)
	}
	p.decide(c, d)
	if r.kind&byScore != 0 {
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
		return r.failed == ""
	}
	p.wakeAt(r.retryAt)
	if r.waitingSince != placement.Never && len(p.lowSince) < waitingMax {
		p.lowSince[waitingKey(r.kind, r.chain.ID, r.from)] = r.waitingSince
	}
	switch r.failed {
	case GateEvictAfter, GateEvictShare:
		p.deferredMove = true
	case GateRoom:
		p.countAsMoved(r.chain, r.from, r.to) // so that no worse move takes the place of this one
	}
	return r.failed == ""
}

// limitingComponent returns the score component that makes the copy leave, or the zero Axis if there is none.
func (r *ruling) limitingComponent() Axis {
	if r.kind&byScore == 0 {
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
			r.from, r.to, r.partner)
	case toLargerNode:
		return because(placement.ReasonOutsized, "the copy alone overloads node %s; node %s is larger", r.from, r.to)
	case makingRoom:
		return because(placement.ReasonMakeRoom, "chain %s needs the room on node %s", r.partner, r.from)
	case handingOver:
		return because(placement.ReasonBelowFloor,
			"the owner on node %s scores %s%s, below the floor %v; node %s scores %s%s",
			r.from, roundedDown(r.score), r.pushedBy(), r.floor, r.to, rounded(r.targetScore), r.scorerName())
	default:
		words := component.Name
		if component.fromUser() && component.Input != "" {
			words = component.Input
		}
		return because(placement.ReasonBelowFloor, "node %s scores %s%s, below the floor %v; node %s would score %s%s%s",
			r.from, roundedDown(r.score), inParentheses(words), r.floor, r.to, rounded(r.shownTargetScore()),
			r.scorerName(), r.cost.text())
	}
}

// shownTargetScore returns the target's score as it is shown next to the victim's. If the victim's score is its
// fitness, the target's relative score would not be comparable, so the target's fitness is taken into account.
func (r *ruling) shownTargetScore() placement.Score {
	if r.p.goals == nil || r.p.absoluteScore(r.chain, r.from) != r.score {
		return r.targetScore
	}
	if r.shareLimited {
		return r.p.absoluteScore(r.chain, r.to)
	}
	return min(r.targetScore, r.p.shownScore(r.chain, r.to))
}

// scorerName returns the words that name a user's scorer in the reason of a decision, or "" for the built-in one.
func (r *ruling) scorerName() string {
	name := nameOf(r.p.Scorer, r.p.Scorer.Traits().Name)
	if name == builtInName {
		return ""
	}
	return fmt.Sprintf(" (scorer %.100s)", name)
}
