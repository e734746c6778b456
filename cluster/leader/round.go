package leader

import (
	"context"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/internal/scoring/guard"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// newReconciler returns the [reconcile.Leader] that decides about nodes and their chains in a new term.
func (t *leadership) newReconciler() *reconcile.Leader {
	planner := scheduler.NewPlanner()
	return reconcile.New(reconcile.Config{
		Node:     t.Node,
		Term:     t.term.Number,
		View:     t.Consensus.View,
		Clock:    t.clock.readWithLastPause,
		Evidence: nodeEvidence{t},
		Registry: t.Registry,
		Plan: func(in scheduler.Input, changes scheduler.Changes) scheduler.Plan {
			return t.timedPlan(planner, in, changes)
		},
		Apart:       guard.Needed,
		OwnerScores: t.ownerScores,
	})
}

// timedPlan runs one pass of the scheduler, and records its duration in the metrics.
func (t *leadership) timedPlan(p *scheduler.Planner, in scheduler.Input, changes scheduler.Changes) scheduler.Plan {
	began := time.Now()
	plan := p.Plan(in, changes)
	t.Metrics.PassSeconds.Observe(time.Since(began).Seconds())
	return plan
}

// run is the leader's main loop: it runs a round and waits for a change, until ctx ends. After a round that had
// nothing to do, it pauses longer, so that a busy log does not keep a processor occupied with useless rounds.
func (t *leadership) run(ctx context.Context) {
	defer t.watchdog.mainLoop.markWaiting()
	for first := true; ctx.Err() == nil; first = false {
		view := t.Consensus.View()
		began := time.Now()
		busy := t.runRound(ctx)
		ended := time.Now()
		if first && ctx.Err() == nil {
			t.Metrics.FirstDecisionSeconds.Set(ended.Sub(t.term.Elected).Seconds())
		}
		urgent := t.awaitWork(ctx, view)
		vacated := t.Consensus.View().OwnedOn("").Len() > view.OwnedOn("").Len()
		gap := roundPauseMin
		if !busy && !urgent && !vacated {
			gap = min(max(gap, idlePauseFactor*ended.Sub(began)), roundPauseMax)
		}
		wait.Sleep(ctx, gap-time.Since(ended))
	}
}

// runRound proposes the entries of one round, one at a time. It reports whether any entry had operations.
func (t *leadership) runRound(ctx context.Context) (busy bool) {
	for ctx.Err() == nil {
		t.watchdog.mainLoop.markProgress()
		t.ownerMetrics.observe(t.Consensus.View(), t.Metrics)
		p := t.reconciler.Next()
		if p == nil {
			break
		}
		busy = busy || len(p.Ops) > 0
		t.commit(ctx, p)
	}
	return busy
}

// awaitWork waits until there may be something to reconcile: a newer state than view, a probe result, a change in
// gossip or in a replica's status, or a timeout. It reports whether work is already waiting for the next round.
func (t *leadership) awaitWork(ctx context.Context, view *fsm.View) (urgent bool) {
	timeout := min(t.reconciler.Wake().Sub(t.clock.read()), clockStepMax/4)
	if timeout <= 0 {
		return true
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-view.Next():
	case <-t.observationsChanged:
		t.reconciler.Notify()
	case <-t.Gossip.Changed():
		t.reconciler.Notify()
	case <-t.replicaStatusChanged:
		return view.OwnedOn("").Len() > 0 // a vacant chain may get a primary
	case <-timer.C:
	}
	return false
}

// commit proposes one entry of a round, and records the outcome. It does not retry: after a failure, the next
// round decides again.
func (t *leadership) commit(ctx context.Context, p *reconcile.Proposal) {
	t.logNodeChanges(p)
	t.watchdog.mainLoop.markWaiting()
	results, err := t.propose(ctx, "pass for nodes", consensus.Fence{Term: p.Term, ConfigAt: p.ConfigAt}, p.Ops...)
	t.watchdog.mainLoop.markProgress()
	pause := t.reconciler.Settle(p, results, err)
	switch {
	case err == nil && pause:
		t.Logger.Info("a change of primaries or members was refused",
			"code", results[0].Code, "detail", results[0].Detail)
	case err == nil:
		t.Metrics.LeasesExpired.Add(float64(len(p.Expiries)))
		t.reportDecisions(p.Decisions, results)
	}
	if pause {
		wait.Sleep(ctx, proposeRetryDelay)
	}
}

// logNodeChanges logs the changes of node states in a proposal, with their evidence, and the leases that it
// expires.
func (t *leadership) logNodeChanges(p *reconcile.Proposal) {
	gossiping := sync.OnceValue(nodeEvidence{t}.Gossiping)
	for i := range p.Ops {
		if o, ok := p.Ops[i].Body.(*fsm.Observe); ok {
			n := p.View.Node(o.Node)
			seen := t.reconciler.Probes.Of(n)
			t.Logger.Info("observation", "member", n.ID, "was", n.State, "is", o.State,
				"failures", seen.Failures, "gossips", gossiping()[n.Instance], "error", seen.Why)
		}
	}
	for _, e := range p.Expiries {
		t.Logger.Info("lease expired", "member", e.Lease.Node, "incarnation", e.Incarnation, "chains", e.Lease.Chains)
	}
}

// reportDecisions logs and counts each decision of the scheduler, and whether the state machine accepted it.
func (t *leadership) reportDecisions(decisions []placement.Decision, results []fsm.Result) {
	for i, d := range decisions {
		verdict := string(results[i].Code)
		if results[i].OK() {
			verdict = "accepted"
		}
		t.Metrics.Decision(string(d.Cause), verdict)
		t.Logger.Info("decision", "chain", d.Chain, "kind", d.Kind, "cause", d.Cause, "from", d.From, "to", d.To,
			"reason", d.Reason.String(), "verdict", verdict, "detail", results[i].Detail)
	}
}
