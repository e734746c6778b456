package scheduler

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/placement"
)

// evict acts on the ruling, and reports whether it has opened the move. No other function opens a move of balance.
func (r *ruling) evict() bool {
	if !r.heed() {
		return false
	}
	p, c := r.p, r.chain
	d := placement.Decision{From: r.from, To: r.to, ScoreFrom: r.score, ScoreTo: r.better}
	d.ScoredBy = r.scoredBy()
	axis := r.limiting()
	d.Reason = r.reason(axis)
	if r.kind == handingOver {
		d.Kind, d.Cause = placement.KindHandOver, placement.CauseOwner
		p.yielding[r.from]++
		p.incoming[r.to]++
	} else {
		d.Kind, d.Cause = placement.KindOpenMove, placement.CauseBalance
		d.Source = p.source(c, r.from)
		d.Mode = p.modeFor(c, d.Cause, r.from)
		d.Relief = d.ScoredBy == "" && p.isRelief(r.from, axis.Name)
	}
	p.decide(c, d)
	if r.kind&byScore != 0 {
		p.moveShare(c, r.from, r.to)
	}
	return true
}

// heed reports whether the move may be made now. If not, the pass prepares for the time when it may.
func (r *ruling) heed() bool {
	p := r.p
	if p.trace != nil {
		r.explain()
		return r.failed == ""
	}
	p.wake(r.until)
	if r.since != placement.Never && len(p.lowSince) < waitingMax {
		p.lowSince[waitingKey(r.kind, r.chain.ID, r.from)] = r.since
	}
	switch r.failed {
	case GateEvictAfter, GateEvictShare:
		p.cooled = true
	case GateRoom:
		p.anticipate(r.chain, r.from, r.to) // so that no worse move takes the place of this one
	}
	return r.failed == ""
}

// limiting returns the axis because of which the copy leaves. It has no name if there is none.
func (r *ruling) limiting() Axis {
	if r.kind&byScore == 0 {
		return Axis{}
	}
	return axisNamed(r.p.scores.Axes(r.chain.ID, r.from))
}

// reason returns why the move is made. axis is [ruling.limiting].
func (r *ruling) reason(axis Axis) placement.Reason {
	because := func(name placement.ReasonName, format string, args ...any) placement.Reason {
		return placement.Reason{Name: name, Detail: fmt.Sprintf(format, args...)}
	}
	switch r.kind {
	case swapping:
		return because(placement.ReasonSwap, "no single move levels nodes %s and %s; chain %s moves the other way",
			r.from, r.to, r.partner)
	case upsizing:
		return because(placement.ReasonOutsized, "the copy alone overloads node %s; node %s is larger", r.from, r.to)
	case makingRoom:
		return because(placement.ReasonMakeRoom, "chain %s needs the room on node %s", r.partner, r.from)
	case handingOver:
		return because(placement.ReasonBelowFloor,
			"the owner on node %s scores %s%s, below the floor %v; node %s scores %s%s",
			r.from, roundedDown(r.score), r.pushedBy(), r.floor, r.to, rounded(r.better), r.scorerName())
	default:
		words := axis.Name
		if axis.fromUser() && axis.Input != "" {
			words = axis.Input
		}
		return because(placement.ReasonBelowFloor, "node %s scores %s%s, below the floor %v; node %s would score %s%s%s",
			r.from, roundedDown(r.score), inParentheses(words), r.floor, r.to, rounded(r.shownBetter()),
			r.scorerName(), r.cost.text())
	}
}

// shownBetter returns the figure of the target that belongs beside the score of the copy. If that score is a
// fitness, then fitness has decided, and a relative score would not be comparable.
func (r *ruling) shownBetter() placement.Score {
	if r.p.ranker == nil || r.p.merit(r.chain, r.from) != r.score {
		return r.better
	}
	if r.paced {
		return r.p.merit(r.chain, r.to)
	}
	return min(r.better, r.p.shownScore(r.chain, r.to))
}

// scorerName returns the words that name a user's scorer in the reason of a decision, or "" for the built-in one.
func (r *ruling) scorerName() string {
	name := nameOf(r.p.Scorer, r.p.Scorer.Traits().Name)
	if name == builtIn {
		return ""
	}
	return fmt.Sprintf(" (scorer %.100s)", name)
}
