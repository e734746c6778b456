package reconcile

import (
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// lostCopySearchInterval is the minimum time between two searches for copies that have been unreachable for too
// long. A search is costly, because it visits every chain of an unreachable node.
const lostCopySearchInterval = time.Second

// observeState is what the observation stage remembers between rounds.
type observeState struct {
	lastRun        placement.Time // when the stage last compared probes and gossip with the state
	hasNewEvidence bool           // a probe has ended or gossip has changed since the last run
	lastCopySearch placement.Time // when all copies on unreachable nodes were last examined

	overloads Overloads
}

// Notify tells the next round that a probe has ended, or that gossip has changed.
func (l *Leader) Notify() { l.observeState.hasNewEvidence = true }

// observe proposes the observations that contradict the state: changed states of nodes, copies that have
// been unreachable for too long, and overloads.
func (l *Leader) observe(view *fsm.View, now placement.Time) *Proposal {
	o := &l.observeState
	if !o.hasNewEvidence && now.Sub(o.lastRun) < view.Config.TickInterval {
		return nil
	}
	o.hasNewEvidence = false
	o.lastRun = now
	search := now.Sub(o.lastCopySearch) >= lostCopySearchInterval
	if search {
		o.lastCopySearch = now
	}
	_, steady := l.cfg.Clock()
	gossiping := l.cfg.Evidence.Gossiping()
	cutOff := l.cfg.Evidence.CutOff(view)
	var ops []fsm.Op
	view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		seen := l.Probes.Of(n)
		state := nextState(n, seen, gossiping[n.Instance], view.Config.SickAfter)
		switch {
		case cutOff && seen.Silent && !seen.isUnreachable(): // the leader's own link may be at fault; let it hand over first
		case state != n.State:
			ops = append(ops, l.changeState(view, n, state, seen)...)
		case search && mayLose(n, view.Usage(id), seen, now.Sub(steady)):
			if lost, _ := LostCopies(&view.View, n, now); lost != nil {
				ops = append(ops, l.op("unreachable for the repair delay", lost))
			}
		}
		return len(ops) < fsm.BatchOpsMax-1 // the next node may need two operations
	})
	changes, _ := o.overloads.Next(view, l.cfg.Evidence.Facts(), now) // no wake-up is needed: this stage runs often enough
	for _, change := range changes[:min(len(changes), fsm.BatchOpsMax-len(ops))] {
		ops = append(ops, l.op(string(change.Kind), change))
	}
	return l.fencedProposal(view, ops)
}

// changeState returns the operations that change a node's state, such as from alive to suspect. It first blocks
// the node's lease renewals, because the lease's expiry may be counted from the time of this entry. A renewal
// after that time would outlast the expiry (docs/concepts/ownership.md).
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

// worseState returns the state of a node whose last probe has failed. One failure makes a live node suspect. After
// repeated failures, the node is dead if gossip has lost it too, and otherwise sick once sickAfter has passed.
func worseState(state placement.NodeState, r Probed, gossips bool, sickAfter time.Duration) placement.NodeState {
	failing := r.lastFailed.Sub(r.firstFailed)
	switch {
	case !gossips && r.isUnreachable():
		return placement.NodeDead
	case state == placement.NodeDead:
		return state
	case gossips && r.isUnreachable() && failing >= sickAfter:
		return placement.NodeSick
	case state == placement.NodeAlive:
		return placement.NodeSuspect
	}
	return state
}

// mayLose reports whether this leader may mark a node's copies as lost. Unless the node has left, the leader needs
// evidence of its own that the copies are unreachable (docs/internals/rules.md#s13), or remain unconfirmed
// (docs/internals/rules.md#s2). steady is how long the leader has run without a pause.
func mayLose(n *placement.Node, u placement.Usage, seen Probed, steady time.Duration) bool {
	switch n.State {
	case placement.NodeAlive:
		return u.Unconfirmed > 0 && steady >= failingMin
	case placement.NodeLeft:
		return true
	default:
		return seen.isUnreachable()
	}
}

// LostCopies returns the operation that marks a node's copies as lost, or nil if no copy is due yet. For a node
// that is not alive, next is when the earliest remaining repair delay ends, or Never. While the node is in
// maintenance, next may be in the past.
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
