package fsm

import (
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// pauseWindow is how close together nodes must become unreachable to count as one event
// (docs/internals/rules.md#s12), in nanoseconds.
const pauseWindow = 60e9

// maybeBeginRepairPause starts a repair pause if too many nodes, including this one, have become
// unreachable at once. Nodes that follow within the window are added to it
// (docs/internals/rules.md#s12).
func (s *state) maybeBeginRepairPause(id placement.NodeID) {
	c := s.census()
	if s.repairPause != nil {
		if s.now.Sub(s.repairPause.Since) <= pauseWindow && !c.inPause[id] {
			c.addPauseNode(id, s.node(id))
			p := *s.repairPause
			p.Nodes = slices.Clip(c.pauseNodes)
			s.repairPause, c.pause = &p, &p
		}
		return
	}
	if gone := c.recentlyUnreachable(); gone != nil {
		s.repairPause = &placement.RepairPause{Since: s.now, Until: s.now.Add(s.config.RepairPauseMax), Nodes: gone}
		s.bumpConfigGen()
	}
}

// maybeEndRepairPause ends the repair pause if at least half of its nodes are back.
func (t *tx) maybeEndRepairPause() {
	if t.repairPause != nil && 2*t.census().pauseNodesDown <= len(t.repairPause.Nodes) {
		t.repairPause = nil
		t.bumpConfigGen()
	}
}

// recentlyUnreachable returns the nodes that became unreachable within the window, if they
// are at least max(2, 40 %) of the members or include a whole zone of at least two nodes.
// Otherwise it returns nil. Nodes in maintenance do not count.
func (c *census) recentlyUnreachable() []placement.NodeID {
	if c.all.recentlyDown < max(2, int(math.Ceil(0.4*float64(c.all.nodes)))) && c.downZones == 0 {
		return nil
	}
	gone := convert(c.recentlyDown.Values(), func(n *placement.Node) placement.NodeID { return n.ID })
	slices.Sort(gone)
	return gone
}
