package fsm

import (
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A drain ends as drained when the node holds nothing any more, or as drain-failed at its
// deadline. A drain-failed node gets no new copies and keeps those that it has. Moves that
// are open at the deadline still finish.

// drainOf returns Node.Drain for a node whose eligibility changes: the start time, copies and bytes of a
// drain, or zero if the node does not drain. A drain that is already running keeps its values.
func (t *tx) drainOf(old *placement.Node, to placement.Eligibility) placement.Drain {
	switch {
	case t.level < feature.Drains || to != placement.Draining:
		return placement.Drain{}
	case old.Eligibility == placement.Draining && old.Drain != placement.Drain{}:
		return old.Drain
	}
	v := t.liveView()
	u := v.Usage(old.ID)
	return placement.Drain{Began: t.now, Copies: u.Pulling + u.Ready + u.Dropping, Bytes: u.UsedBytes}
}

// endDrain marks a draining node as drained once it holds nothing. From feature level 3 on, this also
// applies if the last copies leave after the deadline.
func (s *state) endDrain(id placement.NodeID) {
	n := s.node(id)
	if n == nil ||
		n.Eligibility != placement.Draining && (n.Eligibility != placement.DrainFailed || s.level < feature.Drains) {
		return
	}
	v := s.liveView()
	empty := true
	v.ChainsOn(id, func(*placement.Chain, *placement.Holder) bool {
		empty = false
		return false
	})
	if empty {
		d := *n
		d.Eligibility, d.DrainDeadline = placement.Drained, placement.Never
		s.putNode(&d)
	}
}

// endDrainWithoutReport marks the given nodes as drained if their drains are complete. Normally a node's
// report triggers that check, but no report follows the removal of a lost or unfinished copy.
func (t *tx) endDrainWithoutReport(nodes ...placement.NodeID) {
	for _, id := range nodes {
		if t.level >= feature.Drains {
			t.endDrain(id)
		}
	}
}
