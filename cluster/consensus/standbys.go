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
	// largeClusterSize is the cluster size from which requests to standbys are rate-limited. It exceeds the
	// largest possible number of voters.
	largeClusterSize = 12
	// After standbyBurst requests in a row, the leader leaves a gap between its requests to a standby. The gap grows
	// with the number of servers, so that the leader's total rate of requests does not.
	standbyBurst        = 4
	standbyGapPerServer = 2 * time.Millisecond
	standbyGapMax       = 250 * time.Millisecond
	// limitExemptionTime is how long [Runtime.Hurry] lifts the limits for a standby.
	limitExemptionTime = time.Second
)

// standbyLimiter limits the rate of requests to each standby of a large cluster. Otherwise every entry would cost
// two requests to every server: the entry and its commit notice. More nodes also write more entries, so the
// requests would grow with the square of the cluster's size. No commit waits for a standby, so it can just as well
// get its entries in batches.
type standbyLimiter struct {
	bulkWindow bulkWindow

	mu      sync.Mutex
	servers map[raft.ServerID]*standbyLimit
}

// standbyLimit is the rate limiter's state for one standby.
type standbyLimit struct {
	nextAllowedAt time.Time // when the next request would be allowed without a burst
	liftedAt      time.Time
	lifted        wait.Notifier
}

// limitFor returns the limiter's state for a server. The caller must hold p.mu.
func (p *standbyLimiter) limitFor(id raft.ServerID) *standbyLimit {
	if p.servers[id] == nil {
		p.servers[id] = new(standbyLimit)
	}
	return p.servers[id]
}

// isLimited reports whether requests to a server are rate-limited. The returned channel is closed when the
// limit is lifted, and the caller must then stop waiting.
func (p *standbyLimiter) isLimited(id raft.ServerID, servers []raft.Server) (hurried <-chan struct{}, ok bool) {
	isStandby := func(s raft.Server) bool { return s.ID == id && s.Suffrage != raft.Voter }
	if len(servers) < largeClusterSize || !slices.ContainsFunc(servers, isStandby) {
		return nil, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.servers) > 2*len(servers) { // most tracked servers have left the cluster
		clear(p.servers)
	}
	s := p.limitFor(id)
	return s.lifted.Next(), time.Since(s.liftedAt) >= limitExemptionTime
}

// reserveRequest counts a request to a standby, and returns how long the next request must wait. servers is the
// cluster's size.
func (p *standbyLimiter) reserveRequest(id raft.ServerID, servers int) time.Duration {
	gap := min(time.Duration(servers)*standbyGapPerServer, standbyGapMax)
	burst := standbyBurst * gap
	gap -= rand.N(gap / 4) // so that the standbys do not all answer at the same moment

	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.limitFor(id)
	ahead := max(time.Until(s.nextAllowedAt), 0)
	ahead = min(ahead, burst) + gap // no pause is longer than a gap
	s.nextAllowedAt = time.Now().Add(ahead)
	return max(ahead-burst, 0)
}

// liftLimit ends the current delay of requests to a standby, and prevents further delays for
// limitExemptionTime.
func (p *standbyLimiter) liftLimit(id raft.ServerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.servers[id]; s != nil {
		s.liftedAt = time.Now()
		s.lifted.Notify()
	}
}

// serversForLimiter returns the raft configuration to pass to isLimited. For a request with the maximum number of
// entries it returns nil, which turns the limit off, because the receiver is catching up.
func (t *serialTransport) serversForLimiter(request *raft.AppendEntriesRequest) []raft.Server {
	r := t.raft.Load()
	if r == nil || len(request.Entries) >= maxAppendEntries {
		return nil
	}
	return r.GetConfiguration().Configuration().Servers
}

// awaitBulkWindow delays a large request to a standby until it fits the [bulkWindow]. The caller calls end
// after the answer.
func (t *serialTransport) awaitBulkWindow(id raft.ServerID, request *raft.AppendEntriesRequest) (end func()) {
	bytes := 0
	for _, entry := range request.Entries {
		bytes += len(entry.Data)
	}
	if bytes < bulkRequestMinBytes {
		return func() {}
	}
	hurried, held := t.standbyLimiter.isLimited(id, t.serversForLimiter(request))
	if !held {
		return func() {}
	}
	return t.standbyLimiter.bulkWindow.acquire(bytes, hurried, t.closed)
}

// throttle blocks after a request to a standby until the rate limit allows the next one.
func (t *serialTransport) throttle(id raft.ServerID, answered *raft.AppendEntriesRequest) {
	servers := t.serversForLimiter(answered)
	hurried, held := t.standbyLimiter.isLimited(id, servers)
	if !held {
		return
	}
	select {
	case <-time.After(t.standbyLimiter.reserveRequest(id, len(servers))):
	case <-hurried:
	case <-t.closed:
	}
}

// sendCommitNotice sends the commit index to a follower.
func (t *serialTransport) sendCommitNotice(
	id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	err := t.NetworkTransport.AppendEntries(id, to, args, resp)
	if err == nil && resp.Success {
		t.throttle(id, args)
	}
	return err
}

// Hurry briefly lifts the rate limit for a follower, because a client of that follower may be waiting for new entries.
func (r *Runtime) Hurry(instance string) {
	if s := r.server.Load(); s != nil {
		s.trans.standbyLimiter.liftLimit(raft.ServerID(instance))
	}
}

// LearnHeartbeat records the heartbeat timeout that a follower has reported. It must not be called before Open.
func (r *Runtime) LearnHeartbeat(instance string, heartbeat time.Duration) {
	r.server.Load().trans.heartbeats.setStandbyTimeout(raft.ServerID(instance), heartbeat == tuning.Longest)
}

// FirstHeartbeat returns the heartbeat timeout for a node that has just joined. In a large cluster the node will
// probably stay a standby, so it gets a standby's timeout at once, which saves a restart of raft.
func (t *Term) FirstHeartbeat() time.Duration {
	if len(t.Servers()) >= largeClusterSize {
		return tuning.Longest
	}
	return t.runtime.View().Heartbeat.Timeout
}
