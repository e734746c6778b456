package consensus

import (
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
)

// streamMaxIdle is how long a dialed stream may be idle and still be reused. A firewall may silently drop an
// idle stream, and a request on it would wait for its whole timeout. Heartbeats keep their stream from becoming
// stale.
const streamMaxIdle = 2 * tuning.Longest / tuning.HeartbeatsSent

// streamGenerations invalidates the pooled streams to a server. Each server has a counter, its generation, and a stream
// may be reused only if it was dialed in the current one (docs/internals/rules.md#s17). raft's pool cannot be
// emptied for one server, so an outdated [dialedStream] replaces its own connection. The zero value is ready to
// use.
type streamGenerations struct {
	mu      sync.Mutex
	servers map[raft.ServerID]streamGeneration
}

type streamGeneration struct {
	number uint64
	term   uint64 // the raft term for which the generation was started
}

// current returns the number of a server's current generation.
func (g *streamGenerations) current(id raft.ServerID) uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.servers[id].number
}

// invalidate makes all streams to a server outdated, for an election in the given term.
func (g *streamGenerations) invalidate(id raft.ServerID, term uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.advanceGeneration(id, term)
}

// invalidateOncePerTerm is like invalidate, but does nothing if that was already done for the given term.
func (g *streamGenerations) invalidateOncePerTerm(id raft.ServerID, term uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if term > g.servers[id].term {
		g.advanceGeneration(id, term)
	}
}

// invalidateAfterFailure is called when a stream has failed. It invalidates all streams of the same generation
// to that server, because they are probably dead too.
func (g *streamGenerations) invalidateAfterFailure(id raft.ServerID, number uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if present := g.servers[id]; present.number == number {
		g.advanceGeneration(id, present.term)
	}
}

// advanceGeneration increments a server's generation, so that its pooled streams must dial again. The caller
// must hold g.mu.
func (g *streamGenerations) advanceGeneration(id raft.ServerID, term uint64) {
	if g.servers == nil {
		g.servers = map[raft.ServerID]streamGeneration{}
	}
	g.servers[id] = streamGeneration{g.servers[id].number + 1, term}
}

// RequestVote asks for a vote on a stream that was dialed for this election, because raft asks only once.
func (t *serialTransport) RequestVote(
	id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	if args.LeadershipTransfer { // in other elections, RequestPreVote has just dialed a new stream
		t.generations.invalidate(id, args.Term)
	}
	return t.NetworkTransport.RequestVote(id, to, args, resp)
}

// TimeoutNow tells a voter to start an election. It tries a pooled stream first, because a leader may be
// handing over for the very reason that it cannot dial. If that stream is dead, it tries a new one.
func (t *serialTransport) TimeoutNow(
	id raft.ServerID, to raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse,
) error {
	term := t.leadingTerm()
	began := time.Now()
	err := t.NetworkTransport.TimeoutNow(id, to, args, resp)
	_, down := errors.AsType[dialError](err)
	// Retry only promptly and in the same term: TimeoutNow carries no term, so a late one would depose the next
	// leader.
	if err == nil || down || time.Since(began) > t.heartbeatInterval() || t.leadingTerm() != term {
		return err
	}
	return t.NetworkTransport.TimeoutNow(id, to, args, resp)
}
