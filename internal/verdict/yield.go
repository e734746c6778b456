package verdict

import (
	"cmp"
	"time"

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
	fit []string // the instances of the others that could lead
	// silent is for how many probes in a row no majority has answered. raft still hears one, or
	// the term would end, so the fault is probably here.
	silent int
}

// CutOff implements [reconcile.Evidence]. Any goroutine may call it.
func (e *Examiner) CutOff(view *fsm.View) bool { return e.voterHealth(view).silent > 0 }

func (e *Examiner) voterHealth(view *fsm.View) (v voterHealth) {
	nodes := nodesByInstance(view)
	voters, silent, failures := 0, 0, 0
	for _, s := range e.cfg.Servers() {
		if !s.Votes {
			continue
		}
		voters++
		n := nodes[s.Instance]
		if n == nil {
			continue
		}
		switch seen := e.cfg.Probes.Of(n); {
		case n.ID == e.cfg.Node:
			v.own = seen
		case seen.Silent && seen.Failures > 0:
			silent++
			if silent == 1 || seen.Failures < failures {
				failures = seen.Failures
			}
		case seen.Successes > 0 && n.State == placement.NodeAlive && !n.Slow() && connected(n) &&
			n.Condition(placement.ConditionStalled) == nil:
			v.fit = append(v.fit, n.Instance)
		}
	}
	if voters-silent <= voters/2 {
		v.silent = failures
	}
	return v
}

// HandOver says that the leader should no longer lead. The caller tries that, and then calls [Examiner.Yielded].
type HandOver struct {
	Why string
	To  []string // the instances of the fit voters; none = any voter
}

// Yielded records that an attempt to hand over has ended.
func (e *Examiner) Yielded() { e.yielded = e.cfg.Now() }

// HandOver returns a hand-over if this node is slow, fails its own check, cannot probe the voters, or has a pass that
// has stalled, and else nil. stalled is which pass makes no progress, and slow is from a [Verdict]; each may be "".
func (e *Examiner) HandOver(view *fsm.View, stalled, slow string) *HandOver {
	if e.since(e.yielded) < yieldEvery {
		return nil
	}
	v, why := e.voterHealth(view), cmp.Or(stalled, slow)
	mayGuess := e.since(*e.cfg.Guessed) >= cutOffEvery
	switch self := view.Node(e.cfg.Node); {
	case v.silent >= yieldFailures && mayGuess:
		why = "no majority of the voters answers its probes"
		*e.cfg.Guessed = e.cfg.Now()
	case len(v.fit) == 0 && stalled != "" && mayGuess:
		*e.cfg.Guessed = e.cfg.Now()
	case len(v.fit) == 0:
		return nil
	case v.own.Failures >= yieldFailures:
		why = v.own.Why
	case why == "" && self != nil && self.Slow():
		why = "it was slow a moment ago"
	case why == "":
		return nil
	}
	return &HandOver{Why: why, To: v.fit}
}
