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
	stallAfter      = 10 * time.Second
	stallCheckEvery = 500 * time.Millisecond
	// cpuStarvationLag is the timer delay at which the watchdog counts time at half speed. Late timers mean that
	// the process is short of CPU, and so needs longer for the same plan.
	cpuStarvationLag = 100 * time.Millisecond
	// abandonLoopAfter is how long a loop may be stalled before Lead stops waiting for it at the end of a term.
	abandonLoopAfter = 2 * time.Second
)

// stallTimer measures how long one of the leader's loops has worked without progress. It is safe for concurrent use.
type stallTimer struct {
	mu         sync.Mutex
	waiting    bool
	stalledFor time.Duration
}

// markProgress records that the loop has made progress.
func (p *stallTimer) markProgress() { p.reset(false) }

// markWaiting records that the loop is waiting for a commit or a wake-up. The timer stops until the next
// markProgress.
func (p *stallTimer) markWaiting() { p.reset(true) }

func (p *stallTimer) reset(waiting bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting = waiting
	p.stalledFor = 0
}

// addElapsed adds elapsed time unless the loop is waiting, and returns how long the loop has made no progress.
func (p *stallTimer) addElapsed(d time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.waiting {
		p.stalledFor += d
	}
	return p.stalledFor
}

// watchdog tracks the progress of the leader's loops during one term.
type watchdog struct {
	mainLoop, poolLoop stallTimer
	scorerLoop         stallTimer // planWithUserScorer; the time spent inside a user's scorer does not count
}

// whyStalled describes which loop has stalled, or returns "".
func (w *watchdog) whyStalled() string {
	const why = "its pass for %s has made no progress for more than %v"
	switch {
	case w.mainLoop.addElapsed(0) >= stallAfter:
		return fmt.Sprintf(why, "nodes and chains", stallAfter)
	case w.poolLoop.addElapsed(0) >= stallAfter:
		return fmt.Sprintf(why, "pools", stallAfter)
	case w.scorerLoop.addElapsed(0) >= stallAfter:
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

// runWatchdog measures how long the leader's loops make no progress, until ended is closed. On a stall,
// [leadership.handOverIfUnfit] hands leadership over.
//
// Nothing can interrupt a goroutine that hangs, and the node can neither stop nor lead again before runWatchdog
// returns. So once ctx has ended, runWatchdog abandons such a goroutine. That is safe, because the goroutine
// can only propose in its own term, which is over.
func (t *leadership) runWatchdog(ctx context.Context, ended <-chan struct{}) {
	for {
		over := ctx.Err() != nil // read before the wait, so that the other goroutines have had time to end
		select {
		case <-ended:
			return
		case <-time.After(time.Until(beat.Next(ctx, stallCheckEvery))):
		}
		// Count intervals instead of reading a clock, so that a pause of the whole process counts as only one interval.
		passed := stallCheckEvery
		if t.Lag != nil {
			share := float64(cpuStarvationLag) / float64(cpuStarvationLag+t.Lag())
			passed = time.Duration(share * float64(stallCheckEvery))
		}
		stalledFor := max(t.watchdog.mainLoop.addElapsed(passed), t.watchdog.poolLoop.addElapsed(passed),
			t.watchdog.scorerLoop.addElapsed(passed))
		if over && stalledFor >= abandonLoopAfter {
			t.Logger.Warn("a pass has not ended with its term: leaving it behind", "term", t.term.Number)
			return
		}
	}
}
