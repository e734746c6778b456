// Package pauses notices when a process has stood still: by SIGSTOP, in a frozen container, or on a machine that
// was paused or asleep. All its timeouts then seem to have run out, although nobody had the time to meet them
// (docs/internals/rules.md#r8). Everything is safe for concurrent use.
package pauses

import (
	"context"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// GraceMax is the longest time for which a supervisor waits for a lock-out after its own pause.
const GraceMax = 2 * time.Second

const (
	lookEvery = 50 * time.Millisecond
	pauseMin  = 250 * time.Millisecond // between two looks; less is usual on a busy machine
)

// Watch grants a grace period after each pause. It lasts as long as the pause did, up to a limit.
type Watch struct {
	now   func() time.Duration
	limit time.Duration

	mu      sync.Mutex
	running bool
	looked  time.Duration // when the process was last seen to run
	until   time.Duration // when the grace period ends
}

// NewWatch returns a watch whose grace periods last up to limit. The clock must also run while the machine
// sleeps. NewWatch starts nothing.
func NewWatch(now func() time.Duration, limit time.Duration) *Watch {
	return &Watch{now: now, limit: limit}
}

// Run looks for pauses until ctx ends.
func (w *Watch) Run(ctx context.Context) {
	w.setRunning(true)
	defer w.setRunning(false)
	for sleep.For(ctx, lookEvery) == nil {
		w.Grace()
	}
}

func (w *Watch) setRunning(running bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running = running
	w.looked = w.now()
}

// Grace returns what is left of the grace period, or 0. It reads the clock itself, because its caller may be the
// first goroutine that runs after a pause.
func (w *Watch) Grace() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now()
	gap := now - w.looked
	w.looked = now
	if w.running && gap >= pauseMin {
		w.until = max(w.until, now+min(gap, w.limit))
	}
	return max(w.until-now, 0)
}
