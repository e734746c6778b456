package consensus

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// sharedLink is the link of a leader, with one queue for all that it sends.
type sharedLink struct {
	megabits int // per second

	mu      sync.Mutex
	free    time.Time
	longest time.Duration // that anything has waited
}

func (l *sharedLink) send(bytes int) {
	l.mu.Lock()
	wait := max(time.Until(l.free), 0) + time.Duration(bytes*8/l.megabits)*time.Microsecond
	l.free = time.Now().Add(wait)
	l.longest = max(l.longest, wait)
	l.mu.Unlock()
	time.Sleep(wait)
}

// A large entry must reach all standbys well within a lease if only their disks are slow. On a thin link, it must
// not delay the heartbeats by as much as their timeout. One of the two voters is slow.
func TestBulkWindowFollowsLink(t *testing.T) {
	const entry, timeout, disk = 40_000, 300 * time.Millisecond, 50 * time.Millisecond
	for _, c := range []struct {
		standbys, megabits int
		within             time.Duration
	}{
		{100, 1000, time.Second},
		{1000, 1000, 1500 * time.Millisecond},
		{1000, 100, 5 * time.Second},
		{100, 10, 4 * time.Second},
		{40, 3, 5 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			var w bulkWindow
			var voters, standbys sync.WaitGroup
			link := &sharedLink{megabits: c.megabits}
			for _, slowness := range []time.Duration{0, 200 * time.Millisecond} {
				voters.Go(func() {
					for began := time.Now(); time.Since(began) < 3*c.within; time.Sleep(timeout / 4) {
						sent := time.Now()
						link.send(100)
						time.Sleep(slowness)
						w.observeHeartbeat(sent, time.Since(sent))
					}
				})
			}
			for range 3 {
				began := time.Now()
				for range c.standbys {
					standbys.Go(func() {
						end := w.acquire(entry, nil, nil)
						link.send(entry)
						time.Sleep(disk)
						end()
					})
				}
				standbys.Wait()
				if took := time.Since(began); took > c.within {
					t.Errorf("%+v: the last standby has the entry after %v", c, took)
				}
			}
			voters.Wait()
			if link.longest >= timeout*3/4 { // a quarter passes between two heartbeats
				t.Errorf("%+v: the link had a queue of %v", c, link.longest)
			}
		})
	}
}
