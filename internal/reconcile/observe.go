package reconcile

import (
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// copiesEvery is the minimum time between two searches for copies that have been unreachable for too
// long. Each looks at all chains of a node, which may be many.
const copiesEvery = time.Second

// observing tracks the comparisons of probes and gossip with the state.
type observing struct {
	at       placement.Time // of the last one
	news     bool           // there is new evidence since then
	searched placement.Time // when all copies on unreachable nodes were last examined

	overloads Overloads
}

// Notify tells the next pass that a probe has ended, or that gossip has changed.
func (l *Leader) Notify() { l.observing.news = true }

// observe proposes the observations that contradict the state: changed states of nodes, copies that have
// been unreachable for too long, and overloads.
func (l *Leader) observe(view *fsm.View, now placement.Time) *Proposal {
	o := &l.observing
	if !o.news && now.Sub(o.at) < view.Config.TickInterval {
		return nil
	}
	o.news = false
	o.at = now
	search := now.Sub(o.searched) >= copiesEvery
	if search {
		o.searched = now
	}
	_, steady := l.cfg.Clock()
	gossiping := l.cfg.Evidence.Gossiping()
	cutOff := l.cfg.Evidence.CutOff(view)
	var ops []fsm.Op
	view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		seen := l.Probes.Of(n)
		state := nextState(n, seen, gossiping[n.Instance], view.Config.SickAfter)
		switch {
		case cutOff && seen.Silent && !seen.conclusive(): // this node will hand over before it blames the others
		case state != n.State:
			ops = append(ops, l.changeState(view, n, state, seen)...)
		case search && mayLose(n, view.Usage(id), seen, now.Sub(steady)):
			if lost, _ := LostCopies(&view.View, n, now); lost != nil {
				ops = append(ops, l.op("unreachable for the repair delay", lost))
			}
		}
		return len(ops) < fsm.BatchOpsMax-1 // a node may need two
	})
	changes, _ := o.overloads.Next(view, l.cfg.Evidence.Facts(), now) // the next tick is soon enough
	for _, change := range changes[:min(len(changes), fsm.BatchOpsMax-len(ops))] {
		ops = append(ops, l.op(string(change.Kind), change))
	}
	return l.fenced(view, ops)
}

// changeState returns the operations that give a node another state. A lease may expire counted from the time of
// their entry, so renewals stop first (docs/concepts/ownership.md).
func (l *Leader) changeState(view *fsm.View, n *placement.Node, state placement.NodeState, seen Probed) []fsm.Op {
	l.Leases.Block(n.Incarnation)
	observe := &fsm.Observe{Node: n.ID, Incarnation: n.Incarnation, State: state}
	if state == placement.NodeAlive {
		return []fsm.Op{l.op(string(state)+": the leader's probe succeeded", observe)}
	}
	var ops []fsm.Op
	if failing := Condition(view, n, placement.ConditionFailing, seen.Why); failing != nil {
		ops = append(ops, l.op(string(failing.Kind), failing))
	}
	return append(ops, l.op(string(state)+": the leader's probe failed: "+seen.Why, observe))
}

// Condition returns the operation that gives a node a condition, or ends it if why is "". It returns
// nil if that changes nothing, or if the cluster's feature level lacks the kind.
func Condition(view *fsm.View, n *placement.Node, kind placement.ConditionKind, why string) *fsm.SetCondition {
	why = placement.CleanWhy(why)
	was := ""
	if c := n.Condition(kind); c != nil {
		was = c.Why
	}
	if view.FeatureLevel < kind.Level() || why == was {
		return nil
	}
	return &fsm.SetCondition{Node: n.ID, Incarnation: n.Incarnation, Kind: kind, Why: why}
}

// nextState returns the state to commit for a node, given the evidence from probes and
// gossip. It returns the current state if nothing should change.
func nextState(n *placement.Node, r Probed, gossips bool, sickAfter time.Duration) placement.NodeState {
	switch {
	case !r.Seen || n.State == placement.NodeLeft:
		return n.State
	case r.Failures > 0:
		return worseState(n.State, r, gossips, sickAfter)
	case n.State == placement.NodeSick && r.Successes < recoverMin:
		return n.State
	case r.Successes > 0:
		return placement.NodeAlive
	}
	return n.State
}

func worseState(state placement.NodeState, r Probed, gossips bool, sickAfter time.Duration) placement.NodeState {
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

// mayLose reports whether this leader itself has evidence that a node's copies are
// unreachable (docs/internals/rules.md#s13), or that they remain unconfirmed (docs/internals/rules.md#s2).
func mayLose(n *placement.Node, u placement.Usage, seen Probed, steady time.Duration) bool {
	switch n.State {
	case placement.NodeAlive:
		return u.Unconfirmed > 0 && steady >= failingMin
	case placement.NodeLeft:
		return true
	default:
		return seen.conclusive()
	}
}

// LostCopies returns the operation that marks the copies on a node lost whose repair delay has ended by now, or
// nil. For a node that is not alive, next is when the delay of the next other copy ends, or Never. During
// maintenance, it may have passed.
func LostCopies(v *placement.View, n *placement.Node, now placement.Time) (lost fsm.Body, next placement.Time) {
	later := *v
	later.Now = max(now, v.Now)
	due := false
	v.ChainsOn(n.ID, func(c *placement.Chain, h *placement.Holder) bool {
		if fsm.Due(&later, n, c, h) {
			due = true
		} else if !h.Lost {
			next = Earlier(next, n.Unreachable.Add(v.Config.RepairDelayFor(c.Spec)))
		}
		return true
	})
	if due {
		lost = &fsm.MarkCopiesLost{Node: n.ID, Incarnation: n.Incarnation}
	}
	return lost, next
}
