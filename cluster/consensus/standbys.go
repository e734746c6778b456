package consensus

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
)

// Limits of what a leader sends to standbys (docs/internals/rules.md#s17).
const (
	// manyServers is the size from which a cluster limits the work for its standbys. It is more than can vote.
	manyServers = 12
	// After standbyBurst requests in a row, a standby gets one per gap. The gap grows with the cluster, so
	// that the leader's work does not.
	standbyBurst        = 4
	standbyGapPerServer = 2 * time.Millisecond
	standbyGapMax       = 250 * time.Millisecond
	// hurryFor is how long nothing is held back from a standby at which a caller waits.
	hurryFor = time.Second
)

// standbyPace limits the requests to each standby of a large cluster. raft would send each entry, and then the news
// of its commit, to each server by itself. More nodes also write more entries, so the requests would grow with the
// square of their number. No commit waits for a standby, which can as well get several entries at once.
type standbyPace struct {
	bulk bulkWindow

	mu      sync.Mutex
	servers map[raft.ServerID]*pace
}

// pace is that of one standby.
type pace struct {
	next      time.Time // of its next request, if there were no bursts
	hurriedAt time.Time
	hurried   wait.Notifier
}

// of returns the pace of a server. The caller must hold p.mu.
func (p *standbyPace) of(id raft.ServerID) *pace {
	if p.servers[id] == nil {
		p.servers[id] = new(pace)
	}
	return p.servers[id]
}

// holds reports whether requests to a server may be held back, until hurried closes.
func (p *standbyPace) holds(id raft.ServerID, servers []raft.Server) (hurried <-chan struct{}, ok bool) {
	isStandby := func(s raft.Server) bool { return s.ID == id && s.Suffrage != raft.Voter }
	if len(servers) < manyServers || !slices.ContainsFunc(servers, isStandby) {
		return nil, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.servers) > 2*len(servers) { // most of them have left
		clear(p.servers)
	}
	s := p.of(id)
	return s.hurried.Next(), time.Since(s.hurriedAt) >= hurryFor
}

// pause counts a request to a standby among so many servers, and returns how long the next one must wait.
func (p *standbyPace) pause(id raft.ServerID, servers int) time.Duration {
	gap := min(time.Duration(servers)*standbyGapPerServer, standbyGapMax)
	burst := standbyBurst * gap
	gap -= rand.N(gap / 4) // so that the standbys do not all answer at the same moment

	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.of(id)
	ahead := max(time.Until(s.next), 0)
	ahead = min(ahead, burst) + gap // no pause is longer than a gap
	s.next = time.Now().Add(ahead)
	return max(ahead-burst, 0)
}

// hurry ends the wait of a standby, and spares it the next ones.
func (p *standbyPace) hurry(id raft.ServerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.servers[id]; s != nil {
		s.hurriedAt = time.Now()
		s.hurried.Notify()
	}
}

// pacedServers returns the raft configuration, or nil if a request is not to be delayed whatever its receiver. A full
// request means that the receiver is catching up.
func (t *serialTransport) pacedServers(request *raft.AppendEntriesRequest) []raft.Server {
	r := t.raft.Load()
	if r == nil || len(request.Entries) >= entriesMax {
		return nil
	}
	return r.GetConfiguration().Configuration().Servers
}

// awaitTurn delays a large request to a standby until it fits the [bulkWindow]. The caller calls end after the answer.
func (t *serialTransport) awaitTurn(id raft.ServerID, request *raft.AppendEntriesRequest) (end func()) {
	bytes := 0
	for _, entry := range request.Entries {
		bytes += len(entry.Data)
	}
	if bytes < bulkBytes {
		return func() {}
	}
	hurried, held := t.standbys.holds(id, t.pacedServers(request))
	if !held {
		return func() {}
	}
	return t.standbys.bulk.takeTurn(bytes, hurried, t.closed)
}

// rest delays the next request to a standby that has had many.
func (t *serialTransport) rest(id raft.ServerID, answered *raft.AppendEntriesRequest) {
	servers := t.pacedServers(answered)
	hurried, held := t.standbys.holds(id, servers)
	if !held {
		return
	}
	select {
	case <-time.After(t.standbys.pause(id, len(servers))):
	case <-hurried:
	case <-t.closed:
	}
}

// sendNews sends the commit index to a follower.
func (t *serialTransport) sendNews(
	id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	err := t.NetworkTransport.AppendEntries(id, to, args, resp)
	if err == nil && resp.Success {
		t.rest(id, args)
	}
	return err
}

// Hurry sends a follower its next entries without delay, because a caller may be waiting for them there.
func (r *Runtime) Hurry(instance string) {
	if s := r.server.Load(); s != nil {
		s.trans.standbys.hurry(raft.ServerID(instance))
	}
}

// LearnHeartbeat records the heartbeat with which a follower runs. It must not be called before Open.
func (r *Runtime) LearnHeartbeat(instance string, heartbeat time.Duration) {
	r.server.Load().trans.trips.setSwitched(raft.ServerID(instance), heartbeat == tuning.Longest)
}

// FirstHeartbeat returns the heartbeat with which a node that has just joined should run. In a large cluster,
// it will probably stay a standby, and is spared a restart of raft.
func (t *Term) FirstHeartbeat() time.Duration {
	if len(t.Servers()) >= manyServers {
		return tuning.Longest
	}
	return t.runtime.View().Heartbeat.Timeout
}
