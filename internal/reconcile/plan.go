package reconcile

import (
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// PlanFunc runs one pass. It is [scheduler.Planner.Plan] of a new planner, or a wrapper that times or checks it.
type PlanFunc = func(scheduler.Input, scheduler.Changes) scheduler.Plan

// Planning decides when the scheduler runs during a term, and turns its plans into proposals. Each [Leader] has
// one for its rounds. It is not safe for concurrent use.
//
// The work of one pass is limited, so a large cluster needs several passes to cover all chains. After that, the
// scheduler does not run again until its inputs change or a waiting chain is due. With a volatile scorer, it also
// runs every TickInterval.
type Planning struct {
	leader *Leader
	run    PlanFunc
	cursor scheduler.Cursor

	passes         int                // passes since the inputs last changed; 0 = none yet in this term
	revision       placement.Revision // revision of the state in the last pass
	telemetry      placement.Facts
	scorerInstalls uint64         // Registry.Installs at the last pass; changes with the scorer
	lastPassAt     placement.Time // time of the last pass

	wakeAt        placement.Time // when the first waiting chain is due; Never = none waits
	hasMoreChains bool           // the passes have not covered all chains yet
	pausedUntil   placement.Time // no pass before this time, because the whole last plan was refused
}

// NewPlanning returns a Planning for a goroutine that plans outside the rounds; see [Config].Apart. The Planning
// calls no method of the scorer, and so cannot know whether the scores are volatile. If they are, the plan
// function must ask for the next pass by setting [scheduler.Plan].Wake.
func (l *Leader) NewPlanning(plan PlanFunc) *Planning { return &Planning{leader: l, run: plan} }

// Next returns the decisions that are due, or nil. The caller proposes them, and calls [Planning.Settle].
func (p *Planning) Next() *Proposal {
	l := p.leader
	return p.plan(l.cfg.View(), l.now(), l.installedScorer())
}

// More reports whether the last passes have not covered all chains yet.
func (p *Planning) More() bool { return p.hasMoreChains }

// plan is the scheduler's stage of a round. It does nothing if the scorer runs on a separate goroutine.
func (l *Leader) plan(view *fsm.View, now placement.Time) *Proposal {
	s := l.installedScorer()
	if l.cfg.Apart != nil && l.cfg.Apart(s.scorer) {
		l.planning.hasMoreChains = false
		return nil
	}
	s.volatile = s.scorer != nil && s.scorer.Traits().Volatile
	return l.planning.plan(view, now, s)
}

// installedScorer is the scorer that a pass uses.
type installedScorer struct {
	scorerInstalls uint64
	scorer         scheduler.PlacementScorer
	volatile       bool
}

// installedScorer returns the current scorer. It reads the install count first: if the scorer is replaced between
// the two reads, the outdated count causes another pass.
func (l *Leader) installedScorer() installedScorer {
	return installedScorer{scorerInstalls: l.cfg.Registry.Installs(), scorer: l.cfg.Registry.Current()}
}

// plan makes one scheduler pass if it may find something to do, and proposes its decisions.
func (p *Planning) plan(view *fsm.View, now placement.Time, s installedScorer) *Proposal {
	l := p.leader
	if now < p.pausedUntil {
		return nil
	}
	if p.passes == 0 || p.isOutdated(view, now, s) {
		p.passes = 0
		p.wakeAt = placement.Never
		p.revision = view.Revision
		p.telemetry = l.cfg.Evidence.Facts()
		p.scorerInstalls = s.scorerInstalls
	} else if !p.hasMoreChains {
		return nil
	}
	p.lastPassAt = max(now, view.Now)
	plan := p.run(scheduler.Input{
		View: &view.View, Facts: p.telemetry, Now: p.lastPassAt, Config: view.Config,
		Scorer: s.scorer, Cursor: p.cursor, Work: scheduler.WorkUsual,
		Down:    l.isServiceDown,
		Renewed: l.freshLeaseCheck(view, now),
		Lag:     l.lag(&l.primaries, view, now),

		Unreplicated: l.Unreplicated(view),
	}, view.Touched)
	p.passes++
	p.cursor = plan.Next
	p.wakeAt = Earlier(p.wakeAt, plan.Wake)
	p.hasMoreChains = plan.More && (len(plan.Decisions) > 0 || p.passes < plan.Passes)
	proposal := l.fencedProposal(view, DecisionOps(plan.Decisions))
	if proposal != nil {
		proposal.View = view
		proposal.Decisions = plan.Decisions
	}
	return proposal
}

// isOutdated reports whether another pass might decide differently: the state, the telemetry or the scorer has
// changed, a chain is due, or a volatile scorer has not been asked for a TickInterval.
func (p *Planning) isOutdated(view *fsm.View, now placement.Time, s installedScorer) bool {
	switch {
	case view.Revision != p.revision, p.leader.cfg.Evidence.Facts() != p.telemetry, s.scorerInstalls != p.scorerInstalls:
		return true
	case p.wakeAt != placement.Never && now >= p.wakeAt:
		return true
	}
	return s.volatile && now.Sub(p.lastPassAt) >= view.Config.TickInterval
}

// Settle records the results of a proposed plan. If no decision was accepted and none of their chains has changed,
// the next pass would propose the same plan again. Settle then pauses the scheduler for a TickInterval, so that
// refused plans do not fill the log.
func (p *Planning) Settle(proposal *Proposal, results []fsm.Result) {
	view := p.leader.cfg.View()
	for i := range results {
		d := &proposal.Decisions[i]
		if c := view.Chain(d.Chain); results[i].OK() || c == nil || c.Revision != d.ChainRevision {
			return
		}
	}
	p.hasMoreChains = false
	p.pausedUntil = p.lastPassAt.Add(proposal.View.Config.TickInterval)
	p.wakeAt = p.pausedUntil // a plan that was not committed causes no change that would wake the scheduler
}

// DecisionOps returns the operations that propose the scheduler's decisions, one for each.
func DecisionOps(decisions []placement.Decision) []fsm.Op {
	ops := make([]fsm.Op, len(decisions))
	for i, d := range decisions {
		ops[i] = Op("scheduler", d.Reason.String(), fsm.NewDecide(d))
	}
	return ops
}
