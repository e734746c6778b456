package leader

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
)

// Thresholds for detecting that one of the leader's loops has stalled (docs/internals/rules.md#s33).
const (
	stallAfter = 10 * time.Second
	watchEvery = 500 * time.Millisecond
	// starvedLag is the timer delay at which the watchdog counts time at half speed. Late timers mean that the
	// process is short of CPU, and so needs longer for the same plan.
	starvedLag = 100 * time.Millisecond
	// abandonAfter is how long a loop must have made no progress before an ended term stops waiting for it.
	abandonAfter = 2 * time.Second
)

// progress measures how long one of the leader's loops has worked without progress. It is safe for concurrent use.
type progress struct {
	mu         sync.Mutex
	waiting    bool
	stalledFor time.Duration
}

// step records that the loop has made progress.
func (p *progress) step() { p.reset(false) }

// wait records that the loop is waiting for a commit or a wake-up. The time until its next step is no stall.
func (p *progress) wait() { p.reset(true) }

func (p *progress) reset(waiting bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting = waiting
	p.stalledFor = 0
}

// add counts d as elapsed, and returns for how long the loop has made no progress.
func (p *progress) add(d time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.waiting {
		p.stalledFor += d
	}
	return p.stalledFor
}

// watchdog tracks the progress of the leader's loops during one term.
type watchdog struct {
	nodes, pools progress
	scored       progress // planWithScores; the time spent inside a user's scorer does not count
}

// whyStalled describes which loop has stalled, or returns "".
func (w *watchdog) whyStalled() string {
	const why = "its pass for %s has made no progress for more than %v"
	switch {
	case w.nodes.add(0) >= stallAfter:
		return fmt.Sprintf(why, "nodes and chains", stallAfter)
	case w.pools.add(0) >= stallAfter:
		return fmt.Sprintf(why, "pools", stallAfter)
	case w.scored.add(0) >= stallAfter:
		return fmt.Sprintf(why, "the scorer's plans", stallAfter)
	}
	return ""
}

// Stalled describes which of the leader's loops makes no progress, or returns "". A stall is still reported after
// its term has ended, until the loop continues or this node leads a new term.
func (l *Loop) Stalled() string {
	if w := l.watchdog.Load(); w != nil {
		return w.whyStalled()
	}
	return ""
}

// watch measures how long the leader's loops make no progress, until ended is closed. On a stall,
// [leadership.yield] hands leadership over.
//
// Nothing can interrupt a goroutine that hangs, and the node can neither stop nor lead again before watch returns.
// So once ctx has ended, watch abandons such a goroutine. That is safe, because the goroutine can only propose in
// its own term, which is over.
func (t *leadership) watch(ctx context.Context, ended <-chan struct{}) {
	for {
		over := ctx.Err() != nil // read before the wait, so that the other goroutines have had time to end
		select {
		case <-ended:
			return
		case <-time.After(time.Until(beat.Next(ctx, watchEvery))):
		}
		// Count intervals instead of reading a clock, so that a pause of the whole process counts as only one interval.
		passed := watchEvery
		if t.Lag != nil {
			share := float64(starvedLag) / float64(starvedLag+t.Lag())
			passed = time.Duration(share * float64(watchEvery))
		}
		stalledFor := max(t.watchdog.nodes.add(passed), t.watchdog.pools.add(passed), t.watchdog.scored.add(passed))
		if over && stalledFor >= abandonAfter {
			t.Logger.Warn("a pass has not ended with its term: leaving it behind", "term", t.term.Number)
			return
		}
	}
}
