package placement

import (
	"cmp"
	"fmt"
	"slices"
)

// Shortfall returns why the members cannot give c all its copies because of its named resources or
// its isolation, and what would help, or "" if they can. Unlike [View.WhyUnplaceable], it knows
// before the first copy is placed, and ignores what passes, such as a node that is down. It looks at
// every node.
func (v *View) Shortfall(c *Chain) string {
	if len(c.Spec.Uses) == 0 && c.Spec.Isolate == "" || v.Missing(c) <= 0 {
		return ""
	}
	var members, able []*Node
	scarce := ""
	v.Nodes.Ascend("", func(id NodeID, n *Node) bool {
		if n.State == NodeLeft {
			return true
		}
		members = append(members, n)
		switch name := v.lacks(c, n); {
		case n.unmetRequirement(c) != "":
		case name == "" || c.Holder(id) != nil:
			able = append(able, n)
		case scarce == "":
			scarce = name
		}
		return true
	})
	for _, r := range c.Spec.Uses {
		if !slices.ContainsFunc(members, func(n *Node) bool { return n.Resources.Get(r.Name) > 0 }) {
			return fmt.Sprintf("no node has the resource %s: start nodes with --resource %[1]s=AMOUNT", r.Name)
		}
	}
	if scarce != "" && len(able) < c.Spec.Desired {
		return fmt.Sprintf("%s leaves room for %d of %d copies: add nodes, or use less", scarce, len(able), c.Spec.Desired)
	}
	if room := isolatedRoom(c.Spec, able); room < min(c.Spec.Desired, len(able)) {
		return fmt.Sprintf("isolation leaves room for %d of %d copies: add a node with another --%s", room, c.Spec.Desired, c.Spec.Isolate)
	}
	return ""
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
