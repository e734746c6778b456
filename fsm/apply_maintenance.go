package fsm

import (
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// StartMaintenance begins a planned absence of a node, or sets a new end for it. It is refused if the node
// may not stop (docs/internals/rules.md#s26). Op.Reason says why it stops. Added in feature level 3.
type StartMaintenance struct {
	Node   placement.NodeID   `cbor:"1,keyasint"`
	For    time.Duration      `cbor:"2,keyasint"`
	Voters []placement.NodeID `cbor:"3,keyasint"` // of the raft configuration, as the leader knows it
}

// EndMaintenance ends a node's planned absence. Added in feature level 3.
type EndMaintenance struct {
	Node placement.NodeID `cbor:"1,keyasint"`
}

func (t *tx) startMaintenance(b *StartMaintenance) Result {
	old := t.node(b.Node)
	switch {
	case old == nil:
		return unknownNode(b.Node)
	case old.State == placement.NodeLeft:
		return refuse(placement.StaleDecision, "node %s has left the cluster", b.Node)
	case b.For <= 0 || b.For > placement.DurationMax:
		return refuse(placement.Invalid, "for: %v is not above 0s and at most %v", b.For, placement.DurationMax)
	case len(b.Voters) == 0:
		return refuse(placement.Invalid, "voters: the raft configuration is not known")
	}
	v := t.liveView()
	if check := v.CanStop(b.Node, b.Voters); !check.OK() {
		return refused(check.Verdict(b.Node))
	}
	n := *old
	n.Absence = &placement.Absence{Until: t.now.Add(b.For), Reason: t.op.Reason}
	if !mayBeRunning(old.State) || old.State == placement.NodeSick {
		n.Absence.Gone = true
	}
	t.putNode(&n)
	return Result{}
}

func (t *tx) endMaintenance(b *EndMaintenance) Result {
	old := t.node(b.Node)
	if old == nil {
		return unknownNode(b.Node)
	}
	if old.Absent() {
		t.finishMaintenance(old)
	}
	return Result{}
}

// markStoppedInMaintenance records that a node in maintenance has stopped or restarted. It changes n.
func markStoppedInMaintenance(n *placement.Node) {
	if n.Absent() && !n.Absence.Gone {
		a := *n.Absence
		a.Gone = true
		n.Absence = &a
	}
}

// isMaintenanceOver reports whether a node's maintenance must end. It ends at its deadline, or once the
// node has stopped, come back, and confirmed its copies.
func (s *state) isMaintenanceOver(n *placement.Node) bool {
	if !n.Absent() {
		return false
	}
	back := n.Absence.Gone && n.State == placement.NodeAlive && n.Inventoried && s.byNode.usageOf(n.ID).Unconfirmed == 0
	return back || s.now >= n.Absence.Until
}

// finishMaintenance ends the planned absence of a node. If it is still out of reach, it counts from
// now on like a node that has just failed: its copies are lost after the repair delay, and
// repair pauses if there are many such nodes (docs/internals/rules.md#s12).
func (s *state) finishMaintenance(old *placement.Node) {
	n := *old
	n.Absence = nil
	if n.State != placement.NodeAlive {
		n.Unreachable = s.now
	}
	s.putNode(&n)
	if u := s.byNode.usageOf(n.ID); u.Unconfirmed+u.Pulling > 0 {
		s.restartTimers(n.ID)
	}
	if n.State != placement.NodeAlive {
		s.maybeBeginRepairPause(n.ID)
	}
}

// restartTimers restarts the timers that were suspended during a node's maintenance: the repair delay of
// its unconfirmed copies, and the deadlines of its pulls.
func (s *state) restartTimers(id placement.NodeID) {
	s.editChainsOn(id, s.putChain, func(c *placement.Chain, h *placement.Holder) bool {
		waits := h.Unconfirmed && !h.Lost
		if waits {
			h.Since = s.now
		}
		if m := moveTo(c, id, h.Epoch); m != nil && m.Deadline != placement.Never {
			m.Deadline, waits = s.now.Add(s.config.MoveDeadline), true
		}
		return waits
	})
}
