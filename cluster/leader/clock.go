package leader

import (
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// clockStepMax is the most that the clock advances at once. If the process was paused for
// longer, the rest is discarded: a pause makes timers longer, never shorter
// (docs/internals/rules.md#s13).
const clockStepMax = 2 * time.Second

// clock is the leader's source of cluster time. It starts where the previous leader's clock stopped (see
// [Loop.clockStartTime]), and advances with this process's monotonic clock. It is safe for concurrent use.
//
// The leader's loop reads the clock at least twice a second, so a much longer gap is taken for a pause of the
// process. Suppose that n1 leads, and all machines are suspended for ten minutes. If n1 counted those minutes,
// then leases and repair delays would end at once, before n2 and n3 had any chance to answer.
type clock struct {
	elapsed func() time.Duration // monotonic, with an arbitrary start

	mu            sync.Mutex
	now           placement.Time
	lastElapsed   time.Duration  // value of elapsed() when the clock was last read
	unpausedSince placement.Time // when the clock started, or last skipped a pause
}

// newClock returns a clock that starts at now.
func newClock(elapsed func() time.Duration, now placement.Time) *clock {
	return &clock{elapsed: elapsed, now: now, lastElapsed: elapsed(), unpausedSince: now}
}

// read advances the clock and returns the time.
func (c *clock) read() placement.Time {
	now, _ := c.readWithLastPause()
	return now
}

// readWithLastPause is like read, and also returns when the clock started or last skipped a pause. Probes that
// failed before that time are no evidence that a node was unreachable.
func (c *clock) readWithLastPause() (now, steady placement.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := c.elapsed()
	step := max(at-c.lastElapsed, 0)
	c.lastElapsed = at
	if step > clockStepMax {
		step = clockStepMax
		c.unpausedSince = c.now + placement.Time(step)
	}
	c.now += placement.Time(step)
	return c.now, c.unpausedSince
}

// Now returns the cluster time by the leader's clock, or Never if this node does not lead. The time
// in the state is that of the last log entry, which is old in an idle cluster.
func (l *Loop) Now() placement.Time {
	t := l.currentTerm.Load()
	if t == nil {
		return placement.Never
	}
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	return t.clock.now // not clock.read: advancing the clock here would hide a stall of the loop
}
