package guard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// endGrace is how long work may go on after its context has ended, so that it can finish a pass.
const endGrace = time.Second

// sampleEvery is how often a guard looks whether a call is running.
const sampleEvery = 50 * time.Millisecond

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
	err = j.failure(err)
	if g.Log != nil {
		g.Log.add(watch.Install, watch.TakeFaults())
	}
	l.setTrouble(watch.Install, err)
	return err
}

// await waits until a job has ended. It returns an error if the job should be given up, or has been.
func (g *Guard) await(ctx context.Context, j *job, patience Patience) (givenUp error) {
	ticker := time.NewTicker(sampleEvery)
	defer ticker.Stop()
	t := timing{began: j.watch.Spent()}
	news := 1 // the work counts as one late answer
	for {
		select {
		case <-j.done:
			return givenUp
		case <-ticker.C:
		}
		if g.Registry != nil && g.Registry.Installs() != j.watch.Install {
			return errReplaced
		}
		t.sample(ctx, j.watch)
		if patience.Alive != nil && !t.idle {
			patience.Alive()
		}
		exhausted := (patience.Call > 0 && t.call >= patience.Call) || (patience.Total > 0 && t.total >= patience.Total)
		if exhausted || t.total >= LateAfter {
			j.lane.setTrouble(j.watch.Install, t.lateness())
			g.Log.late(j.watch.Install, t.lateness(), news)
			news = 0
		}
		switch {
		case exhausted:
			return t.lateness()
		case t.overdue > 0 && t.call >= LateAfter:
			return errEnded
		case t.overdue > endGrace:
			j.watch.Abandon() // the job ends with its present call
			givenUp = errEnded
		}
	}
}

// timing is how long the calls of a job have taken. It counts samples, so a pause of the process does not count.
type timing struct {
	began time.Duration // what the watch had spent before
	last  scoring.Progress
	idle  bool // no call has run since the sample before

	call    time.Duration // the one that is running
	total   time.Duration
	overdue time.Duration // since the context has ended
}

func (t *timing) sample(ctx context.Context, watch *scoring.Watch) {
	now := watch.Sample(sampleEvery)
	if now.Calls != t.last.Calls || !now.Running {
		t.call = 0
	}
	t.call += sampleEvery
	t.idle = now.Calls == t.last.Calls && !now.Running
	t.last = now
	t.total = watch.Spent() - t.began
	if ctx.Err() != nil {
		t.overdue += sampleEvery
	}
}

// lateness describes the calls.
func (t *timing) lateness() error {
	if t.call >= LateAfter {
		return fmt.Errorf("%v has not returned within %v", t.last.Last, t.call.Truncate(time.Second))
	}
	return fmt.Errorf("%v and other calls have taken %v for one plan", t.last.Last, t.total.Truncate(time.Second))
}

// job is the goroutine that does one piece of work.
type job struct {
	watch *scoring.Watch
	lane  *lane
	done  chan struct{}

	// These may be read once done is closed.
	complete bool
	broken   error // the scorer has not told its traits

	ended bool // belongs to the lane's lock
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
	err := fmt.Errorf("%v has ended its goroutine", j.watch.Sample(0).Last)
	j.watch.Note(scoring.FaultPanic, func(f *scoring.Fault) { f.Example = err.Error() })
	return err
}
