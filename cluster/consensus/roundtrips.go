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

// tripsKept is how many heartbeats are kept to estimate the round trip to a server. The
// shortest one counts, because the others also waited for a write or for the processor.
const tripsKept = 32

// roundTrips records the round trips of the heartbeats that this node has sent in its
// current or last term.
type roundTrips struct {
	mu        sync.Mutex
	termStart time.Time // when the term began
	servers   map[raft.ServerID]*heartbeatStats
}

// heartbeatStats records one server's answers to heartbeats.
type heartbeatStats struct {
	took []time.Duration // recent round-trip times, newest last, at most tripsKept
	next wait.Notifier   // notified at each answer, and when a heartbeat is due at once
	last time.Time       // when the newest answer arrived
	due  time.Time       // when the next heartbeat is to be sent
	// fastest is the shortest round trip of the whole term, so it does not rise while the link is congested.
	fastest time.Duration
	// standbyCount is how many calls of recordSuffrage in a row have found the server to be a standby.
	// Above standbyRounds, the server gets fewer heartbeats; hasStandbyTimeout can skip the count ahead.
	standbyCount int
	missed       bool // the last heartbeat has failed
	// hasStandbyTimeout is true if the server has reported that it uses the longest heartbeat timeout. wasVoter is
	// true if, in this term, it has been a voter or was about to be promoted.
	hasStandbyTimeout, wasVoter bool
}

// of returns the answers of a server. The caller must hold t.mu.
func (t *roundTrips) of(id raft.ServerID) *heartbeatStats {
	if t.servers[id] == nil {
		t.servers[id] = new(heartbeatStats)
	}
	return t.servers[id]
}

func (t *roundTrips) add(id raft.ServerID, took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.of(id)
	if a.missed {
		// The server may have restarted, or been demoted while it was unreachable. It may then still use a voter's
		// heartbeat timeout, so send heartbeats at the full rate until it has had time to switch.
		a.missed = false
		a.hasStandbyTimeout = false
		a.standbyCount = 0
		a.due = time.Time{}
	}
	if len(a.took) == 0 || took < a.fastest {
		a.fastest = took
	}
	a.last = time.Now()
	a.took = append(a.took, took)
	a.took = a.took[max(len(a.took)-tripsKept, 0):]
	a.next.Notify()
}

// fastest returns the shortest round trip to a server in this term, if it has answered.
func (t *roundTrips) fastest(id raft.ServerID) (took time.Duration, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.of(id)
	return a.fastest, len(a.took) > 0
}

// lastAnswer returns when a server last answered a heartbeat, or zero.
func (t *roundTrips) lastAnswer(id raft.ServerID) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.of(id).last
}

// recordMiss records that a heartbeat has failed.
func (t *roundTrips) recordMiss(id raft.ServerID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.of(id).missed = true
}

// pause returns how long to wait before the next heartbeat to a server, so that one is sent per interval. The
// heartbeats to all servers are aligned, so that the leader wakes up once for all of them.
func (t *roundTrips) pause(id raft.ServerID, interval time.Duration) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	a, now := t.of(id), time.Now()
	if a.due.Before(now) {
		a.due = now
	}
	pause := a.due.Sub(now)
	if a.standbyCount > standbyRounds {
		interval = tuning.Longest / tuning.HeartbeatsSent
	}
	a.due = beat.After(t.termStart, a.due, interval)
	return pause
}

// recordSuffrage records whether a server votes or is about to. A new voter gets a heartbeat
// at once, because the leader needs its answer to keep its lease.
func (t *roundTrips) recordSuffrage(id raft.ServerID, votes bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.of(id)
	if !votes {
		a.standbyCount++
		// Trust the report only if the server was never a voter in this term. Otherwise the server may have switched
		// back to a voter's timeout since it reported.
		if a.hasStandbyTimeout && !a.wasVoter {
			a.standbyCount = standbyRounds + 1
		}
		return
	}
	a.wasVoter = true
	if a.standbyCount > standbyRounds {
		a.due = time.Time{}
		a.next.Notify()
	}
	a.standbyCount = 0
}

// setStandbyTimeout records whether a server uses the long heartbeat timeout of a standby.
func (t *roundTrips) setStandbyTimeout(id raft.ServerID, hasStandbyTimeout bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.of(id).hasStandbyTimeout = hasStandbyTimeout
}

// nextAnswer returns a channel that is closed at the next answer of a server.
func (t *roundTrips) nextAnswer(id raft.ServerID) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.of(id).next.Next()
}

// estimate returns the round trip to a server, or 0 until there are enough heartbeats.
func (t *roundTrips) estimate(id raft.ServerID) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.of(id)
	if len(a.took) < tripsKept {
		return 0
	}
	return slices.Min(a.took)
}

// reset forgets all round trips at the start of a term.
func (t *roundTrips) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.servers {
		a.next.Notify() // wake the goroutines that are still waiting from the last term
	}
	t.servers = map[raft.ServerID]*heartbeatStats{}
	t.termStart = time.Now()
}
