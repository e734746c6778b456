package pace

import (
	"math"
	"time"
)

// What follows from the mean lateness of renewals. The shortest default lease leaves a worker 2.3 s. Joins
// stop long before, because each adds work for good, and a server that fails needs a reserve.
const (
	OnTime      = 40 * time.Millisecond  // up to here, nothing waits
	clientsWait = 100 * time.Millisecond // from here on, requests of clients do
	JoinsStop   = 120 * time.Millisecond
	slowest     = 600 * time.Millisecond // changes of owners have their lowest rate
)

// Behind returns the lateness from which workers may lose their leases, so that their silence says nothing.
func Behind(lease time.Duration) time.Duration { return max(lease/5, time.Second) }

// share returns 1 while renewals are on time, and less the later they are, down to 0 at limit.
func share(late, limit time.Duration) float64 {
	return min(max(float64(limit-late)/float64(limit-OnTime), 0), 1)
}

// meterPrior is how many punctual renewals a Meter assumes besides the real ones, so that a few say little.
const meterPrior = 10

// Meter is the mean lateness of recent renewals.
type Meter struct {
	Memory time.Duration // after which a renewal counts 1/e as much; 0 = half a second

	sum, weight float64
	at          time.Duration
}

// Add records that count renewals were late by so much. It may be negative.
func (m *Meter) Add(now, late time.Duration, count int) {
	m.advance(now)
	m.sum += float64(late) * float64(count)
	m.weight += float64(count)
}

// Get returns the mean, which is not negative. Without renewals, it falls to 0.
func (m *Meter) Get(now time.Duration) time.Duration {
	m.advance(now)
	return max(time.Duration(m.sum/(m.weight+meterPrior)), 0)
}

func (m *Meter) advance(now time.Duration) {
	if now <= m.at {
		return
	}
	memory := m.Memory
	if memory == 0 {
		memory = time.Second / 2
	}
	kept := math.Exp(-float64(now-m.at) / float64(memory))
	m.sum *= kept
	m.weight *= kept
	m.at = now
}

// Times of a Delay.
const (
	usualWindow = 5 * time.Minute // the shortest call counts for one to two of these
	usualShare  = 20              // a call that takes longer than this part of the lease is never usual
	delayKept   = 2 * time.Second
)

// Delay says how much longer than usual a server's calls to the leader take. What disks and links always need
// is no sign of load.
type Delay struct {
	began           time.Duration // of the present window
	least, previous time.Duration // the shortest call in it, and in the one before; 0 = none

	last, lastAt time.Duration
}

// Add records a call that has just ended.
func (d *Delay) Add(now, took, lease time.Duration) {
	if now-d.began >= usualWindow {
		d.began = now
		d.previous = d.least
		d.least = 0
	}
	if d.least == 0 || took < d.least {
		d.least = max(took, 1)
	}
	usual := min(d.least, lease/usualShare)
	if d.previous > 0 {
		usual = min(usual, d.previous)
	}
	d.last = max(took-2*usual, 0) // a call may have to wait for one of another server
	d.lastAt = now
}

// Get returns the delay of the last call, or 0 if that was long ago.
func (d *Delay) Get(now time.Duration) time.Duration {
	if now-d.lastAt > delayKept {
		return 0
	}
	return d.last
}

// Limits of Pause.
const (
	pauseStep = 10 * time.Millisecond // of lateness, for which a pause grows by the time of the request
	workMin   = time.Millisecond      // a write causes work on all servers
	pauseMax  = 250 * time.Millisecond
)

// Pause returns how long the next request of a client waits after one that has computed for so long.
func Pause(late, worked time.Duration) time.Duration {
	if late <= clientsWait {
		return 0
	}
	steps := float64(late-clientsWait) / float64(pauseStep)
	return min(time.Duration(steps*float64(max(worked, workMin))), pauseMax)
}
