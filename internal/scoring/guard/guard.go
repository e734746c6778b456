// Package guard keeps a user's scorer from stopping the goroutine that needs it
// (docs/internals/rules.md#s37). Work that calls the scorer runs in a goroutine of its own. If a call hangs, the
// goroutine is left behind, and the work can be done again without the scorer's scores.
//
// A [Guard] is safe for concurrent use. Nothing waits for a call that was given up.
package guard

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// LateAfter is how long the calls for one piece of work may take before the scorer is late.
const LateAfter = 2 * time.Second

// Patience says when work is given up. A zero field is no limit.
type Patience struct {
	Call  time.Duration // for one call
	Total time.Duration // for all calls
	// Alive is called regularly while the work calls the scorer or waits for it. It may be nil.
	Alive func()
}

// Work is anything that calls the scheduler with that input. If it is given up, it ends within a call of the
// scorer, and never goes on.
type Work func(scheduler.Input)

// Needed reports whether s runs code of a user.
func Needed(s scheduler.PlacementScorer) bool {
	own, builtIn := s.(*scorer.Scorer)
	return s != nil && (!builtIn || own.Traits().Volatile)
}

// Guard runs one kind of work. The zero value is ready to use.
type Guard struct {
	// Log gets the useless answers; nil = they are not recorded.
	Log *Log
	// Registry ends work when another scorer is installed; nil = the work goes on.
	Registry *scheduler.Registry

	scores, refusals lane
	last             atomic.Pointer[described] // the traits that were read last
}

// Run does work with the scorer if that answers, and else without its scores. In that case it returns why.
func (g *Guard) Run(ctx context.Context, in scheduler.Input, patience Patience, work Work) (trouble error) {
	if !Needed(in.Scorer) {
		work(in)
		return nil
	}
	trouble = g.Try(ctx, in, patience, work)
	if trouble != nil {
		g.Without(ctx, in, trouble, work)
	}
	return trouble
}

// Try does work with the scorer. It returns an error if it has given up.
func (g *Guard) Try(ctx context.Context, in scheduler.Input, patience Patience, work Work) error {
	return g.attempt(ctx, &g.scores, in, patience, func(in scheduler.Input) {
		g.last.Store(&described{traits: in.Scorer.Traits(), install: in.Watch.Install})
		work(in)
	})
}

// Without does work with the built-in scorer in place of in.Scorer, and without evictions. The Refuse of in.Scorer
// still holds. If that does not answer either, work runs a second time, and no node gets a copy.
func (g *Guard) Without(ctx context.Context, in scheduler.Input, trouble error, work Work) {
	install := watchOf(&in).Install
	in.Watch = &scoring.Watch{Install: install, Paused: trouble.Error(), Hung: g.refusals.hungChains(install)}
	if last := g.last.Load(); last != nil && last.install == install {
		in.Scorer = last // Traits may wait for the same lock as the call that hangs
	}
	err := g.attempt(ctx, &g.refusals, in, Patience{Call: LateAfter}, func(in scheduler.Input) {
		in.Scorer = StandIn(in.Scorer.Traits().Refuse)
		work(in)
	})
	if err == nil {
		return
	}
	in.Watch = &scoring.Watch{Install: install, Paused: trouble.Error(), Silent: true}
	in.Scorer = StandIn(func(*placement.Chain, *placement.Node) string { return "" })
	work(in)
	g.Log.add(install, in.Watch.TakeFaults())
}

// StandIn returns the built-in scorer with refuse, which may be nil. It is asked only about new copies, because
// those that exist stay anyway, and to ask about all of them may take long.
func StandIn(refuse func(*placement.Chain, *placement.Node) string) scheduler.PlacementScorer {
	if refuse == nil {
		return scorer.New()
	}
	return scorer.With(&scheduler.Custom{Refuse: func(c *placement.Chain, n *placement.Node) string {
		if c.Holder(n.ID) != nil {
			return ""
		}
		return refuse(c, n)
	}})
}

// Trouble returns why the scorer of that installation is late at this moment, or nil if it is not.
func (g *Guard) Trouble(install uint64) error { return g.scores.troubleOf(install) }

// watchOf returns the watch of in, and first gives it one if it has none.
func watchOf(in *scheduler.Input) *scoring.Watch {
	if in.Watch == nil {
		in.Watch = new(scoring.Watch)
	}
	return in.Watch
}
