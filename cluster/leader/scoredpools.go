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

// scoredPools has the goroutines of the pools that the scorer places (docs/internals/rules.md#w18). Each pool has
// its own, so that a large one or a slow scorer delays neither renewals nor other pools.
type scoredPools struct {
	running map[placement.PoolID]context.CancelFunc
	all     sync.WaitGroup
}

// update starts the goroutines of each pool that the scorer places in view, and stops those of other pools. All
// goroutines also stop when ctx ends.
func (s *scoredPools) update(ctx context.Context, t *leadership, view *fsm.View) {
	for id, cancel := range s.running {
		if !view.Pool(id).Policy().Scored {
			cancel()
			delete(s.running, id)
		}
	}
	if view.Pools == nil {
		return
	}
	view.Pools.Ascend("", func(id placement.PoolID, p *placement.Pool) bool {
		if p.Policy().Scored && s.running[id] == nil {
			ctx, cancel := context.WithCancel(ctx)
			s.running[id] = cancel
			s.all.Go(func() { t.chooseOwners(ctx, id) })
			s.all.Go(func() { t.evict(ctx, id) })
		}
		return true
	})
}

// chooseOwners lets the scorer choose the owners of a pool's chains until ctx ends.
func (t *leadership) chooseOwners(ctx context.Context, pool placement.PoolID) {
	g := guard.Guard{Log: &t.scorer.log, Registry: t.Registry}
	var last *scoring.Watch
	within := func(limit time.Duration) leases.RunFunc {
		return func(in scheduler.Input, work func(scheduler.Input)) {
			in = t.withWatchedScorer(in)
			if in.Watch != nil && last != nil && last.Install == in.Watch.Install && !last.Abandoned() {
				in.Watch = last // with the same watch, the adviser can reuse its earlier work
			}
			last = in.Watch
			_ = g.Run(ctx, in, guard.Patience{Total: limit}, work) // the guard records failures in t.scorer.log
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

// evict commits the evictions of a pool until ctx ends.
func (t *leadership) evict(ctx context.Context, pool placement.PoolID) {
	g := guard.Guard{Log: &t.scorer.log, Registry: t.Registry}
	evictor := t.poolManager.NewEvictor(pool)
	evictor.Run = func(in scheduler.Input, work func(scheduler.Input)) {
		if in = t.withWatchedScorer(in); in.Watch == nil {
			work(in)
			return
		}
		_ = g.Try(ctx, in, guard.Patience{Call: scorerCallTimeout}, work) // the guard records failures in t.scorer.log
	}
	for ctx.Err() == nil {
		e := evictor.Plan(t.Registry.Installs())
		fence := consensus.Fence{Term: t.term.Number, ConfigAt: e.ConfigAt}
		results, err := t.commitRound(ctx, "evictions in pool "+string(pool), fence, &e.Round)
		t.reportDecisions(e.Decisions[:len(results)], results)
		if err != nil {
			t.awaitOutcome(ctx)
		}
		wait.Sleep(ctx, e.Rest)
	}
}

// awaitOutcome commits an empty entry, retrying until ctx ends. Once that entry is applied, every earlier proposal
// has either been applied or never will be.
func (t *leadership) awaitOutcome(ctx context.Context) {
	for wait.Sleep(ctx, proposeRetry) {
		_, err := t.propose(ctx, "empty entry", consensus.Fence{Term: t.term.Number})
		if err == nil {
			return
		}
	}
}
