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
	all          headcount
	zones        map[string]headcount
	downZones    int                                // zones for which headcount.allDown is 1
	recentlyDown btree.Map[string, *placement.Node] // unreachable for at most pauseWindow, by expiryKey

	pause          *placement.RepairPause // the repair pause that the fields below describe
	inPause        map[placement.NodeID]bool
	pauseNodes     []placement.NodeID // pause.Nodes, with room to append
	pauseNodesDown int                // nodes of the pause that still exist, and are not alive
}

// headcount counts nodes, and those among them that have become unreachable recently.
type headcount struct{ nodes, recentlyDown int }

// allDown returns 1 if there are at least two nodes and all have recently become unreachable, and else 0.
func (h headcount) allDown() int { return btoi(h.nodes >= 2 && h.recentlyDown == h.nodes) }

// btoi returns 1 for true, and 0 for false.
func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

// census returns the node counts, brought up to the current cluster time.
func (s *state) census() *census {
	if s.nodeCounts == nil {
		s.nodeCounts = &census{byInstance: map[string]placement.NodeID{}, zones: map[string]headcount{}}
		s.nodes.Scan(func(_ placement.NodeID, n *placement.Node) bool {
			s.nodeCounts.replaceNode(nil, n)
			return true
		})
	}
	c := s.nodeCounts
	for key, n, ok := c.recentlyDown.Min(); ok &&
		s.now.Sub(n.Unreachable) > pauseWindow; key, n, ok = c.recentlyDown.Min() {
		c.recentlyDown.Delete(key)
		c.add(n.Zone, headcount{recentlyDown: -1})
	}
	if c.pause != s.repairPause {
		c.pause, c.inPause, c.pauseNodes, c.pauseNodesDown = s.repairPause, map[placement.NodeID]bool{}, nil, 0
		for i := 0; s.repairPause != nil && i < len(s.repairPause.Nodes); i++ {
			c.addPauseNode(s.repairPause.Nodes[i], s.node(s.repairPause.Nodes[i]))
		}
	}
	return c
}

// replaceNode updates the counts after a node has changed. A nil argument means that the node is new or
// removed. c may be nil.
func (c *census) replaceNode(before, after *placement.Node) {
	if c == nil {
		return
	}
	if before != nil {
		delete(c.byInstance, before.Instance)
		c.countNode(before, -1)
		if _, ok := c.recentlyDown.Delete(expiryKey(before.Unreachable, string(before.ID))); ok {
			c.add(before.Zone, headcount{recentlyDown: -1})
		}
	}
	if after != nil {
		c.byInstance[after.Instance] = after.ID
		c.countNode(after, +1)
		if shouldRun(after) && after.State != placement.NodeAlive {
			c.recentlyDown.Set(expiryKey(after.Unreachable, string(after.ID)), after)
			c.add(after.Zone, headcount{recentlyDown: +1})
		}
	}
}

// shouldRun reports whether a node should be running.
func shouldRun(n *placement.Node) bool { return n.State != placement.NodeLeft && !n.Absent() }

func (c *census) countNode(n *placement.Node, sign int) {
	c.members += sign * btoi(n.State != placement.NodeLeft)
	c.quarantined += sign * btoi(n.Eligibility == placement.NodeQuarantined)
	c.pauseNodesDown += sign * btoi(c.inPause[n.ID] && n.State != placement.NodeAlive)
	if shouldRun(n) {
		c.add(n.Zone, headcount{nodes: sign})
	}
}

func (c *census) add(zone string, d headcount) {
	c.all = headcount{c.all.nodes + d.nodes, c.all.recentlyDown + d.recentlyDown}
	if zone == "" {
		return
	}
	was := c.zones[zone]
	is := headcount{was.nodes + d.nodes, was.recentlyDown + d.recentlyDown}
	c.downZones += is.allDown() - was.allDown()
	if c.zones[zone] = is; is == (headcount{}) {
		delete(c.zones, zone)
	}
}

// addPauseNode adds a node to the repair pause's list. n is nil if the node has been removed.
func (c *census) addPauseNode(id placement.NodeID, n *placement.Node) {
	c.inPause[id], c.pauseNodes = true, append(c.pauseNodes, id)
	c.pauseNodesDown += btoi(n != nil && n.State != placement.NodeAlive)
}
