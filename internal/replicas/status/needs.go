package status

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/placement"
)

// WhyNeeded returns why the chain cannot do without some nodes for a while, or "" if it can. It can if the
// other members suffice for a failover (docs/internals/rules.md#r2), and have a primary and k replicas that
// are caught up. Nodes in maintenance count as stopped.
func (c *Chain) WhyNeeded(nodes ...placement.NodeID) string {
	switch {
	case !slices.ContainsFunc(nodes, c.IsMember):
		return ""
	case c.known.Standings == nil:
		return fmt.Sprintf("chain %s has a member here, and only the leader knows whether the others are caught up", c.ID)
	case c.owner.Vacant():
		return fmt.Sprintf("chain %s has no primary now: %s", c.ID, c.known.WhyVacant(c.view, c.Chain))
	case c.leading() == nil:
		return fmt.Sprintf("chain %s takes no writes now: %s", c.ID, c.WhyNoWrites())
	}
	fit, seals := 0, 0
	var faults []string
	for i := range c.copies {
		switch x := &c.copies[i]; {
		case !x.member || slices.Contains(nodes, x.node):
		case c.view.Node(x.node).Absent():
			faults = append(faults, fmt.Sprintf("%s is in maintenance", x.node))
		case x.fault == sound:
			fit, seals = fit+1, seals+1
		case x.fault == lagging || x.fault == detached || x.fault == unwell:
			seals, faults = seals+1, append(faults, x.why)
		default:
			faults = append(faults, x.why)
		}
	}
	switch k := c.set.Acks; {
	case fit == 0:
		return Because(fmt.Sprintf("chain %s would have no member that is caught up", c.ID), faults)
	case fit <= k:
		return Because(fmt.Sprintf("chain %s would have %s caught up, and a write needs %d", c.ID,
			plural.Of(fit-1, "replica"), k), faults)
	case k > 0 && seals < c.set.SealsNeeded(): // with 0 acks, the leader grants the best seal
		return Because(fmt.Sprintf("chain %s could not fail over, with %d of %d seals",
			c.ID, seals, c.set.SealsNeeded()), faults)
	}
	return ""
}

// WhySealNeeded returns why the next primary may need the seal of a node, or "". A node that is removed
// stays a member, and never seals again (docs/internals/rules.md#r1).
func (c *Chain) WhySealNeeded(node placement.NodeID) string {
	if c.set.Member(node) == nil || c.leading() != nil && c.owner.Node != node {
		return ""
	}
	if c.set.Doubted {
		return "its members may be outdated, so each may have the last write"
	}
	var seals []placement.Seal // that the others would give now
	var faults []string
	for i := range c.copies {
		switch x := &c.copies[i]; {
		case !x.member || x.node == node:
		case x.fault == sound || x.fault == lagging || x.fault == detached || x.fault == unwell:
			seals = append(seals, placement.Seal{Node: x.node, Position: *x.standing.Position})
		default:
			faults = append(faults, x.why)
		}
	}
	if c.set.Acks == 0 && len(seals) > 0 ||
		slices.ContainsFunc(seals, func(s placement.Seal) bool { return c.set.MayLead(s.Node, seals) }) {
		return ""
	}
	return Because(fmt.Sprintf("a failover needs %s, and the others can give %d",
		plural.Of(c.set.SealsNeeded(), "seal"), len(seals)), faults)
}

// WhyUnfit returns why the member on a node does not confirm writes in time, as a clause that begins with
// the node. It returns "" if it does, if it is no member, or if that is not known.
func (c *Chain) WhyUnfit(node placement.NodeID) string {
	for i := range c.copies {
		x := &c.copies[i]
		if x.node == node && x.member && x.fault != sound && (c.known.Standings != nil || x.fault == away) {
			return x.why
		}
	}
	return ""
}

// Lags reports whether the copy on a node is connected to the primary, but behind it.
func (c *Chain) Lags(node placement.NodeID) bool {
	return slices.ContainsFunc(c.copies, func(x copyState) bool { return x.node == node && x.fault == lagging })
}

// IsMember reports whether the copy on a node counts.
func (c *Chain) IsMember(node placement.NodeID) bool { return c.set.Member(node) != nil }

// WhyStays returns what a copy that should leave its node waits for, or "" if replication holds up nothing.
func (c *Chain) WhyStays(node placement.NodeID) string {
	m := c.Rebalance()
	moves, leaves := m != nil && m.From == node, c.IsMember(node) && !c.Wanted(node)
	switch {
	case c.known.Standings == nil && leaves:
		return fmt.Sprintf("%s is still a member", node)
	case c.known.Standings == nil:
		return ""
	case c.owner.Vacant() && (moves || leaves):
		return fmt.Sprintf("%s stays until the chain has a primary", node)
	case moves && c.filling(m.To):
		return c.whyFilling(m.To)
	case node == c.owner.Node && (moves || leaves || c.view.Node(node).Leaving()):
		return c.whyNoHandOver()
	case leaves:
		_, faults := c.replicas(func(id placement.NodeID) bool { return id == node })
		return Because(fmt.Sprintf("%s stays a member until the primary has detached it, and %s confirmed all writes",
			node, plural.Form(c.set.Acks, "another replica has", fmt.Sprint(c.set.Acks, " other replicas have"))),
			faults)
	}
	return ""
}

func (c *Chain) whyFilling(node placement.NodeID) string {
	text := fmt.Sprintf("the new replica on %s must catch up first", node)
	for i := range c.copies {
		if x := &c.copies[i]; x.node == node && x.fault != sound {
			text += ": " + x.why
		}
	}
	return text
}

// whyNoHandOver returns what a hand-over waits for (docs/internals/rules.md#r5), or "".
func (c *Chain) whyNoHandOver() string {
	if s := c.leading(); s != nil && s.Vitals.Busy > 0 && c.owner.Yielding == "" {
		return fmt.Sprintf("the primary %s hands over once its slow command has ended", c.owner.Node)
	}
	if fit, faults := c.replicas(nil); fit == 0 && c.owner.Yielding == "" {
		return Because(fmt.Sprintf("the primary %s hands over once a replica has caught up", c.owner.Node), faults)
	}
	return ""
}

// Waits returns what the hand-overs and drops of the chain wait for.
func (c *Chain) Waits() (all []string) {
	for i := range c.copies {
		if why := c.WhyStays(c.copies[i].node); why != "" {
			all = append(all, why)
		}
	}
	return all
}
