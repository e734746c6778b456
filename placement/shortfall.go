package placement

import (
	"cmp"
	"fmt"
	"slices"
)

// Shortfall returns why the members cannot give c all its copies because of their adapters, its named
// resources or its isolation, wherever other copies move, and what would help, or "" if they can. Unlike
// [View.WhyUnplaceable], it knows before the first copy is placed, and ignores what passes, such as
// a node that is down. It looks at every node.
func (v *View) Shortfall(c *Chain) string {
	if why := v.adapterShortfall(c); why != "" {
		return why
	}
	if len(c.Spec.Uses) == 0 && c.Spec.Isolate == "" || v.Missing(c) <= 0 {
		return ""
	}
	for _, r := range c.Spec.Uses {
		found := false
		v.Nodes.Ascend("", func(_ NodeID, n *Node) bool {
			found = n.State != NodeLeft && n.Resources.Get(r.Name) > 0
			return !found
		})
		if !found {
			return fmt.Sprintf("no node has the resource %s: start nodes with --resource %[1]s=AMOUNT", r.Name)
		}
	}
	empty := *v
	empty.Uses = nil
	able, scarce := empty.nodesWithRoom(c)
	if scarce != "" && len(able) < c.Spec.Desired {
		return fmt.Sprintf("nodes have enough %s for %d of %d copies: add larger nodes, or use less", scarce, len(able), c.Spec.Desired)
	}
	if room := isolatedRoom(c.Spec, able); room < min(c.Spec.Desired, len(able)) {
		return fmt.Sprintf("isolation leaves room for %d of %d copies: add a node with another --%s", room, c.Spec.Desired, c.Spec.Isolate)
	}
	return ""
}

// adapterShortfall is [View.Shortfall] for a chain that has too few nodes of its kind.
func (v *View) adapterShortfall(c *Chain) string {
	suited, others := 0, 0
	v.Nodes.Ascend("", func(_ NodeID, n *Node) bool {
		switch {
		case n.State == NodeLeft:
		case v.unsuited(c, n) == "":
			suited++
		default:
			others++
		}
		return suited < c.Spec.Desired
	})
	switch {
	case suited >= c.Spec.Desired:
	case c.Spec.Acks != nil:
		return fmt.Sprintf("nodes have an adapter for %d of %d copies: start more with --adapter", suited, c.Spec.Desired)
	case others > 0:
		return fmt.Sprintf("nodes can take %d of %d copies: those with an adapter hold only chains with --acks", suited, c.Spec.Desired)
	}
	return ""
}

// NeedsRoom returns a text if too little of a named resource is free for all copies of c, and else
// "". It is meant for chains without a [View.Shortfall], and looks at every node.
func (v *View) NeedsRoom(c *Chain) string {
	if len(c.Spec.Uses) == 0 || v.Missing(c) <= 0 {
		return ""
	}
	able, scarce := v.nodesWithRoom(c)
	if scarce == "" || isolatedRoom(c.Spec, able) >= c.Spec.Desired {
		return ""
	}
	return fmt.Sprintf("too little %s is free, so other copies have to make room first, if they can", scarce)
}

// nodesWithRoom returns the members that satisfy the requirements of c and have a copy or the named
// resources for one. scarce is a resource that another of them lacks, or "".
func (v *View) nodesWithRoom(c *Chain) (able []*Node, scarce string) {
	v.Nodes.Ascend("", func(id NodeID, n *Node) bool {
		switch name := v.lacks(c, n); {
		case n.State == NodeLeft || v.unsuited(c, n) != "" || n.unmetRequirement(c) != "":
		case name == "" || c.Holder(id) != nil:
			able = append(able, n)
		case scarce == "":
			scarce = name
		}
		return true
	})
	return able, scarce
}

// isolatedRoom returns how many of the nodes can have a copy at the same time. It sorts them.
func isolatedRoom(s *Spec, nodes []*Node) int {
	if s.Isolate == "" {
		return len(nodes)
	}
	slices.SortFunc(nodes, func(a, b *Node) int { return cmp.Or(cmp.Compare(a.Zone, b.Zone), cmp.Compare(a.Rack, b.Rack)) })
	room, inDomain := 0, 0
	for i, n := range nodes {
		if i > 0 && !s.sameDomain(n, nodes[i-1]) {
			inDomain = 0
		}
		if inDomain++; inDomain <= s.perDomain() {
			room++
		}
	}
	return room
}
