package fsm

import (
	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/placement"
)

// census has what the rules need to know about all nodes, so that an operation on one node does not
// look at the others. It is derived from the nodes at its first use, and is not part of a view.
type census struct {
	byInstance  map[string]placement.NodeID
	members     int // nodes that have not left
	quarantined int

	// These leave out nodes that have left or are in maintenance.
	all        headcount
	zones      map[string]headcount
	wholeZones int                                // of at least two nodes, all of them recent
	recent     btree.Map[string, *placement.Node] // unreachable for at most pauseWindow, by expiryKey

	pause  *placement.RepairPause // for which the fields below hold
	paused map[placement.NodeID]bool
	list   []placement.NodeID // pause.Nodes, with room to append
	away   int                // members among them that are not alive
}

// headcount counts nodes, and those among them that have become unreachable recently.
type headcount struct{ nodes, recent int }

func (h headcount) whole() int { return btoi(h.nodes >= 2 && h.recent == h.nodes) }

// btoi returns 1 for true, and 0 for false.
func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

// census returns the census at the present time.
func (s *state) census() *census {
	if s.counted == nil {
		s.counted = &census{byInstance: map[string]placement.NodeID{}, zones: map[string]headcount{}}
		s.nodes.Scan(func(_ placement.NodeID, n *placement.Node) bool {
			s.counted.replace(nil, n)
			return true
		})
	}
	c := s.counted
	for key, n, ok := c.recent.Min(); ok && s.now.Sub(n.Unreachable) > pauseWindow; key, n, ok = c.recent.Min() {
		c.recent.Delete(key)
		c.add(n.Zone, headcount{recent: -1})
	}
	if c.pause != s.pause {
		c.pause, c.paused, c.list, c.away = s.pause, map[placement.NodeID]bool{}, nil, 0
		for i := 0; s.pause != nil && i < len(s.pause.Nodes); i++ {
			c.notePaused(s.pause.Nodes[i], s.node(s.pause.Nodes[i]))
		}
	}
	return c
}

// replace follows the change of a node. nil means that it is not a member. c may be nil.
func (c *census) replace(was, is *placement.Node) {
	if c == nil {
		return
	}
	if was != nil {
		delete(c.byInstance, was.Instance)
		c.count(was, -1)
		if _, ok := c.recent.Delete(expiryKey(was.Unreachable, string(was.ID))); ok {
			c.add(was.Zone, headcount{recent: -1})
		}
	}
	if is != nil {
		c.byInstance[is.Instance] = is.ID
		c.count(is, +1)
		if expected(is) && is.State != placement.NodeAlive {
			c.recent.Set(expiryKey(is.Unreachable, string(is.ID)), is)
			c.add(is.Zone, headcount{recent: +1})
		}
	}
}

// expected reports whether a node should be running.
func expected(n *placement.Node) bool { return n.State != placement.NodeLeft && !n.Absent() }

func (c *census) count(n *placement.Node, sign int) {
	c.members += sign * btoi(n.State != placement.NodeLeft)
	c.quarantined += sign * btoi(n.Eligibility == placement.NodeQuarantined)
	c.away += sign * btoi(c.paused[n.ID] && n.State != placement.NodeAlive)
	if expected(n) {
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
	c.wholeZones += is.whole() - was.whole()
	if c.zones[zone] = is; is == (headcount{}) {
		delete(c.zones, zone)
	}
}

// notePaused adds a node to those of the repair pause. n is nil if it has been removed.
func (c *census) notePaused(id placement.NodeID, n *placement.Node) {
	c.paused[id], c.list = true, append(c.list, id)
	c.away += btoi(n != nil && n.State != placement.NodeAlive)
}
