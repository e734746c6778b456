package leader

import (
	"cmp"
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/placement"
)

// When a leader hands over because of its own trouble (docs/internals/rules.md#s33).
const (
	yieldFailures = 2               // consecutive failed probes
	yieldEvery    = 2 * time.Second // between two attempts
	// cutOffEvery is the time between two hand-overs of one node that knows no fit successor: it cannot probe
	// the voters, or their passes have stalled, too. The next leader may fare no better.
	cutOffEvery = time.Minute
)

// voterHealth is what the probes say about the voters.
type voterHealth struct {
	own reconcile.Probed
	fit []raft.Server // the others that could lead
	// silent is for how many probes in a row no majority has answered. raft still hears one, or
	// the term would end, so the fault is probably here.
	silent int
}

func (t *leadership) voterHealth(view *fsm.View) (v voterHealth) {
	nodes := consensus.NodesByInstance(view)
	voters, silent, failures := 0, 0, 0
	for _, s := range t.term.Servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		n := nodes[string(s.ID)]
		if n == nil {
			continue
		}
		switch seen := t.leader.Probes.Of(n); {
		case n.ID == t.Node:
			v.own = seen
		case seen.Silent && seen.Failures > 0:
			if silent++; silent == 1 || seen.Failures < failures {
				failures = seen.Failures
			}
		case seen.Successes > 0 && n.State == placement.NodeAlive && !n.Slow() && connected(n) &&
			n.Condition(placement.ConditionStalled) == nil:
			v.fit = append(v.fit, s)
		}
	}
	if voters-silent <= voters/2 {
		v.silent = failures
	}
	return v
}

// yield hands leadership over if this node is slow, fails its own check, cannot probe the voters, or has a
// pass that has stalled.
// slow is why it is slow or unreachable by the latest readings, or "". It reports whether the node has handed over.
func (e *examiner) yield(ctx context.Context, view *fsm.View, slow string) bool {
	if time.Since(e.yielded) < yieldEvery {
		return false
	}
	stalled := e.watchdog.whyStalled()
	v, why := e.voterHealth(view), cmp.Or(stalled, slow)
	mayGuess := e.cutOff.IsZero() || time.Since(*e.cutOff) >= cutOffEvery
	switch self := view.Node(e.Node); {
	case v.silent >= yieldFailures && mayGuess:
		why, *e.cutOff = "no majority of the voters answers its probes", time.Now()
	case len(v.fit) == 0 && stalled != "" && mayGuess:
		*e.cutOff = time.Now()
	case len(v.fit) == 0:
		return false
	case v.own.Failures >= yieldFailures:
		why = v.own.Why
	case why == "" && self != nil && self.Slow():
		why = "it was slow a moment ago"
	case why == "":
		return false
	}
	// A log that nobody reads may be what has stalled the pass, so the hand-over does not wait for it.
	e.inFlight.Go(func() { e.Logger.Warn("this node should not lead: handing over", "why", why) })
	transferring, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	err := e.term.TransferAmong(transferring, v.fit)
	if e.yielded = time.Now(); err != nil && ctx.Err() == nil {
		e.Logger.Warn("cannot hand leadership over; will retry", "error", err)
	}
	return err == nil || ctx.Err() != nil
}
