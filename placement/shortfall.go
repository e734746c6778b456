package placement

import (
	"cmp"
	"fmt"
	"slices"
)

// Shortfall returns why the cluster can never hold all copies of the chain, however other copies move, and
// what would help. It considers adapters, named resources and isolation, and returns "" if those allow all
// copies. Unlike [View.WhyUnplaceable], it works before the first copy is placed, and ignores temporary
// obstacles, such as a node that is down. It looks at every node.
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
	candidates, scarce := empty.nodesWithRoom(c)
	if scarce != "" && len(candidates) < c.Spec.Desired {
		return fmt.Sprintf("nodes have enough %s for %d of %d copies: add larger nodes, or use less",
			scarce, len(candidates), c.Spec.Desired)
	}
	if room := isolatedCopiesMax(c.Spec, candidates); room < min(c.Spec.Desired, len(candidates)) {
		return fmt.Sprintf("isolation leaves room for %d of %d copies: add a node with another --%s", room, c.Spec.Desired, c.Spec.Isolate)
	}
	return ""
}

// adapterShortfall is the part of [View.Shortfall] that checks whether enough nodes pass [Node.Suits].
func (v *View) adapterShortfall(c *Chain) string {
	suited, others := 0, 0
	v.Nodes.Ascend("", func(_ NodeID, n *Node) bool {
		switch {
		case n.State == NodeLeft:
		case v.whyAdapterMismatch(c, n) == "":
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

// NeedsRoom returns a message if a named resource is too scarce at present for all copies of the chain.
// Otherwise it returns "". It is meant for chains without a [View.Shortfall], and looks at every node.
func (v *View) NeedsRoom(c *Chain) string {
	if len(c.Spec.Uses) == 0 || v.Missing(c) <= 0 {
		return ""
	}
	candidates, scarce := v.nodesWithRoom(c)
	if scarce == "" || isolatedCopiesMax(c.Spec, candidates) >= c.Spec.Desired {
		return ""
	}
	return fmt.Sprintf("too little %s is free, so other copies have to make room first, if they can", scarce)
}

// nodesWithRoom returns the nodes that satisfy the chain's requirements, and either hold a copy or have enough
// named resources for one. scarce names a resource for lack of which a node was left out, or is "".
func (v *View) nodesWithRoom(c *Chain) (candidates []*Node, scarce string) {
	v.Nodes.Ascend("", func(id NodeID, n *Node) bool {
		switch name := v.lackingResource(c, n); {
		case n.State == NodeLeft || v.whyAdapterMismatch(c, n) != "" || n.unmetRequirement(c) != "":
		case name == "" || c.Holder(id) != nil:
			candidates = append(candidates, n)
		case scarce == "":
			scarce = name
		}
		return true
	})
	return candidates, scarce
}

// isolatedCopiesMax returns how many copies the spec's isolation allows on these nodes. It may reorder the
// slice.
func isolatedCopiesMax(s *Spec, nodes []*Node) int {
	if s.Isolate == "" {
		return len(nodes)
	}
	slices.SortFunc(nodes, func(a, b *Node) int { return cmp.Or(cmp.Compare(a.Zone, b.Zone), cmp.Compare(a.Rack, b.Rack)) })
	room, inDomain := 0, 0
	for i, n := range nodes {
		if i > 0 && !s.inSameFailureDomain(n, nodes[i-1]) {
			inDomain = 0
		}
		if inDomain++; inDomain <= s.copiesPerDomain() {
			room++
		}
	}
	return room
}
