package consensus

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
)

// roundTripSamples is how many round-trip times are kept per server. The estimate is their minimum, because
// longer ones include waits for the disk or the CPU.
const roundTripSamples = 32

// heartbeatTracker times and schedules the heartbeats that this node sends as leader. It is reset at the start
// of each term.
type heartbeatTracker struct {
	mu        sync.Mutex
	termStart time.Time // when the term began
	servers   map[raft.ServerID]*heartbeatStats
}

// heartbeatStats records one server's answers to heartbeats.
type heartbeatStats struct {
	roundTrips    []time.Duration // recent round-trip times, newest last, at most roundTripSamples
	answeredOrDue wait.Notifier   // notified at each answer, and when a heartbeat is due at once
	lastAnswerAt  time.Time       // when the newest answer arrived
	nextSendAt    time.Time       // when the next heartbeat is to be sent
	// minRoundTrip is the shortest round trip of the whole term, so it does not rise while the link is congested.
	minRoundTrip time.Duration
	// checksAsStandby is how many calls of recordSuffrage in a row have found the server to be a standby. Once it
	// exceeds standbyChecksMin, the server gets fewer heartbeats. The count can jump to that point when the server
	// reports a standby's timeout.
	checksAsStandby int
	lastFailed      bool // the last heartbeat has failed
	// hasStandbyTimeout is true if the server has reported that it uses the longest heartbeat timeout. wasVoter is
	// true if, in this term, it has been a voter or was about to be promoted.
	hasStandbyTimeout, wasVoter bool
}

// statsFor returns a server's statistics, and creates them if necessary. The caller must hold t.mu.
func (t *heartbeatTracker) statsFor(id raft.ServerID) *heartbeatStats {
	if t.servers[id] == nil {
		t.servers[id] = new(heartbeatStats)
	}
	return t.servers[id]
}

func (t *heartbeatTracker) recordAnswer(id raft.ServerID, took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.statsFor(id)
	if a.lastFailed {
		// The server may have restarted, or been demoted while it was unreachable. It may then still use a voter's
		// heartbeat timeout, so send heartbeats at the full rate until it has had time to switch.
		a.lastFailed = false
		a.hasStandbyTimeout = false
		a.checksAsStandby = 0
		a.nextSendAt = time.Time{}
	}
	if len(a.roundTrips) == 0 || took < a.minRoundTrip {
		a.minRoundTrip = took
	}
	a.lastAnswerAt = time.Now()
	a.roundTrips = append(a.roundTrips, took)
	a.roundTrips = a.roundTrips[max(len(a.roundTrips)-roundTripSamples, 0):]
	a.answeredOrDue.Notify()
}

// minRoundTrip returns the shortest round trip to a server in this term, if it has answered.
func (t *heartbeatTracker) minRoundTrip(id raft.ServerID) (took time.Duration, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.statsFor(id)
	return a.minRoundTrip, len(a.roundTrips) > 0
}

// lastAnswer returns when a server last answered a heartbeat, or zero.
func (t *heartbeatTracker) lastAnswer(id raft.ServerID) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.statsFor(id).lastAnswerAt
}

// recordMiss records that a heartbeat has failed.
func (t *heartbeatTracker) recordMiss(id raft.ServerID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.statsFor(id).lastFailed = true
}

// scheduleNext returns how long to wait before the next heartbeat to a server, so that one is sent per interval. The
// heartbeats to all servers are aligned, so that the leader wakes up once for all of them.
func (t *heartbeatTracker) scheduleNext(id raft.ServerID, interval time.Duration) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.statsFor(id)
	now := time.Now()
	if a.nextSendAt.Before(now) {
		a.nextSendAt = now
	}
	pause := a.nextSendAt.Sub(now)
	if a.checksAsStandby > standbyChecksMin {
		interval = tuning.Longest / tuning.HeartbeatsSent
	}
	a.nextSendAt = beat.After(t.termStart, a.nextSendAt, interval)
	return pause
}

// recordSuffrage records whether a server votes or is about to. A new voter gets a heartbeat
// at once, because the leader needs its answer to keep its lease.
func (t *heartbeatTracker) recordSuffrage(id raft.ServerID, votes bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.statsFor(id)
	if !votes {
		a.checksAsStandby++
		// Trust the report only if the server was never a voter in this term. Otherwise the server may have switched
		// back to a voter's timeout since it reported.
		if a.hasStandbyTimeout && !a.wasVoter {
			a.checksAsStandby = standbyChecksMin + 1
		}
		return
	}
	a.wasVoter = true
	if a.checksAsStandby > standbyChecksMin {
		a.nextSendAt = time.Time{}
		a.answeredOrDue.Notify()
	}
	a.checksAsStandby = 0
}

// setStandbyTimeout records whether a server uses the long heartbeat timeout of a standby.
func (t *heartbeatTracker) setStandbyTimeout(id raft.ServerID, hasStandbyTimeout bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.statsFor(id).hasStandbyTimeout = hasStandbyTimeout
}

// nextAnswer returns a channel that is closed at the next answer of a server.
func (t *heartbeatTracker) nextAnswer(id raft.ServerID) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.statsFor(id).answeredOrDue.Next()
}

// estimateRoundTrip returns the round trip to a server, or 0 until there are enough heartbeats.
func (t *heartbeatTracker) estimateRoundTrip(id raft.ServerID) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.statsFor(id)
	if len(a.roundTrips) < roundTripSamples {
		return 0
	}
	return slices.Min(a.roundTrips)
}

// reset forgets all round trips at the start of a term.
func (t *heartbeatTracker) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.servers {
		a.answeredOrDue.Notify() // wake the goroutines that are still waiting from the last term
	}
	t.servers = map[raft.ServerID]*heartbeatStats{}
	t.termStart = time.Now()
}
