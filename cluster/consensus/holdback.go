package consensus

import (
	"time"

	"github.com/hashicorp/raft"
)

// holdBackHeartbeats is for how long a doubtful voter lets the others stand for election first.
const holdBackHeartbeats = 4

// lostLead is a term that this node has led, and when that ended.
type lostLead struct {
	term uint64
	at   time.Time
}

// holdsBack reports whether this node should not yet ask for votes in a term: it is slow, or has just lost
// contact with its majority (docs/internals/rules.md#s33). A leader on a bad link would otherwise win
// again and again, because its log is the longest.
func (r *Runtime) holdsBack(s *server, term uint64) bool {
	hold := holdBackHeartbeats * s.heartbeat
	lost := r.lostLead.Load()
	// A leader that has yielded cannot win unless a majority writes its vote, and then it may as well.
	if lost != nil && lost.term+1 == term && lost.term != s.trans.yielded.Load() && time.Since(lost.at) < hold {
		return true
	}
	n := r.View().Node(r.cfg.Node)
	return n != nil && n.Slow() && time.Since(s.raft.LastContact()) < hold
}

// RequestPreVote asks a voter whether it would vote for this node, unless this node holds back. It
// asks on a new stream, because raft asks only once.
func (t *serialTransport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if holdsBack := t.holdsBack.Load(); holdsBack != nil && (*holdsBack)(args.Term) {
		resp.Term, resp.Granted = args.Term, false
		return nil
	}
	t.generations.begin(id, args.Term)
	return t.NetworkTransport.RequestPreVote(id, to, args, resp)
}
