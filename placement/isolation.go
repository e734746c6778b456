package placement

import "cmp"

// Isolation names the failure domain that the copies of a chain must never share.
type Isolation string

// Isolations. Without one, copies share a zone or a rack if there is no other way.
const (
	IsolateZone Isolation = "zone" // at most one copy in a zone, or Spec.MaxPerZone if that is set
	IsolateRack Isolation = "rack" // at most one copy in a rack
)

// SharesRack reports whether two nodes have the same zone and rack. Two nodes of one zone that declare no
// rack count as sharing one.
func (n *Node) SharesRack(other *Node) bool { return n.Zone == other.Zone && n.Rack == other.Rack }

// inSameFailureDomain reports whether two nodes share a rack, if the spec isolates racks, or otherwise a zone.
func (s *Spec) inSameFailureDomain(a, b *Node) bool {
	return a.Zone == b.Zone && (s.Isolate != IsolateRack || a.Rack == b.Rack)
}

// copiesPerDomain returns how many copies the spec's isolation allows in one rack or zone.
func (s *Spec) copiesPerDomain() int {
	if s.Isolate == IsolateRack {
		return 1
	}
	return cmp.Or(s.MaxPerZone, 1)
}

// Stays reports whether the holder will keep its copy: the copy is not lost, not dropping, and not the
// victim of an open move. It may still be pulling.
func (c *Chain) Stays(h *Holder) bool {
	if h.Lost || h.Phase == Dropping {
		return false
	}
	m := c.Rebalance()
	return m == nil || m.Mode == EvictFirst || m.From != h.Node // an evicted copy is dropping or gone
}

// MayIsolate checks whether the chain's [Isolation] allows a new copy on the target node. from is the node
// whose copy the new one replaces, or "" if it replaces none.
func (v *View) MayIsolate(c *Chain, from, to NodeID) Verdict {
	if b := v.isolationBlocker(c, from, v.Node(to)); b.code != Accepted {
		return Refuse(b.code, "node %s %s", to, b)
	}
	return Verdict{}
}

// Isolated is [View.MayIsolate] with a boolean result. It does not allocate.
func (v *View) Isolated(c *Chain, from NodeID, to *Node) bool {
	return v.isolationBlocker(c, from, to).code == Accepted
}

// isolationBlocker returns why the chain's [Isolation] forbids a copy on node n, which may be nil. Nodes
// without a zone count as one zone, because they might all fail together.
func (v *View) isolationBlocker(c *Chain, from NodeID, n *Node) blocker {
	if c.Spec.Isolate == "" || n == nil {
		return blocker{}
	}
	byRack, left := c.Spec.Isolate == IsolateRack, c.Spec.copiesPerDomain()
	for i := range c.Holders {
		h := &c.Holders[i]
		if h.Node == from || h.Node == n.ID || !c.Stays(h) {
			continue
		}
		if o := v.Node(h.Node); o != nil && c.Spec.inSameFailureDomain(o, n) {
			left--
		}
	}
	switch {
	case left > 0:
		return blocker{}
	case byRack && n.Rack == "":
		return blocker{IneligibleTarget, "names no rack, like a node with a copy, and the chain isolates racks", ""}
	case byRack:
		return blocker{IneligibleTarget, "is in rack %s, which has a copy, and the chain isolates racks", n.Rack}
	case n.Zone == "":
		return blocker{IneligibleTarget, "names no zone, like a node with a copy, and the chain isolates zones", ""}
	}
	return blocker{IneligibleTarget, "is in zone %s, which has its share of the copies, and the chain isolates zones", n.Zone}
}
