package leader

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/internal/scoring/guard"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// This file runs the scheduler with a user's scorer, apart from the passes that detect failures and choose owners
// (docs/internals/rules.md#s37).

// hangAfter is how long the leader waits for one call of the scorer before it asks again.
const hangAfter = 10 * time.Second

// userScorer is what a term knows about a user's scorer.
type userScorer struct {
	log     guard.Log
	guard   guard.Guard // of the plans for copies
	holders scoring.Holders
}

// watchScorer prepares the term for users' scorers.
func (t *leadership) watchScorer() {
	s := &t.scorer
	s.guard.Log = &s.log
	s.guard.Registry = t.Registry
	s.log.Observe = func(f scoring.Fault, first bool) {
		if t.Metrics.ScorerFaults != nil {
			t.Metrics.ScorerFaults(f.Kind, f.Count)
		}
		switch {
		case first && f.Stack != "":
			t.Logger.Error("the scorer has panicked; evictions pause", "example", f.Example, "stack", f.Stack)
		case first:
			t.Logger.Warn("the scorer gives useless answers", "kind", f.Kind, "example", f.Example)
		}
	}
}

// watched returns in with the installed scorer, and a new watch if that is a user's.
func (t *leadership) watched(in scheduler.Input) scheduler.Input {
	install := t.Registry.Installs() // first, so that a scorer is never blamed for the calls of the one before
	in.Scorer = t.Registry.Current()
	if guard.Needed(in.Scorer) {
		in.Watch = &scoring.Watch{Install: install, Repeats: true, Paused: t.scorer.log.Report(install).Paused}
	}
	return in
}

// scorerReport returns what is wrong with the scorer.
func (t *leadership) scorerReport() scoring.Report {
	install := t.Registry.Installs()
	r := t.scorer.log.Report(install)
	if late := t.scorer.guard.Trouble(install); late != nil {
		r.Paused = late.Error()
	}
	return r
}

// ScorerReport returns what is wrong with the scorer. ok is false if this node does not lead.
func (l *Loop) ScorerReport() (r scoring.Report, ok bool) {
	if t := l.current.Load(); t != nil {
		return t.scorerReport(), true
	}
	return r, false
}

// planWithScores commits the plans of a user's scorer until ctx ends.
func (t *leadership) planWithScores(ctx context.Context) {
	planner := scheduler.NewPlanner()
	progress := &t.watchdog.scored
	progress.wait()
	patience := guard.Patience{Call: hangAfter, Alive: progress.step}
	active := func() bool { return guard.Needed(t.Registry.Current()) }
	t.keepPlanning(ctx, active, func(in scheduler.Input, changes scheduler.Changes) scheduler.Plan {
		plan := scheduler.Plan{Next: in.Cursor}
		again := true
		if in = t.watched(in); in.Watch != nil {
			in.Watch.Holders = map[placement.ChainID][]scoring.HolderScore{}
			progress.step()
			defer progress.wait()
			err := t.scorer.guard.Try(ctx, in, patience, func(in scheduler.Input) {
				plan = t.timedPlan(planner, in, changes)
				again = in.Scorer.Traits().Volatile
			})
			if err != nil {
				planner = scheduler.NewPlanner() // the call that hangs may still read the old one
			} else {
				t.scorer.holders.Remember(in.Watch, in.View)
			}
		}
		if again {
			plan.Wake = reconcile.Earlier(plan.Wake, in.Now.Add(in.Config.TickInterval))
		}
		return plan
	})
}

// planWithoutScores commits repairs, drains and the like while a user's scorer is late, until ctx ends.
func (t *leadership) planWithoutScores(ctx context.Context) {
	var planner *scheduler.Planner
	var trouble error
	active := func() bool {
		trouble = t.scorer.guard.Trouble(t.Registry.Installs())
		if trouble == nil {
			planner = nil // its index takes memory
		}
		return trouble != nil
	}
	t.keepPlanning(ctx, active, func(in scheduler.Input, changes scheduler.Changes) (plan scheduler.Plan) {
		if planner == nil {
			planner = scheduler.NewPlanner()
		}
		if in = t.watched(in); in.Watch != nil {
			t.scorer.guard.Without(ctx, in, trouble, func(in scheduler.Input) { plan = t.timedPlan(planner, in, changes) })
		}
		plan.Wake = reconcile.Earlier(plan.Wake, in.Now.Add(in.Config.TickInterval)) // Refuse may answer again
		return plan
	})
}

// keepPlanning commits the results of plan while active returns true, until ctx ends.
func (t *leadership) keepPlanning(ctx context.Context, active func() bool, plan reconcile.PlanFunc) {
	planning := t.leader.NewPlanning(plan)
	for ctx.Err() == nil {
		view := t.Consensus.View()
		if !active() {
			beat.Wait(ctx, view.Config.TickInterval)
			continue
		}
		began := time.Now()
		p := planning.Next()
		gap := passGap
		if p != nil {
			t.commitPlan(ctx, planning, p)
		} else if !planning.More() {
			gap = min(max(gap, idleShare*time.Since(began)), passGapMax)
		}
		wait.Sleep(ctx, gap)
		if !planning.More() {
			timer := time.NewTimer(view.Config.TickInterval - gap)
			select {
			case <-ctx.Done():
			case <-view.Next():
			case <-timer.C:
			}
			timer.Stop()
		}
	}
}

// commitPlan commits the decisions of a plan. After a failure, the next pass decides again.
func (t *leadership) commitPlan(ctx context.Context, planning *reconcile.Planning, p *reconcile.Proposal) {
	results, err := t.propose(ctx, "plan with a scorer", consensus.Fence{Term: p.Term, ConfigAt: p.ConfigAt}, p.Ops...)
	planning.Settle(p, results)
	if err == nil {
		t.reportDecisions(p.Decisions, results)
	}
}

// ownerScores implements [reconcile.Config].OwnerScores. It has the last answers of a user's scorer, so a vacant
// chain never waits for one.
func (t *leadership) ownerScores(in scheduler.Input) (_ *placement.View, current bool) {
	if !guard.Needed(in.Scorer) {
		return scheduler.WithOwnerScores(in), true
	}
	return t.scorer.holders.View(in.View, t.Registry.Installs()), t.scorerReport().Paused == ""
}
