package reconcile

import (
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// planning tracks the scheduler passes of a term.
type planning struct {
	cursor scheduler.Cursor

	passes   int                // passes over the inputs below; 0 = none yet in this term
	revision placement.Revision // of the state
	facts    placement.Facts
	installs uint64         // number of installed scorers
	at       placement.Time // time of the last pass

	wake  placement.Time // when the first waiting chain is due; Never = none waits
	more  bool           // the passes have not covered all chains yet
	pause placement.Time // no pass before this time, because the whole last plan was refused
}

// plan makes one scheduler pass if it may find something to do, and proposes its decisions.
func (l *Leader) plan(view *fsm.View, now placement.Time) *Proposal {
	p := &l.planning
	if now < p.pause {
		return nil
	}
	if p.passes == 0 || l.outdated(view, now) {
		p.passes = 0
		p.wake = placement.Never
		p.revision = view.Revision
		p.facts = l.cfg.Evidence.Facts()
		p.installs = l.cfg.Registry.Installs()
	} else if !p.more {
		return nil
	}
	p.at = max(now, view.Now)
	plan := l.cfg.Plan(scheduler.Input{
		View: &view.View, Facts: p.facts, Now: p.at, Config: view.Config,
		Scorer: l.cfg.Registry.Current(), Cursor: p.cursor, Work: scheduler.WorkUsual,
		Down:    l.serviceDown,
		Renewed: l.renewed(view, now),
		Lag:     l.lag(&l.primaries, view, now),
	}, view.Touched)
	p.passes++
	p.cursor = plan.Next
	p.wake = Earlier(p.wake, plan.Wake)
	p.more = plan.More && (len(plan.Decisions) > 0 || p.passes < plan.Passes)
	proposal := l.fenced(view, DecisionOps(plan.Decisions))
	if proposal != nil {
		proposal.Decisions = plan.Decisions
	}
	return proposal
}

// outdated reports whether another pass might decide differently: the state, the
// telemetry or the scorer has changed, a chain is due, or the scorer is not steady.
func (l *Leader) outdated(view *fsm.View, now placement.Time) bool {
	p := &l.planning
	switch {
	case view.Revision != p.revision, l.cfg.Evidence.Facts() != p.facts, l.cfg.Registry.Installs() != p.installs:
		return true
	case p.wake != placement.Never && now >= p.wake:
		return true
	}
	return !l.cfg.Registry.Steady() && now.Sub(p.at) >= view.Config.TickInterval
}

// settlePlan pauses the scheduler for a tick unless its next plan will differ: a decision was accepted, or its
// chain has changed meanwhile.
func (l *Leader) settlePlan(proposal *Proposal, results []fsm.Result) {
	view := l.cfg.View()
	for i := range results {
		d := &proposal.Decisions[i]
		if c := view.Chain(d.Chain); results[i].OK() || c == nil || c.Revision != d.ChainRevision {
			return
		}
	}
	p := &l.planning
	p.more = false
	p.pause = p.at.Add(proposal.View.Config.TickInterval)
	p.wake = p.pause // a plan that was not committed causes no change that would wake the scheduler
}

// DecisionOps returns the operations that propose the scheduler's decisions, one for each.
func DecisionOps(decisions []placement.Decision) []fsm.Op {
	ops := make([]fsm.Op, len(decisions))
	for i, d := range decisions {
		ops[i] = Op("scheduler", d.Reason.String(), fsm.NewDecide(d))
	}
	return ops
}
