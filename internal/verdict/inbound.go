package verdict

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
)

// inbound is what the other voters say when they try to reach the leader. raft and the probes use only
// streams that the leader opens, but renewals, reports and forwarded writes need the other direction.
type inbound struct {
	asked  time.Time
	turn   int
	voters []*callBack
}

// callBack is the outcome of one voter's attempts.
type callBack struct {
	instance string
	asking   bool
	failures int // in a row
	why      string
}

// askCallBacks makes one voter a second call this node, and all of them once one has failed.
func (e *Examiner) askCallBacks() (echoes []Echo) {
	in := &e.inbound
	var due []*callBack
	for _, s := range e.cfg.Servers() {
		if !s.Votes || s.Instance == e.cfg.Instance {
			continue
		}
		c := &callBack{instance: s.Instance}
		if i := slices.IndexFunc(in.voters, func(old *callBack) bool { return old.instance == s.Instance }); i >= 0 {
			c = in.voters[i]
		}
		due = append(due, c)
	}
	in.voters = due
	doubt := slices.ContainsFunc(due, func(c *callBack) bool { return c.failures > 0 })
	if len(due) < 2 || !doubt && e.since(in.asked) < echoEvery-ExamineEvery/2 {
		return nil
	}
	in.asked = e.cfg.Now()
	in.turn++
	if !doubt {
		due = []*callBack{due[in.turn%len(due)]}
	}
	for _, c := range due {
		if !c.asking {
			c.asking = true
			echoes = append(echoes, Echo{c.instance, rpc.EchoRequest{Peer: e.cfg.Instance}, c.record})
		}
	}
	return echoes
}

func (c *callBack) record(outcome Echoed) {
	c.asking = false
	if outcome.Answer == nil || outcome.Answer.PeerFailure == "" {
		c.failures = 0
		return
	}
	c.why = outcome.Answer.PeerFailure
	c.failures++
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
