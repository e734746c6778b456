package consensus

import (
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
)

// staleAfter is how long a dialed stream may be idle and still be used. A firewall may have dropped it
// without a reset, and a request would wait for its whole timeout. Heartbeats come at least twice as often.
const staleAfter = 2 * tuning.Longest / tuning.HeartbeatsSent

// generations tells which of the pooled streams to a server may still be used: those that were dialed in
// its present generation (docs/internals/rules.md#s17). raft's pool cannot be emptied for one server, so
// a [pacedStream] replaces its own connection. The zero value is ready to use.
type generations struct {
	mu      sync.Mutex
	servers map[raft.ServerID]generation
}

type generation struct {
	number uint64
	term   uint64 // for which it was begun
}

// of returns the number of a server's present generation.
func (g *generations) of(id raft.ServerID) uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.servers[id].number
}

// begin retires all streams to a server, for an election in the given term.
func (g *generations) begin(id raft.ServerID, term uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.next(id, term)
}

// enter retires all streams to a server, unless that was already done for the given term.
func (g *generations) enter(id raft.ServerID, term uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if term > g.servers[id].term {
		g.next(id, term)
	}
}

// failed retires the generation of a stream that has failed, because the others probably share its fate.
func (g *generations) failed(id raft.ServerID, number uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if present := g.servers[id]; present.number == number {
		g.next(id, present.term)
	}
}

// next begins a generation. The caller must hold g.mu.
func (g *generations) next(id raft.ServerID, term uint64) {
	if g.servers == nil {
		g.servers = map[raft.ServerID]generation{}
	}
	g.servers[id] = generation{g.servers[id].number + 1, term}
}

// RequestVote asks for a vote on a stream that was dialed for this election, because raft asks only once.
func (t *serialTransport) RequestVote(
	id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	if args.LeadershipTransfer { // any other election has just begun with a pre-vote
		t.generations.begin(id, args.Term)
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
	// The request has no term, so a late one would depose whoever leads by then.
	if err == nil || down || time.Since(began) > t.interval() || t.leadingTerm() != term {
		return err
	}
	return t.NetworkTransport.TimeoutNow(id, to, args, resp)
}
