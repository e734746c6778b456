package status

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Risk says what is missing for the vacant chain, and what may be lost if node becomes its primary.
func (c *Chain) Risk(node placement.NodeID) string {
	var missing []string
	var own, best *placement.Position
	var bestOn placement.NodeID
	for i := range c.copies {
		x := &c.copies[i]
		s := c.known.Standings.Of(c.ID, x.node)
		switch {
		case s != nil && s.Sealed >= c.set.Seal && s.Position != nil:
			if x.node == node {
				own = s.Position
			}
			if best == nil || s.Position.Compare(*best) > 0 {
				best, bestOn = s.Position, x.node
			}
		case x.member && x.fault == sound:
			missing = append(missing, fmt.Sprintf("%s has not sealed yet", x.node))
		case x.member || (c.set.Doubted && c.mayReturn(x)):
			missing = append(missing, x.why)
		}
	}
	text := "no seal is missing"
	switch {
	case c.set.Doubted:
		text = Because("its members may be outdated", missing)
	case len(missing) > 0:
		text = Because("too few copies have sealed", missing)
	}
	chosen := c.known.Standings.Of(c.ID, node)
	switch {
	case primaries.IsEmpty(c.Chain, node, c.known.Standings):
		text += fmt.Sprintf("; %s would lead with an empty copy, and every write would be lost", node)
	case chosen.HasUnprovenData():
		own = chosen.Unproven
		text += fmt.Sprintf("; %s has no position, and would lead with data that seems to end at %s: "+
			"any write may be lost", node, own)
	case own == nil:
		text += fmt.Sprintf("; %s has no position, and would lead with whatever data it has: any write may be lost", node)
	default:
		text += fmt.Sprintf("; %s would lead from position %s, and any later write would be lost", node, own)
	}
	if best != nil && (own == nil || best.Compare(*own) > 0) {
		text += fmt.Sprintf("; %s has more, up to %s", bestOn, best)
	}
	text += c.unprovenRisk(own)
	if len(c.Foreign) > 0 {
		text += fmt.Sprintf("; %s has other data under this id, see: holdfast chain versions %s", c.Foreign[0], c.ID)
	}
	return text + c.fates(node) + c.stillServing()
}

// whyDoubted says why the chain waits for an operator's grant, and what must come first. The state may not
// know the nodes that have the data.
func (c *Chain) whyDoubted() string {
	text := "its members may be outdated after a recovery or a restore"
	if c.onlyEmpty() {
		text += ", and all its known copies are empty, so a grant now would lose every write"
	}
	return fmt.Sprintf("%s; first let every old node that still has its disk join, and only then run: "+
		"holdfast chain grant %s --allow-data-loss --reason TEXT", text, c.ID)
}

// onlyEmpty reports whether the chain has copies, and none of them may have its data.
func (c *Chain) onlyEmpty() bool {
	some := false
	for i := range c.copies {
		switch x := &c.copies[i]; {
		case x.standing != nil && primaries.IsEmpty(c.Chain, x.node, x.heard):
			some = true
		case x.standing != nil || c.mayReturn(x):
			return false
		}
	}
	return some
}

// heard is the [placement.Standings] of this copy alone. Unlike the leader's, it does not change.
func (x *copyState) heard(placement.ChainID, placement.NodeID) *placement.Standing { return x.standing }

// GrantWarnings returns what an operator must know after making node the primary.
func (c *Chain) GrantWarnings(node placement.NodeID) []string {
	if !primaries.IsEmpty(c.Chain, node, c.known.Standings) {
		return nil
	}
	return []string{fmt.Sprintf("node %s leads with an empty copy, so chain %s has none of its earlier data. "+
		"If an old node has that, let it join, and see: holdfast chain versions %[2]s", node, c.ID)}
}
