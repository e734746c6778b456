// Package guard keeps a user's scorer from stopping the goroutine that needs it
// (docs/internals/rules.md#s37). Work that calls the scorer runs in a goroutine of its own. If a call hangs, the
// goroutine is left behind, and the work can be done again without the scorer's scores.
//
// A [Guard] is safe for concurrent use. Nothing waits for a call that was given up.
package guard

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// LateAfter is how long the calls for one piece of work may take before the scorer is late.
const LateAfter = 2 * time.Second

// endGrace is how long work may go on after its context has ended. Only a call that hangs is left behind then.
const endGrace = time.Second

// sampleEvery is how often a guard looks whether a call is running.
const sampleEvery = 50 * time.Millisecond

// Patience says when work is given up. A zero field is no limit.
type Patience struct {
	Call  time.Duration // for one call
	Total time.Duration // for all calls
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
	in.Watch = &scoring.Watch{Install: install, Paused: trouble.Error()}
	if last := g.last.Load(); last != nil && last.install == install {
		in.Scorer = last // Traits may wait for the same lock as the call that hangs
	}
	err := g.attempt(ctx, &g.refusals, in, Patience{Call: LateAfter}, func(in scheduler.Input) {
		in.Scorer = standIn(in.Scorer.Traits().Refuse)
		work(in)
	})
	if err == nil {
		return
	}
	in.Watch = &scoring.Watch{Install: install, Paused: trouble.Error(), Silent: true}
	in.Scorer = standIn(func(*placement.Chain, *placement.Node) string { return "" })
	work(in)
	g.Log.add(install, in.Watch.TakeFaults())
}

// standIn returns the built-in scorer with refuse, which may be nil. It is asked only about new copies, because
// those that exist stay anyway, and to ask about all of them may take long.
func standIn(refuse func(*placement.Chain, *placement.Node) string) scheduler.PlacementScorer {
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

// Reasons to give up that are no fault of the scorer.
var (
	errReplaced = errors.New("another scorer was installed")
	errEnded    = errors.New("it has not answered in time")
)

// attempt does work in a new goroutine, and waits until that has returned, or is given up.
func (g *Guard) attempt(ctx context.Context, l *lane, in scheduler.Input, patience Patience, work Work) error {
	watch := watchOf(&in)
	if err := l.admit(watch.Install); err != nil {
		g.Log.late(watch.Install, err, 0)
		return err
	}
	j := &job{watch: watch, done: make(chan struct{}), lane: l}
	go j.run(in, work)
	err := g.await(ctx, j, patience)
	if err != nil && watch.Abandon() {
		l.leaveBehind(j, err)
		l.setTrouble(watch.Install, err)
		return err
	}
	<-j.done
	if g.Log != nil {
		g.Log.add(watch.Install, watch.TakeFaults())
	}
	err = j.failure(err)
	l.setTrouble(watch.Install, err)
	return err
}

// await waits until a job has ended, or returns why it should be given up.
func (g *Guard) await(ctx context.Context, j *job, patience Patience) error {
	ticker := time.NewTicker(sampleEvery)
	defer ticker.Stop()
	began := j.watch.Spent()
	var last scoring.Progress
	var overdue time.Duration
	var hangs time.Duration // counted in samples, so that a pause of the process does not count
	news := 1               // the work counts as one late answer
	for {
		select {
		case <-j.done:
			return nil
		case <-ticker.C:
		}
		if ctx.Err() != nil {
			overdue += sampleEvery
		}
		if overdue > endGrace {
			return errEnded
		}
		if g.Registry != nil && g.Registry.Installs() != j.watch.Install {
			return errReplaced
		}
		now := j.watch.Sample(sampleEvery)
		if now.Calls != last.Calls || !now.Running {
			hangs = 0
		}
		hangs += sampleEvery
		last = now
		spent := j.watch.Spent() - began
		exhausted := (patience.Call > 0 && hangs >= patience.Call) || (patience.Total > 0 && spent >= patience.Total)
		if spent < LateAfter && !exhausted {
			continue
		}
		late := lateness(now.Last, hangs, spent)
		j.lane.setTrouble(j.watch.Install, late)
		g.Log.late(j.watch.Install, late, news)
		news = 0
		if exhausted {
			return late
		}
	}
}

// lateness describes calls that have taken spent in all, of which the last has taken hangs so far.
func lateness(last scoring.Call, hangs, spent time.Duration) error {
	if hangs >= LateAfter/2 {
		return fmt.Errorf("%v has not returned within %v", last, hangs.Truncate(time.Second))
	}
	return fmt.Errorf("%v and other calls have taken %v for one plan", last, spent.Truncate(time.Second))
}

// job is the goroutine that does one piece of work.
type job struct {
	watch *scoring.Watch
	lane  *lane
	done  chan struct{}

	// These may be read once done is closed.
	complete bool
	broken   error // the scorer has not told its traits

	// These belong to the lane's lock.
	ended, stuck bool
}

func (j *job) run(in scheduler.Input, work Work) {
	defer close(j.done)
	defer j.lane.end(j)
	known := &described{PlacementScorer: in.Scorer}
	if !j.watch.Do(scoring.Call{Method: "Traits"}, known.read) {
		j.broken = errors.New(scoring.Find(j.watch.Faults(), scoring.FaultPanic).Example)
		return
	}
	in.Scorer = known
	work(in)
	j.complete = true
}

// failure returns why a job that has ended is not complete, or nil. givenUp is why it was given up, if it was.
func (j *job) failure(givenUp error) error {
	switch {
	case j.complete:
		return nil
	case j.broken != nil:
		return j.broken
	case givenUp != nil:
		return givenUp
	}
	return fmt.Errorf("%v has ended its goroutine", j.watch.Sample(0).Last)
}
