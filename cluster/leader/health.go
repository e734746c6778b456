package leader

import (
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Required evidence before a node changes its state (docs/internals/rules.md#s13, #s18).
const (
	failuresMin = 3               // consecutive failed probes before a node is dead or sick
	failingMin  = 2 * time.Second // leader's clock time between the first and the last of them
	recoverMin  = 3               // consecutive successful probes before a sick node is alive
)

// record holds the leader's probe results for one process of a node.
type record struct {
	incarnation placement.Incarnation
	clamps      int // clamps of the clock when this evidence began
	failures    int // consecutive
	firstFailed placement.Time
	lastFailed  placement.Time
	successes   int // consecutive
	seen        bool
	index       uint64    // last log index as of the last successful probe
	answered    time.Time // time of that probe
	caughtUp    time.Time // since when it has kept up; zero = it has not
	err         string    // why the last probe failed
	silent      bool      // the last probe got no answer at all
}

// conclusive reports whether there are enough failures to consider the node unreachable.
func (r record) conclusive() bool {
	return r.failures >= failuresMin && r.lastFailed.Sub(r.firstFailed) >= failingMin
}

// health holds the probe results of one term.
type health struct {
	mu    sync.Mutex
	nodes map[placement.NodeID]record
}

func newHealth() *health { return &health{nodes: map[placement.NodeID]record{}} }

// of returns the probe results for a process of a node. Results of an older process do
// not count, nor do failures from before the clock last discarded time.
func (h *health) of(node placement.NodeID, incarnation placement.Incarnation, clamps int) record {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.nodes[node]
	return r.renewed(incarnation, clamps)
}

func (r record) renewed(incarnation placement.Incarnation, clamps int) record {
	if r.incarnation != incarnation {
		return record{incarnation: incarnation, clamps: clamps}
	}
	if r.clamps != clamps {
		r.clamps, r.failures = clamps, 0
	}
	return r
}

// failed records a failed probe.
func (h *health) failed(node placement.NodeID, incarnation placement.Incarnation, now placement.Time, clamps int, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.nodes[node]
	r = r.renewed(incarnation, clamps)
	if r.failures == 0 {
		r.firstFailed = now
	}
	why, replied := probeFailure(err)
	r.failures, r.successes, r.lastFailed, r.seen, r.err, r.silent = r.failures+1, 0, now, true, why, !replied
	r.caughtUp = time.Time{}
	h.nodes[node] = r
}

// succeeded records a successful probe.
func (h *health) succeeded(node placement.NodeID, incarnation placement.Incarnation, clamps int, index uint64, behind bool, at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.nodes[node]
	r = r.renewed(incarnation, clamps)
	r.failures, r.successes, r.seen, r.err, r.silent = 0, r.successes+1, true, "", false
	r.index, r.answered = index, at
	switch {
	case behind:
		r.caughtUp = time.Time{}
	case r.caughtUp.IsZero():
		r.caughtUp = at
	}
	h.nodes[node] = r
}

// nextState returns the state to commit for a node, given the evidence from probes and
// gossip. It returns the current state if nothing should change.
func nextState(n *placement.Node, r record, gossips bool, sickAfter time.Duration) placement.NodeState {
	switch {
	case !r.seen || n.State == placement.NodeLeft:
		return n.State
	case r.failures > 0:
		return worseState(n.State, r, gossips, sickAfter)
	case n.State == placement.NodeSick && r.successes < recoverMin:
		return n.State
	case r.successes > 0:
		return placement.NodeAlive
	}
	return n.State
}

func worseState(state placement.NodeState, r record, gossips bool, sickAfter time.Duration) placement.NodeState {
	failing := r.lastFailed.Sub(r.firstFailed)
	switch {
	case !gossips && r.conclusive():
		return placement.NodeDead
	case state == placement.NodeDead:
		return state
	case gossips && r.conclusive() && failing >= sickAfter:
		return placement.NodeSick
	case state == placement.NodeAlive:
		return placement.NodeSuspect
	}
	return state
}

// copiesEvery is the minimum time between two searches for copies that have been unreachable for too
// long. Each looks at all chains of a node, which may be many.
const copiesEvery = time.Second

// observations returns operations for observations that contradict the state: changed
// node states, and copies that have been unreachable for too long. cutOff says that no majority
// of the voters has answered its last probe.
func (t *leadership) observations(view *fsm.View, cutOff bool) []fsm.Op {
	now, clamps := t.clock.readClamps()
	steady := t.clock.steadyFor()
	gossiping := t.gossiping()
	later := view.View // the same state at the current time
	later.Now = max(now, view.Now)
	search := now.Sub(t.copiesSearched) >= copiesEvery
	if search {
		t.copiesSearched = now
	}
	var ops []fsm.Op
	view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		seen := t.health.of(id, n.Incarnation, clamps)
		if cutOff && seen.silent && !seen.conclusive() {
			return true // this node will hand over before it blames the others
		}
		if state := nextState(n, seen, gossiping[n.Instance], view.Config.SickAfter); state != n.State {
			t.Logger.Info("observation", "member", id, "was", n.State, "is", state, "failures", seen.failures, "gossips", gossiping[n.Instance], "error", seen.err)
			t.leases.Block(n.Incarnation)
			if state != placement.NodeAlive {
				ops = append(ops, t.condition(view, n, placement.ConditionFailing, seen.err)...)
			}
			ops = append(ops, t.operation(string(state)+": "+evidence(seen), &fsm.Observe{Node: id, Incarnation: n.Incarnation, State: state}))
			return len(ops) < fsm.BatchOpsMax-1 // a node may need two
		}
		if search && mayLose(n, view.Usage(id), seen, steady) && copyDue(&later, n) {
			ops = append(ops, t.operation("unreachable for the repair delay", &fsm.MarkCopiesLost{Node: id, Incarnation: n.Incarnation}))
		}
		return len(ops) < fsm.BatchOpsMax-1
	})
	return ops
}

func evidence(r record) string {
	if r.failures == 0 {
		return "the leader's probe succeeded"
	}
	return "the leader's probe failed: " + r.err
}

// gossiping returns the instances that are alive according to gossip.
func (t *leadership) gossiping() map[string]bool {
	alive := map[string]bool{}
	for _, m := range t.Gossip.Members() {
		if m.Alive {
			alive[m.Instance] = true
		}
	}
	return alive
}

// mayLose reports whether this leader itself has evidence that a node's copies are
// unreachable (docs/internals/rules.md#s13), or that they remain unconfirmed (docs/internals/rules.md#s2).
func mayLose(n *placement.Node, u placement.Usage, seen record, steady time.Duration) bool {
	switch n.State {
	case placement.NodeAlive:
		return u.Unconfirmed > 0 && steady >= failingMin
	case placement.NodeLeft:
		return true
	default:
		return seen.conclusive()
	}
}

// copyDue reports whether any copy on the node is due to count as lost.
func copyDue(v *placement.View, n *placement.Node) bool {
	due := false
	v.ChainsOn(n.ID, func(c *placement.Chain, h *placement.Holder) bool {
		due = fsm.Due(v, n, c, h)
		return !due
	})
	return due
}

// Progress returns the last log index that a node has reported to the leader, and how
// long ago. It is known only on the leader, once the node has answered a probe.
func (l *Loop) Progress(node *placement.Node) (index uint64, ago time.Duration, known bool) {
	t := l.current.Load()
	if t == nil {
		return 0, 0, false
	}
	_, clamps := t.clock.readClamps()
	seen := t.health.of(node.ID, node.Incarnation, clamps)
	if seen.answered.IsZero() {
		return 0, 0, false
	}
	return seen.index, time.Since(seen.answered), true
}
