package scheduler

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/placement"
)

// MayRelieve reports whether another copy may leave node because of its run queue or memory. If not, the node
// waits for the effect of those that have left (docs/internals/rules.md#s36).
func (r *Reservations) MayRelieve(node placement.NodeID) bool {
	_, ok := r.nextRelief(node)
	return ok
}

// nextRelief is [placement.View.NextRelief] with the decisions of the pass.
func (r *Reservations) nextRelief(node placement.NodeID) (placement.Relief, bool) {
	last, planned := r.reliefs[node]
	if !planned {
		last = r.view.Node(node).Relief
	}
	return r.view.NextRelief(node, last)
}

// isRelief reports whether a copy that leaves node because of that axis counts in the node's round. A slow disk
// or link also lowers the health, but no move changes that, so there is no effect to wait for.
func (p *pass) isRelief(node placement.NodeID, axis string) bool {
	return axis == "health" && p.ranker != nil && p.view.FeatureLevel >= feature.Steady &&
		!p.view.Node(node).Slow() && p.r.MayRelieve(node)
}

// wakeReliefs requests passes for the times at which nodes may give up copies again, and get some.
func (p *pass) wakeReliefs() {
	for _, n := range p.index.nodes.nodes {
		p.cooling(n.Relief.WaitsUntil())
		p.cooling(n.RestsUntil())
	}
}

// reliefText says why the poor health of a node does not move its copy of c, and what would change that.
// ok is false if nothing holds the copy back.
func (p *pass) reliefText(c *placement.Chain) (text, change string, ok bool) {
	if p.ranker == nil {
		return "", "", false
	}
	for i := range c.Holders {
		n := p.view.Node(c.Holders[i].Node)
		if n == nil {
			continue
		}
		suspects := p.view.Suspects(n)
		if k := slices.IndexFunc(suspects, func(a placement.Arrival) bool { return a.Chain == c.ID }); k >= 0 {
			return fmt.Sprintf("the overload of node %s followed this chain to node %s, so it does not move for that again",
				suspects[k].From, n.ID), fmt.Sprintf("node %s recovers, or an operator moves the chain", n.ID), true
		}
		if p.r.MayRelieve(n.ID) {
			continue
		}
		change = "the moves off node " + string(n.ID) + " end, and it stays overloaded"
		if p.Now < n.Relief.WaitsUntil() {
			change = fmt.Sprintf("node %s is overloaded in %s", n.ID, p.span(n.Relief.WaitsUntil()))
		}
		return fmt.Sprintf("node %s gives up %s for its run queue or memory, and waits for the effect",
			n.ID, plural.Grouped(n.Relief.Given, "copy", "copies")), change, true
	}
	return "", "", false
}
