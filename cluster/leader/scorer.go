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

// userScorer is what a term knows about a user's scorer.
type userScorer struct {
	log     guard.Log
	guard   guard.Guard // supervises the scorer in the passes that place copies
	holders scoring.Holders
}

// watchScorer sets up the guard for a user's scorer, and sends the scorer's faults to the logger and the metrics.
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

// withWatchedScorer returns the input with the installed scorer. For a user's scorer, it adds a new
// [scoring.Watch], which records the scorer's faults.
func (t *leadership) withWatchedScorer(in scheduler.Input) scheduler.Input {
	install := t.Registry.Installs() // read first, so that a new scorer is never blamed for its predecessor's calls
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
	patience := guard.Patience{Call: scorerCallTimeout, Alive: progress.step}
	active := func() bool { return guard.Needed(t.Registry.Current()) }
	t.keepPlanning(ctx, active, func(in scheduler.Input, changes scheduler.Changes) scheduler.Plan {
		plan := scheduler.Plan{Next: in.Cursor}
		again := true
		if in = t.withWatchedScorer(in); in.Watch != nil {
			in.Watch.Holders = map[placement.ChainID][]scoring.HolderScore{}
			progress.step()
			defer progress.wait()
			err := t.scorer.guard.Try(ctx, in, patience, func(in scheduler.Input) {
				plan = t.timedPlan(planner, in, changes)
				again = in.Scorer.Traits().Volatile
			})
			if err != nil {
				planner = scheduler.NewPlanner() // a hung scorer call may still be using the old planner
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

// planWithoutScores takes over while a user's scorer does not answer in time. It plans with the built-in scorer,
// so that repairs and drains continue. It runs until ctx ends.
func (t *leadership) planWithoutScores(ctx context.Context) {
	var planner *scheduler.Planner
	var trouble error
	active := func() bool {
		trouble = t.scorer.guard.Trouble(t.Registry.Installs())
		if trouble == nil {
			planner = nil // free the memory of the planner's index
		}
		return trouble != nil
	}
	t.keepPlanning(ctx, active, func(in scheduler.Input, changes scheduler.Changes) (plan scheduler.Plan) {
		if planner == nil {
			planner = scheduler.NewPlanner()
		}
		if in = t.withWatchedScorer(in); in.Watch != nil {
			t.scorer.guard.Without(ctx, in, trouble, func(in scheduler.Input) { plan = t.timedPlan(planner, in, changes) })
		}
		plan.Wake = reconcile.Earlier(plan.Wake, in.Now.Add(in.Config.TickInterval)) // retry: a hung Refuse may recover
		return plan
	})
}

// keepPlanning calls the plan function and commits its decisions until ctx ends. It idles while active returns false.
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
		gap := roundGap
		if p != nil {
			t.commitPlan(ctx, planning, p)
		} else if !planning.More() {
			gap = min(max(gap, idleGapFactor*time.Since(began)), roundGapMax)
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
	return t.scorer.holders.View(in.View, t.Registry.Installs()), t.scorerReport().Paused == ""
}
