package reconcile

import (
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// PlanFunc is the method of a new [scheduler.Planner], which the caller may time or check.
type PlanFunc = func(scheduler.Input, scheduler.Changes) scheduler.Plan

// Planning runs the scheduler during a term. The passes of a [Leader] have one. It must be used by one goroutine.
type Planning struct {
	leader *Leader
	run    PlanFunc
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

// NewPlanning returns a planning for another goroutine than that of the passes; see [Config].Apart. It calls no
// method of the scorer. So if the scorer is volatile, plan must set [scheduler.Plan].Wake.
func (l *Leader) NewPlanning(plan PlanFunc) *Planning { return &Planning{leader: l, run: plan} }

// Next returns the decisions that are due, or nil. The caller proposes them, and calls [Planning.Settle].
func (p *Planning) Next() *Proposal {
	l := p.leader
	return p.plan(l.cfg.View(), l.now(), l.installed())
}

// More reports whether the last passes have not covered all chains yet.
func (p *Planning) More() bool { return p.more }

// plan is the scheduler's stage of a pass.
func (l *Leader) plan(view *fsm.View, now placement.Time) *Proposal {
	s := l.installed()
	if l.cfg.Apart != nil && l.cfg.Apart(s.scorer) {
		l.planning.more = false
		return nil
	}
	s.volatile = s.scorer != nil && s.scorer.Traits().Volatile
	return l.planning.plan(view, now, s)
}

// installed is the scorer of a pass.
type installed struct {
	installs uint64
	scorer   scheduler.PlacementScorer
	volatile bool
}

// installed reads the number of installs first, so that no new scorer is missed.
func (l *Leader) installed() installed {
	return installed{installs: l.cfg.Registry.Installs(), scorer: l.cfg.Registry.Current()}
}

// plan makes one scheduler pass if it may find something to do, and proposes its decisions.
func (p *Planning) plan(view *fsm.View, now placement.Time, s installed) *Proposal {
	l := p.leader
	if now < p.pause {
		return nil
	}
	if p.passes == 0 || p.outdated(view, now, s) {
		p.passes = 0
		p.wake = placement.Never
		p.revision = view.Revision
		p.facts = l.cfg.Evidence.Facts()
		p.installs = s.installs
	} else if !p.more {
		return nil
	}
	p.at = max(now, view.Now)
	plan := p.run(scheduler.Input{
		View: &view.View, Facts: p.facts, Now: p.at, Config: view.Config,
		Scorer: s.scorer, Cursor: p.cursor, Work: scheduler.WorkUsual,
		Down:    l.serviceDown,
		Renewed: l.renewed(view, now),
		Lag:     l.lag(&l.primaries, view, now),

		Unreplicated: l.Unreplicated(view),
	}, view.Touched)
	p.passes++
	p.cursor = plan.Next
	p.wake = Earlier(p.wake, plan.Wake)
	p.more = plan.More && (len(plan.Decisions) > 0 || p.passes < plan.Passes)
	proposal := l.fenced(view, DecisionOps(plan.Decisions))
	if proposal != nil {
		proposal.View = view
		proposal.Decisions = plan.Decisions
	}
	return proposal
}

// outdated reports whether another pass might decide differently: the state, the
// telemetry or the scorer has changed, a chain is due, or the scorer is not steady.
func (p *Planning) outdated(view *fsm.View, now placement.Time, s installed) bool {
	switch {
	case view.Revision != p.revision, p.leader.cfg.Evidence.Facts() != p.facts, s.installs != p.installs:
		return true
	case p.wake != placement.Never && now >= p.wake:
		return true
	}
	return s.volatile && now.Sub(p.at) >= view.Config.TickInterval
}

// Settle pauses the scheduler for a tick unless its next plan will differ: a decision was accepted, or its
// chain has changed meanwhile.
func (p *Planning) Settle(proposal *Proposal, results []fsm.Result) {
	view := p.leader.cfg.View()
	for i := range results {
		d := &proposal.Decisions[i]
		if c := view.Chain(d.Chain); results[i].OK() || c == nil || c.Revision != d.ChainRevision {
			return
		}
	}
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
