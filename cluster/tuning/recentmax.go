package tuning

import (
	"cmp"
	"sync"
	"time"
)

// How long measurements are remembered. Only those in the window Fresh can raise the heartbeat timeout. Otherwise
// a voter whose disk was slow a while ago would raise it as soon as that voter is needed for a majority.
const (
	Fresh = 3 * time.Second
	Brief = 15 * time.Second // measurements in this window only keep the timeout from falling
)

// RecentMax tracks the longest duration measured in the current window and the one
// before. The zero value is ready to use and safe for concurrent use.
type RecentMax struct {
	Window time.Duration // 0 = a minute; set it before the first use

	mu                      sync.Mutex
	windowStart             time.Time // start of the current window
	currentMax, previousMax time.Duration
}

// Add records a duration that was measured at the given time.
func (r *RecentMax) Add(at time.Time, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rotateWindow(at)
	r.currentMax = max(r.currentMax, took)
}

// Get returns the maximum as of the given time.
func (r *RecentMax) Get(at time.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rotateWindow(at)
	return max(r.currentMax, r.previousMax)
}

func (r *RecentMax) rotateWindow(at time.Time) {
	age, window := at.Sub(r.windowStart), cmp.Or(r.Window, time.Minute)
	if age < window {
		return
	}
	r.previousMax = 0
	if age < 2*window {
		r.previousMax = r.currentMax
	}
	r.windowStart, r.currentMax = at, 0
}

// RepeatedMax is like [RecentMax], but tracks the longest duration that was reached twice, and remembers it for
// the window [Brief]. It ignores a single stall, which causes at most one election; changing the heartbeat
// timeout could cause one too.
type RepeatedMax struct {
	mu                                           sync.Mutex
	lastEnd                                      time.Time // end of the last measurement
	maxSeenOnce, maxSeenTwice, freshMaxSeenTwice RecentMax
}

// Add records a duration that ended at the given time. The part that overlaps the previous measurement is ignored,
// because both may have waited for the same stall.
func (r *RepeatedMax) Add(at time.Time, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	took, r.lastEnd = min(took, at.Sub(r.lastEnd)), at
	r.maxSeenTwice.Window, r.freshMaxSeenTwice.Window = Brief, Fresh
	r.freshMaxSeenTwice.Add(at, min(took, r.maxSeenOnce.Get(at)))
	r.maxSeenTwice.Add(at, min(took, r.maxSeenOnce.Get(at)))
	r.maxSeenOnce.Add(at, took)
}

// Get returns the maximum as of the given time.
func (r *RepeatedMax) Get(at time.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.maxSeenTwice.Get(at)
}

// GetFresh is like Get, for the window [Fresh].
func (r *RepeatedMax) GetFresh(at time.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.freshMaxSeenTwice.Get(at)
}
