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
	mu      sync.Mutex
	began   time.Time // of the term
	servers map[raft.ServerID]*answers
}

// answers records one server's answers to heartbeats.
type answers struct {
	took []time.Duration // newest last, at most tripsKept
	next wait.Notifier   // notified at each answer, and when a heartbeat is due at once
	last time.Time       // of the newest answer
	due  time.Time       // when the next heartbeat is to be sent
	// fastest is the shortest round trip of the term. Unlike took, it does not grow while the link stays full.
	fastest time.Duration
	// standby is the number of rounds in a row in which the server was no voter.
	standby int
	missed  bool // the last heartbeat has failed
	// switched says that it has reported the longest heartbeat, and voted that it has had or been promised a vote.
	switched, voted bool
}

// of returns the answers of a server. The caller must hold t.mu.
func (t *roundTrips) of(id raft.ServerID) *answers {
	if t.servers[id] == nil {
		t.servers[id] = new(answers)
	}
	return t.servers[id]
}

func (t *roundTrips) add(id raft.ServerID, took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.of(id)
	if a.missed {
		// The server may have restarted, or lost its vote while it was away. Then it still runs with the
		// heartbeat of a voter, and needs its time to switch.
		a.missed = false
		a.switched = false
		a.standby = 0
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

// miss records that a heartbeat has failed.
func (t *roundTrips) miss(id raft.ServerID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.of(id).missed = true
}

// pause returns how long to wait before the next heartbeat to a server, so that one is
// sent per interval. Those to all servers are due at the same moments, so that the leader wakes once for them.
func (t *roundTrips) pause(id raft.ServerID, interval time.Duration) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	a, now := t.of(id), time.Now()
	if a.due.Before(now) {
		a.due = now
	}
	pause := a.due.Sub(now)
	if a.standby > standbyRounds {
		interval = tuning.Longest / tuning.HeartbeatsSent
	}
	a.due = beat.After(t.began, a.due, interval)
	return pause
}

// countRound records whether a server votes or is about to. A new voter gets a heartbeat
// at once, because the leader needs its answer to keep its lease.
func (t *roundTrips) countRound(id raft.ServerID, votes bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.of(id)
	if !votes {
		a.standby++
		// The report of a server that is about to vote may be older than its switch back.
		if a.switched && !a.voted {
			a.standby = standbyRounds + 1
		}
		return
	}
	a.voted = true
	if a.standby > standbyRounds {
		a.due = time.Time{}
		a.next.Notify()
	}
	a.standby = 0
}

// setSwitched records whether a server runs with the heartbeat of a standby.
func (t *roundTrips) setSwitched(id raft.ServerID, switched bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.of(id).switched = switched
}

// nextAnswer returns a channel that is closed at the next answer of a server.
func (t *roundTrips) nextAnswer(id raft.ServerID) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.of(id).next.Next()
}

// to returns the round trip to a server, or 0 until there are enough heartbeats.
func (t *roundTrips) to(id raft.ServerID) time.Duration {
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
		a.next.Notify() // release those who waited in the last term
	}
	t.servers = map[raft.ServerID]*answers{}
	t.began = time.Now()
}
