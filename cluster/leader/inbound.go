package leader

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
)

// inbound is what the other voters say when they try to reach the leader. raft and the probes use only
// streams that the leader opens, but renewals, reports and forwarded writes need the other direction.
type inbound struct {
	asked  time.Time
	turn   int
	voters map[raft.ServerID]*callBack
}

// callBack is the outcome of one voter's attempts.
type callBack struct {
	asking   bool
	failures int // in a row
	why      string
}

// askCallBacks makes one voter a second call this node, and all of them once one has failed.
func (e *examiner) askCallBacks(ctx context.Context) {
	in, self := &e.inbound, e.Consensus.Instance()
	known, doubt := map[raft.ServerID]*callBack{}, false
	var order []raft.ServerID
	for _, s := range e.term.Servers() {
		if s.Suffrage != raft.Voter || string(s.ID) == self {
			continue
		}
		c := in.voters[s.ID]
		if c == nil {
			c = new(callBack)
		}
		known[s.ID], order, doubt = c, append(order, s.ID), doubt || c.failures > 0
	}
	if in.voters = known; len(order) < 2 || !doubt && time.Since(in.asked) < echoEvery-examineEvery/2 {
		return
	}
	if in.asked, in.turn = time.Now(), in.turn+1; !doubt {
		order = []raft.ServerID{order[in.turn%len(order)]}
	}
	for _, id := range order {
		c := known[id]
		if c.asking {
			continue
		}
		c.asking = true
		e.echo(ctx, string(id), rpc.EchoRequest{Peer: self}, func(answer rpc.EchoAnswer, _ time.Duration, err error) {
			if c.asking, c.why = false, answer.PeerFailure; err != nil || c.why == "" {
				c.failures = 0
			} else {
				c.failures++
			}
		})
	}
}

// whyUnreachable returns why a majority of the voters cannot reach this node, or "".
func (in *inbound) whyUnreachable() (why string) {
	failing := 0
	for _, c := range in.voters {
		if c.failures > 0 {
			failing++
		}
		if c.failures >= yieldFailures {
			why = "the other voters cannot reach it: " + c.why
		}
	}
	if failing <= (len(in.voters)+1)/2 {
		return ""
	}
	return why
}
