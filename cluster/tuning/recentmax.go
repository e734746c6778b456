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

	mu       sync.Mutex
	began    time.Time // start of the current window
	now, old time.Duration
}

// Add records a duration that was measured at the given time.
func (r *RecentMax) Add(at time.Time, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.advance(at)
	r.now = max(r.now, took)
}

// Get returns the maximum as of the given time.
func (r *RecentMax) Get(at time.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.advance(at)
	return max(r.now, r.old)
}

func (r *RecentMax) advance(at time.Time) {
	age, window := at.Sub(r.began), cmp.Or(r.Window, time.Minute)
	if age < window {
		return
	}
	r.old = 0
	if age < 2*window {
		r.old = r.now
	}
	r.began, r.now = at, 0
}

// RepeatedMax is like [RecentMax], but tracks the longest duration that was reached twice. A single stall is not
// worth a new heartbeat timeout: it costs at most one election, and so may the change. The second stall is
// remembered only for the window [Brief].
type RepeatedMax struct {
	mu                 sync.Mutex
	last               time.Time // end of the last measurement
	once, twice, fresh RecentMax
}

// Add records a duration that ended at the given time. The part that overlaps the previous measurement is ignored,
// because both may have waited for the same stall.
func (r *RepeatedMax) Add(at time.Time, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	took, r.last = min(took, at.Sub(r.last)), at
	r.twice.Window, r.fresh.Window = Brief, Fresh
	r.fresh.Add(at, min(took, r.once.Get(at)))
	r.twice.Add(at, min(took, r.once.Get(at)))
	r.once.Add(at, took)
}

// Get returns the maximum as of the given time.
func (r *RepeatedMax) Get(at time.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.twice.Get(at)
}

// GetFresh is like Get, for the window [Fresh].
func (r *RepeatedMax) GetFresh(at time.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.fresh.Get(at)
}
