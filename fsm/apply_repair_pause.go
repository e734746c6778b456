package fsm

import (
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// pauseWindow is how close together nodes must become unreachable to count as one event
// (docs/internals/rules.md#s12), in nanoseconds.
const pauseWindow = 60e9

// beginPause starts a repair pause if too many nodes, including this one, have become
// unreachable at once. Nodes that follow within the window are added to it
// (docs/internals/rules.md#s12).
func (s *state) beginPause(id placement.NodeID) {
	c := s.census()
	if s.pause != nil {
		if s.now.Sub(s.pause.Since) <= pauseWindow && !c.paused[id] {
			c.notePaused(id, s.node(id))
			p := *s.pause
			p.Nodes = slices.Clip(c.pausedList)
			s.pause, c.pause = &p, &p
		}
		return
	}
	if gone := c.recentlyUnreachable(); gone != nil {
		s.pause = &placement.RepairPause{Since: s.now, Until: s.now.Add(s.config.RepairPauseMax), Nodes: gone}
		s.bumpConfigGen()
	}
}

// endPause ends the repair pause if at least half of its nodes are back.
func (t *tx) endPause() {
	if t.pause != nil && 2*t.census().pausedDown <= len(t.pause.Nodes) {
		t.pause = nil
		t.bumpConfigGen()
	}
}

// recentlyUnreachable returns the nodes that became unreachable within the window, if they
// are at least max(2, 40 %) of the members or include a whole zone of at least two nodes.
// Otherwise it returns nil. Nodes in maintenance do not count.
func (c *census) recentlyUnreachable() []placement.NodeID {
	if c.all.recent < max(2, int(math.Ceil(0.4*float64(c.all.nodes)))) && c.downZones == 0 {
		return nil
	}
	gone := convert(c.recent.Values(), func(n *placement.Node) placement.NodeID { return n.ID })
	slices.Sort(gone)
	return gone
}
