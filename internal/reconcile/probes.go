package reconcile

import (
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Required evidence before a node changes its state (docs/internals/rules.md#s13, #s18).
const (
	failuresMin = 3               // consecutive failed probes before a node is dead or sick
	failingMin  = 2 * time.Second // leader's clock time between the first and the last of them
	recoverMin  = 3               // consecutive successful probes before a sick node is alive
)

// Progress is what a node's last successful probe has shown.
type Progress struct {
	Index    uint64    // its last log index
	Answered time.Time // for display
	CaughtUp bool      // false once a probe fails
}

// Probed holds the probe results for one process of a node.
type Probed struct {
	Progress
	Seen      bool   // it has been probed
	Successes int    // consecutive
	Failures  int    // consecutive
	Why       string // why the last probe failed
	Silent    bool   // the last probe got no answer at all

	incarnation placement.Incarnation
	steady      placement.Time // of the clock when this evidence began
	firstFailed placement.Time
	lastFailed  placement.Time
}

// conclusive reports whether there are enough failures to consider the node unreachable.
func (r Probed) conclusive() bool {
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

// Of returns the results for the present process of a node. Results of an older process do not count, nor do
// failures from before the clock last discarded time.
func (p *Probes) Of(n *placement.Node) Probed {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, steady := p.clock()
	return p.current(n, steady)
}

func (p *Probes) current(n *placement.Node, steady placement.Time) Probed {
	r := p.nodes[n.ID]
	if r.incarnation != n.Incarnation {
		return Probed{incarnation: n.Incarnation, steady: steady}
	}
	if r.steady != steady {
		r.steady = steady
		r.Failures = 0
	}
	return r
}

// Failed records the failure of a probe that began at a cluster time. It reports false if that is no evidence,
// because the leader was paused meanwhile.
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
		incarnation: n.Incarnation, steady: steady,
	}
}
