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

// clock is the leader's clock for cluster time. It starts at the time in the state. The
// loop reads it at least twice a second. It is safe for concurrent use.
type clock struct {
	elapsed func() time.Duration // monotonic, with an arbitrary start

	mu      sync.Mutex
	now     placement.Time
	last    time.Duration  // elapsed at the last reading
	clamped placement.Time // when the clock last discarded time, or started
}

// newClock returns a clock that starts at now.
func newClock(elapsed func() time.Duration, now placement.Time) *clock {
	return &clock{elapsed: elapsed, now: now, last: elapsed(), clamped: now}
}

// read advances the clock and returns the time.
func (c *clock) read() placement.Time {
	now, _ := c.readSteady()
	return now
}

// readSteady also returns when the clock last discarded time, or started. Failed probes from
// before then are no evidence that a node was unreachable.
func (c *clock) readSteady() (now, steady placement.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := c.elapsed()
	step := max(at-c.last, 0)
	c.last = at
	if step > clockStepMax {
		step = clockStepMax
		c.clamped = c.now + placement.Time(step)
	}
	c.now += placement.Time(step)
	return c.now, c.clamped
}

// Now returns the cluster time by the leader's clock, or Never if this node does not lead. The time
// in the state is that of the last log entry, which is old in an idle cluster.
func (l *Loop) Now() placement.Time {
	t := l.current.Load()
	if t == nil {
		return placement.Never
	}
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	return t.clock.now // read would hide from the loop that it has stood still
}
