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

// This file runs the scheduler with a user's scorer. Such a scorer may hang or panic, so it runs on goroutines of
// its own, where it cannot delay the rounds that detect failures and choose owners (docs/internals/rules.md#s37).

// scorerCallTimeout is how long the leader waits for one call of the scorer before it asks again.
const scorerCallTimeout = 10 * time.Second

// userScorer holds the faults and the cached scores of a user's scorer during one term.
type userScorer struct {
	faultLog     guard.Log
	guard        guard.Guard // supervises the scorer in the passes that place copies
	holderScores scoring.Holders
}

// initScorerGuard sets up the guard for a user's scorer, and sends the scorer's faults to the logger and the
// metrics.
func (t *leadership) initScorerGuard() {
	s := &t.scorer
	s.guard.Log = &s.faultLog
	s.guard.Registry = t.Registry
	s.faultLog.Observe = func(f scoring.Fault, first bool) {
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

// withCurrentScorer returns the input with the installed scorer. For a user's scorer, it adds a new
// [scoring.Watch], which records the scorer's faults.
func (t *leadership) withCurrentScorer(in scheduler.Input) scheduler.Input {
	install := t.Registry.Installs() // read first, so that a new scorer is never blamed for its predecessor's calls
	in.Scorer = t.Registry.Current()
	if guard.Needed(in.Scorer) {
		in.Watch = &scoring.Watch{Install: install, Repeats: true, Paused: t.scorer.faultLog.Report(install).Paused}
	}
	return in
}

// scorerReport returns what is wrong with the scorer.
func (t *leadership) scorerReport() scoring.Report {
	install := t.Registry.Installs()
	r := t.scorer.faultLog.Report(install)
	if late := t.scorer.guard.Trouble(install); late != nil {
		r.Paused = late.Error()
	}
	return r
}

// ScorerReport returns what is wrong with the scorer. ok is false if this node does not lead.
func (l *Loop) ScorerReport() (r scoring.Report, ok bool) {
	if t := l.currentTerm.Load(); t != nil {
		return t.scorerReport(), true
	}
	return r, false
}

// planWithUserScorer commits the plans of a user's scorer until ctx ends.
func (t *leadership) planWithUserScorer(ctx context.Context) {
	planner := scheduler.NewPlanner()
	progress := &t.watchdog.scorerLoop
	progress.markWaiting()
	patience := guard.Patience{Call: scorerCallTimeout, Alive: progress.markProgress}
	active := func() bool { return guard.Needed(t.Registry.Current()) }
	t.runPlanningLoop(ctx, active, func(in scheduler.Input, changes scheduler.Changes) scheduler.Plan {
		plan := scheduler.Plan{Next: in.Cursor}
		again := true
		in = t.withCurrentScorer(in)
		if in.Watch != nil {
			in.Watch.Holders = map[placement.ChainID][]scoring.HolderScore{}
			progress.markProgress()
			defer progress.markWaiting()
			err := t.scorer.guard.Try(ctx, in, patience, func(in scheduler.Input) {
				plan = t.timedPlan(planner, in, changes)
				again = in.Scorer.Traits().Volatile
			})
			if err != nil {
				planner = scheduler.NewPlanner() // a hung scorer call may still be using the old planner
			} else {
				t.scorer.holderScores.Remember(in.Watch, in.View)
			}
		}
		if again {
			plan.Wake = reconcile.Earlier(plan.Wake, in.Now.Add(in.Config.TickInterval))
		}
		return plan
	})
}

// planWithFallbackScorer takes over while a user's scorer does not answer in time. It plans with the built-in
// scorer, so that repairs and drains continue. It runs until ctx ends.
func (t *leadership) planWithFallbackScorer(ctx context.Context) {
	var planner *scheduler.Planner
	var trouble error
	active := func() bool {
		trouble = t.scorer.guard.Trouble(t.Registry.Installs())
		if trouble == nil {
			planner = nil // free the memory of the planner's index
		}
		return trouble != nil
	}
	t.runPlanningLoop(ctx, active, func(in scheduler.Input, changes scheduler.Changes) (plan scheduler.Plan) {
		if planner == nil {
			planner = scheduler.NewPlanner()
		}
		in = t.withCurrentScorer(in)
		if in.Watch != nil {
			t.scorer.guard.Without(ctx, in, trouble, func(in scheduler.Input) { plan = t.timedPlan(planner, in, changes) })
		}
		plan.Wake = reconcile.Earlier(plan.Wake, in.Now.Add(in.Config.TickInterval)) // a hung scorer may recover
		return plan
	})
}

// runPlanningLoop calls the plan function and commits its decisions until ctx ends. It idles while active()
// returns false.
func (t *leadership) runPlanningLoop(ctx context.Context, active func() bool, plan reconcile.PlanFunc) {
	planning := t.reconciler.NewPlanning(plan)
	for ctx.Err() == nil {
		view := t.Consensus.View()
		if !active() {
			beat.Wait(ctx, view.Config.TickInterval)
			continue
		}
		began := time.Now()
		p := planning.Next()
		gap := roundPauseMin
		if p != nil {
			t.commitPlan(ctx, planning, p)
		} else if !planning.More() {
			gap = min(max(gap, idlePauseFactor*time.Since(began)), roundPauseMax)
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

// ownerScores implements [reconcile.Config].OwnerScores. For a user's scorer it returns cached scores, so that a
// vacant chain never waits for the scorer.
func (t *leadership) ownerScores(in scheduler.Input) (_ *placement.View, current bool) {
	if !guard.Needed(in.Scorer) {
		return scheduler.WithOwnerScores(in), true
	}
	return t.scorer.holderScores.View(in.View, t.Registry.Installs()), t.scorerReport().Paused == ""
}
