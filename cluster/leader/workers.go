package leader

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/metrics"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/pools/leases"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// newPoolManager returns the leader's pool manager for a new term.
func (t *leadership) newPoolManager() leases.Steward {
	return leases.New(leases.Config{
		Actor:  fsm.NodeActor(t.Node),
		View:   t.Consensus.View,
		Clock:  t.clock.readWithLastPause,
		Scorer: t.Registry.Current,
		Yielding: func(cause placement.YieldCause) {
			if t.Metrics.WorkerHandOver != nil {
				t.Metrics.WorkerHandOver(string(cause))
			}
		},
	})
}

// Sync answers a batch of workers' requests that a server has forwarded. It records their arrival, commits what
// they change, and confirms leadership once for the whole batch (docs/internals/rules.md#w1). After an error, the
// server sends the batch again.
func (l *Loop) Sync(ctx context.Context, batch sessions.Batch) (sessions.Answer, error) {
	t := l.currentTerm.Load()
	if t == nil {
		return sessions.Answer{}, errors.New("this node does not lead")
	}
	round := t.poolManager.Record(batch)
	// Propose without a fence, so that concurrent batches can share a log entry.
	results, err := t.commitRound(ctx, "requests of workers", consensus.Fence{}, round)
	t.poolManager.Settle(round, results)
	if err != nil {
		return sessions.Answer{}, err
	}
	// A committed entry already confirms leadership: a majority wrote it in this term, after the requests arrived.
	view := t.Consensus.View()
	if len(results) == 0 {
		if view, err = t.term.ConfirmOnDisk(ctx); err != nil {
			return sessions.Answer{}, err
		}
	}
	answer, wake := t.poolManager.Answer(round, view)
	if wake {
		t.wakePools()
	}
	renewed := 0
	for _, verdict := range answer.Syncs {
		if verdict.Code == "" && verdict.Session == 0 && !verdict.Unrenewed {
			renewed++
		}
	}
	addToCounter(t.Metrics.SessionsRenewed, renewed)
	return answer, nil
}

// wakePools wakes the loop in runPools.
func (t *leadership) wakePools() {
	select {
	case t.workersChanged <- struct{}{}:
	default:
	}
}

// commitRound proposes the entries of a round in order. It stops at the first error, and returns the results so far.
func (t *leadership) commitRound(
	ctx context.Context, what string, f consensus.Fence, round *leases.Round,
) ([]fsm.Result, error) {
	var results []fsm.Result
	for _, ops := range round.Entries() {
		part, err := t.propose(ctx, what, f, ops...)
		if err != nil {
			return results, err
		}
		results = append(results, part...)
	}
	return results, nil
}

// runPools is the leader's loop for pools. It runs until ctx ends, on its own goroutine, so that pools and the
// scheduler's passes do not delay each other.
func (t *leadership) runPools(ctx context.Context) {
	scored := scoredPools{cancelByPool: map[placement.PoolID]context.CancelFunc{}}
	defer t.watchdog.poolLoop.markWaiting()
	for ctx.Err() == nil {
		t.watchdog.poolLoop.markProgress()
		view := t.Consensus.View()
		scored.update(ctx, t, view)
		round, more := t.poolManager.Pass()
		t.watchdog.poolLoop.markWaiting()
		results, err := t.commitRound(ctx, "pass for pools", consensus.Fence{Term: t.term.Number}, round)
		t.watchdog.poolLoop.markProgress()
		progress := t.poolManager.Settle(round, results)
		t.reportPoolResults(round.Ops, results)
		switch {
		case err == nil && (progress || more):
		case len(round.Ops) > 0:
			wait.Sleep(ctx, proposeRetryDelay)
		default:
			t.watchdog.poolLoop.markWaiting()
			t.awaitPoolWork(ctx, view)
		}
	}
	// Count the wait below as a stall, so that a hung scorer cannot block the term's end.
	t.watchdog.poolLoop.markProgress()
	scored.goroutines.Wait()
}

// awaitPoolWork waits until the pool manager may have work. If there are no pools, it sets no timer.
func (t *leadership) awaitPoolWork(ctx context.Context, view *fsm.View) {
	var due <-chan time.Time
	if !leases.Idle(view) {
		wait.Sleep(ctx, roundPauseMin)
		timer := time.NewTimer(leases.PassEvery - roundPauseMin)
		defer timer.Stop()
		due = timer.C
	}
	select {
	case <-ctx.Done():
	case <-view.Next():
	case <-t.workersChanged:
	case <-due:
	}
}

// reportPoolResults logs and counts what a round for pools has committed. It logs totals; the history has the
// individual chains and sessions.
func (t *leadership) reportPoolResults(ops []fsm.Op, results []fsm.Result) {
	expired, revoked := 0, 0
	for i, result := range results {
		if !result.OK() {
			continue
		}
		switch body := ops[i].Body.(type) {
		case *fsm.ExpireLease:
			expired++
		case *fsm.RevokeChains:
			revoked += len(body.Items)
		case *fsm.ResumePools:
			t.Logger.Info("chains of pools are granted again", "reason", ops[i].Reason)
		case *fsm.StretchLeases:
			t.Logger.Info("changed the length of leases", "lease", t.Consensus.View().LeaseTTL(), "why", ops[i].Reason)
		case *fsm.SetBrake:
			if body.For == 0 {
				t.Logger.Info("brake released", "pool", body.Pool)
				continue
			}
			t.Logger.Warn("brake engaged", "pool", body.Pool, "reason", ops[i].Reason, "chains_max", body.ChainsMax)
			addToCounter(t.Metrics.Brakes, 1)
		}
	}
	if expired > 0 {
		t.Logger.Info("sessions of workers expired", "sessions", expired)
		addToCounter(t.Metrics.SessionsExpired, expired)
	}
	if revoked > 0 {
		t.Logger.Warn("workers have not yielded within handover_timeout; their chains are revoked", "chains", revoked)
		addToCounter(t.Metrics.ChainsRevoked, revoked)
	}
}

// addToCounter adds to a counter that may be nil.
func addToCounter(c metrics.Counter, n int) {
	if c != nil {
		c.Add(float64(n))
	}
}

// Workers returns what only the leader knows about workers. On other nodes, it returns the zero value.
func (l *Loop) Workers() sessions.Status {
	if t := l.currentTerm.Load(); t != nil {
		return t.poolManager.Status()
	}
	return sessions.Status{}
}

// WhyPoolChain returns, in one sentence, why a chain of a pool is vacant, or why it stays with its owner. It
// returns "" for other chains, and if this node does not lead.
func (l *Loop) WhyPoolChain(chain placement.ChainID) string {
	if t := l.currentTerm.Load(); t != nil {
		return t.poolManager.Why(chain)
	}
	return ""
}

// SessionRenewed returns how long ago a worker last renewed its lease. ok is false if this node does not
// lead, or has not renewed the session in this term.
func (l *Loop) SessionRenewed(session placement.Incarnation) (ago time.Duration, ok bool) {
	if t := l.currentTerm.Load(); t != nil {
		return t.poolManager.Renewed(session)
	}
	return 0, false
}
