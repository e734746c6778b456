package leader

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
)

// When a pass has stalled (docs/internals/rules.md#s33).
const (
	stallAfter = 10 * time.Second
	watchEvery = 500 * time.Millisecond
	// starvedLag is how late the timers of this process fire when its time counts half. A process
	// that waits for a processor needs longer for the same plan.
	starvedLag = 100 * time.Millisecond
	// abandonAfter is how long a term that has ended waits for a pass that makes no progress.
	abandonAfter = 2 * time.Second
)

// progress is how long the goroutine of a pass has gone without a step. It is safe for concurrent use.
type progress struct {
	mu      sync.Mutex
	waiting bool
	still   time.Duration
}

// step records that the pass has got further.
func (p *progress) step() { p.reset(false) }

// wait records that the pass waits for a commit or for news. The time until its next step does not count.
func (p *progress) wait() { p.reset(true) }

func (p *progress) reset(waiting bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting = waiting
	p.still = 0
}

// add lets time pass, and returns for how long the pass has made no progress.
func (p *progress) add(d time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.waiting {
		p.still += d
	}
	return p.still
}

// watchdog has the progress of the passes of a term.
type watchdog struct {
	nodes, pools progress
	scored       progress // of the scheduler between the calls of a user's scorer
}

// whyStalled returns which pass has stalled, or "".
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

// Stalled returns which pass of the last term that this node has led makes no progress, or "". That
// outlasts the term: it ends when the pass goes on, or when the node leads again with new passes.
func (l *Loop) Stalled() string {
	if w := l.watchdog.Load(); w != nil {
		return w.whyStalled()
	}
	return ""
}

// watch times the passes until ended is closed. The examiner acts on a stall.
//
// Nothing can interrupt a pass that hangs, and the node can neither stop nor lead again before watch
// returns. So after the end of ctx, it leaves such a pass behind. That is safe, because the pass can
// only propose through its own term.
func (t *leadership) watch(ctx context.Context, ended <-chan struct{}) {
	for {
		over := ctx.Err() != nil // read before the tick, so that the other goroutines have had time to end
		select {
		case <-ended:
			return
		case <-time.After(time.Until(beat.Next(ctx, watchEvery))):
		}
		// It counts ticks and reads no clock, so that a pause of the process counts as one tick.
		passed := watchEvery
		if t.Lag != nil {
			share := float64(starvedLag) / float64(starvedLag+t.Lag())
			passed = time.Duration(share * float64(watchEvery))
		}
		still := max(t.watchdog.nodes.add(passed), t.watchdog.pools.add(passed), t.watchdog.scored.add(passed))
		if over && still >= abandonAfter {
			t.Logger.Warn("a pass has not ended with its term: leaving it behind", "term", t.term.Number)
			return
		}
	}
}
