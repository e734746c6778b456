package consensus

import (
	"time"

	"github.com/hashicorp/raft"
)

// campaignDelayTimeouts is for how many heartbeat timeouts a voter lets the others campaign first; see
// [Runtime.shouldDelayCampaign].
const campaignDelayTimeouts = 4

// lostLeadership records the term in which this node lost leadership, and when.
type lostLeadership struct {
	term uint64
	at   time.Time
}

// shouldDelayCampaign reports whether this node should not yet ask for votes in a term, because it is slow or has
// just lost leadership (docs/internals/rules.md#s33).
//
// Suppose that leader n1 has a bad link, and so loses its majority. Its log is the longest, so it would likely win
// the next election and lose its majority again. The delay lets n2 or n3 win instead.
func (r *Runtime) shouldDelayCampaign(s *server, term uint64) bool {
	hold := campaignDelayTimeouts * s.heartbeatTimeout
	lost := r.lostLeadership.Load()
	// A leader that stepped down because no majority could write needs no delay. It can win only if a majority writes
	// its votes, and then the fault is over.
	if lost != nil && lost.term+1 == term && lost.term != s.trans.steppedDownTerm.Load() && time.Since(lost.at) < hold {
		return true
	}
	n := r.View().Node(r.cfg.Node)
	return n != nil && n.Slow() && time.Since(s.raft.LastContact()) < hold
}

// RequestPreVote asks a voter whether it would vote for this node. While this node delays its campaign, it returns
// a refusal without asking. It dials a new stream, because raft asks only once and a pooled stream may be dead.
func (t *serialTransport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if delay := t.shouldDelayCampaign.Load(); delay != nil && (*delay)(args.Term) {
		resp.Term, resp.Granted = args.Term, false
		return nil
	}
	t.generations.invalidate(id, args.Term)
	return t.NetworkTransport.RequestPreVote(id, to, args, resp)
}
