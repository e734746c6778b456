package leader

import (
	"context"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/pools/leases"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/internal/scoring/guard"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// scoredPools manages the goroutines of scored pools, whose owners are chosen by the scorer
// (docs/internals/rules.md#w18). Each pool has its own goroutines, so that a large pool or a slow scorer delays
// neither renewals nor other pools.
type scoredPools struct {
	cancelByPool map[placement.PoolID]context.CancelFunc
	goroutines   sync.WaitGroup
}

// update starts goroutines for each scored pool that has none yet, and stops those of pools that are no longer
// scored. All goroutines also stop when ctx ends.
func (s *scoredPools) update(ctx context.Context, t *leadership, view *fsm.View) {
	for id, cancel := range s.cancelByPool {
		if !view.Pool(id).Policy().Scored {
			cancel()
			delete(s.cancelByPool, id)
		}
	}
	if view.Pools == nil {
		return
	}
	view.Pools.Ascend("", func(id placement.PoolID, p *placement.Pool) bool {
		if p.Policy().Scored && s.cancelByPool[id] == nil {
			ctx, cancel := context.WithCancel(ctx)
			s.cancelByPool[id] = cancel
			s.goroutines.Go(func() { t.chooseOwners(ctx, id) })
			s.goroutines.Go(func() { t.runPoolEvictions(ctx, id) })
		}
		return true
	})
}

// chooseOwners lets the scorer choose the owners of a pool's chains until ctx ends.
func (t *leadership) chooseOwners(ctx context.Context, pool placement.PoolID) {
	g := guard.Guard{Log: &t.scorer.faultLog, Registry: t.Registry}
	var last *scoring.Watch
	within := func(limit time.Duration) leases.RunFunc {
		return func(in scheduler.Input, work func(scheduler.Input)) {
			in = t.withCurrentScorer(in)
			if in.Watch != nil && last != nil && last.Install == in.Watch.Install && !last.Abandoned() {
				in.Watch = last // a new scoring.Watch would invalidate cached placement work
			}
			last = in.Watch
			_ = g.Run(ctx, in, guard.Patience{Total: limit}, work) // the guard records failures in faultLog
		}
	}
	adviser := t.poolManager.NewAdviser(pool)
	adviser.Run = within(guard.LateAfter)
	adviser.RunFirstUses = within(scorerCallTimeout)
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for ctx.Err() == nil {
		if adviser.Advise() {
			t.wakePools()
			continue
		}
		select {
		case <-ctx.Done():
		case <-adviser.Asked():
		case <-ticker.C:
		}
	}
}

// runPoolEvictions commits the evictions of a pool until ctx ends.
func (t *leadership) runPoolEvictions(ctx context.Context, pool placement.PoolID) {
	g := guard.Guard{Log: &t.scorer.faultLog, Registry: t.Registry}
	evictor := t.poolManager.NewEvictor(pool)
	evictor.Run = func(in scheduler.Input, work func(scheduler.Input)) {
		in = t.withCurrentScorer(in)
		if in.Watch == nil {
			work(in)
			return
		}
		_ = g.Try(ctx, in, guard.Patience{Call: scorerCallTimeout}, work) // the guard records failures in faultLog
	}
	for ctx.Err() == nil {
		e := evictor.Plan(t.Registry.Installs())
		fence := consensus.Fence{Term: t.term.Number, ConfigAt: e.ConfigAt}
		results, err := t.commitRound(ctx, "evictions in pool "+string(pool), fence, &e.Round)
		t.reportDecisions(e.Decisions[:len(results)], results)
		if err != nil {
			t.flushProposals(ctx)
		}
		wait.Sleep(ctx, e.Rest)
	}
}

// flushProposals commits an empty entry, retrying until ctx ends. Once that entry is applied, every earlier
// proposal has either been applied or never will be.
func (t *leadership) flushProposals(ctx context.Context) {
	for wait.Sleep(ctx, proposeRetryDelay) {
		_, err := t.propose(ctx, "empty entry", consensus.Fence{Term: t.term.Number})
		if err == nil {
			return
		}
	}
}
