package reconcile

import (
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Required evidence before a node changes its state (docs/internals/rules.md#s13, #s18).
const (
	failuresMin = 3               // consecutive failed probes before a node is dead or sick
	failingMin  = 2 * time.Second // minimum time from the first to the last of those failed probes
	recoverMin  = 3               // consecutive successful probes before a sick node is alive
)

// Progress is what a node's last successful probe has shown.
type Progress struct {
	Index    uint64    // the node's last log index
	Answered time.Time // when the node answered; only for display
	CaughtUp bool      // the node's log is close to the leader's; false once a probe fails
}

// Probed holds the probe results for one process of a node.
type Probed struct {
	Progress
	Seen      bool   // the process has been probed in this term
	Successes int    // successful probes in a row
	Failures  int    // failed probes in a row
	Why       string // why the last probe failed
	Silent    bool   // the last probe got no answer at all

	incarnation placement.Incarnation
	steadySince placement.Time // the Clock's steady time; when it changes, Failures is reset
	firstFailed placement.Time
	lastFailed  placement.Time
}

// isUnreachable reports whether there are enough failures to consider the node unreachable.
func (r Probed) isUnreachable() bool {
	return r.Failures >= failuresMin && r.lastFailed.Sub(r.firstFailed) >= failingMin
}

// Probes holds the probe results of one term. It is safe for concurrent use.
type Probes struct {
	clock Clock

	mu    sync.Mutex
	nodes map[placement.NodeID]Probed
}

func newProbes(clock Clock) *Probes {
	return &Probes{clock: clock, nodes: map[placement.NodeID]Probed{}}
}

// Of returns the probe results for the current process of a node. It ignores results of an older process, and
// failures from before the leader's own process was last paused.
func (p *Probes) Of(n *placement.Node) Probed {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, steady := p.clock()
	return p.current(n, steady)
}

func (p *Probes) current(n *placement.Node, steady placement.Time) Probed {
	r := p.nodes[n.ID]
	if r.incarnation != n.Incarnation {
		return Probed{incarnation: n.Incarnation, steadySince: steady}
	}
	if r.steadySince != steady {
		r.steadySince = steady
		r.Failures = 0
	}
	return r
}

// Failed records a failed probe; began is when the probe was sent. If the leader's process was paused since then,
// the failure says nothing about the node, so Failed ignores it and returns false.
func (p *Probes) Failed(n *placement.Node, began placement.Time, why string, silent bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, steady := p.clock()
	if began < steady {
		return false
	}
	r := p.current(n, steady)
	if r.Failures == 0 {
		r.firstFailed = now
	}
	r.lastFailed = now
	r.Seen = true
	r.Failures++
	r.Successes = 0
	r.Why = why
	r.Silent = silent
	r.CaughtUp = false
	p.nodes[n.ID] = r
	return true
}

// Succeeded records a successful probe.
func (p *Probes) Succeeded(n *placement.Node, progress Progress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, steady := p.clock()
	p.nodes[n.ID] = Probed{
		Progress: progress, Seen: true, Successes: p.current(n, steady).Successes + 1,
		incarnation: n.Incarnation, steadySince: steady,
	}
}
