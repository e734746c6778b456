package fsm

import (
	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/placement"
)

// census holds counts over all nodes, so that an operation on one node need not scan the others. It is
// built from the nodes at its first use, and is not part of a view.
type census struct {
	byInstance  map[string]placement.NodeID
	members     int // nodes that have not left
	quarantined int

	// These leave out nodes that have left or are in maintenance.
	all       headcount
	zones     map[string]headcount
	downZones int                                // zones for which headcount.allDown is 1
	recent    btree.Map[string, *placement.Node] // unreachable for at most pauseWindow, by expiryKey

	pause      *placement.RepairPause // the repair pause that the fields below describe
	paused     map[placement.NodeID]bool
	pausedList []placement.NodeID // pause.Nodes, with room to append
	pausedDown int                // nodes of the pause that still exist, and are not alive
}

// headcount counts nodes, and those among them that have become unreachable recently.
type headcount struct{ nodes, recent int }

// allDown returns 1 if there are at least two nodes and all have recently become unreachable, and else 0.
func (h headcount) allDown() int { return btoi(h.nodes >= 2 && h.recent == h.nodes) }

// btoi returns 1 for true, and 0 for false.
func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

// census returns the census at the present time.
func (s *state) census() *census {
	if s.nodeCounts == nil {
		s.nodeCounts = &census{byInstance: map[string]placement.NodeID{}, zones: map[string]headcount{}}
		s.nodes.Scan(func(_ placement.NodeID, n *placement.Node) bool {
			s.nodeCounts.replace(nil, n)
			return true
		})
	}
	c := s.nodeCounts
	for key, n, ok := c.recent.Min(); ok && s.now.Sub(n.Unreachable) > pauseWindow; key, n, ok = c.recent.Min() {
		c.recent.Delete(key)
		c.add(n.Zone, headcount{recent: -1})
	}
	if c.pause != s.pause {
		c.pause, c.paused, c.pausedList, c.pausedDown = s.pause, map[placement.NodeID]bool{}, nil, 0
		for i := 0; s.pause != nil && i < len(s.pause.Nodes); i++ {
			c.notePaused(s.pause.Nodes[i], s.node(s.pause.Nodes[i]))
		}
	}
	return c
}

// replace updates the counts after a node has changed. The first argument is nil for a new node, and the
// second argument is nil for a removed one. c may be nil.
func (c *census) replace(was, is *placement.Node) {
	if c == nil {
		return
	}
	if was != nil {
		delete(c.byInstance, was.Instance)
		c.countNode(was, -1)
		if _, ok := c.recent.Delete(expiryKey(was.Unreachable, string(was.ID))); ok {
			c.add(was.Zone, headcount{recent: -1})
		}
	}
	if is != nil {
		c.byInstance[is.Instance] = is.ID
		c.countNode(is, +1)
		if shouldRun(is) && is.State != placement.NodeAlive {
			c.recent.Set(expiryKey(is.Unreachable, string(is.ID)), is)
			c.add(is.Zone, headcount{recent: +1})
		}
	}
}

// shouldRun reports whether a node should be running.
func shouldRun(n *placement.Node) bool { return n.State != placement.NodeLeft && !n.Absent() }

func (c *census) countNode(n *placement.Node, sign int) {
	c.members += sign * btoi(n.State != placement.NodeLeft)
	c.quarantined += sign * btoi(n.Eligibility == placement.NodeQuarantined)
	c.pausedDown += sign * btoi(c.paused[n.ID] && n.State != placement.NodeAlive)
	if shouldRun(n) {
		c.add(n.Zone, headcount{nodes: sign})
	}
}

func (c *census) add(zone string, d headcount) {
	c.all = headcount{c.all.nodes + d.nodes, c.all.recent + d.recent}
	if zone == "" {
		return
	}
	was := c.zones[zone]
	is := headcount{was.nodes + d.nodes, was.recent + d.recent}
	c.downZones += is.allDown() - was.allDown()
	if c.zones[zone] = is; is == (headcount{}) {
		delete(c.zones, zone)
	}
}

// notePaused adds a node to the repair pause's list. n is nil if the node has been removed.
func (c *census) notePaused(id placement.NodeID, n *placement.Node) {
	c.paused[id], c.pausedList = true, append(c.pausedList, id)
	c.pausedDown += btoi(n != nil && n.State != placement.NodeAlive)
}
