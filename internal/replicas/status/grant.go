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
		text = because("its members may be outdated", missing)
	case len(missing) > 0:
		text = because("too few copies have sealed", missing)
	}
	switch {
	case primaries.IsEmpty(c.Chain, node, c.known.Standings):
		text += fmt.Sprintf("; %s would lead with an empty copy, and every write would be lost", node)
	case own == nil:
		text += fmt.Sprintf("; %s has no position, and would lead with whatever data it has: any write may be lost", node)
	default:
		text += fmt.Sprintf("; %s would lead from position %s, and any later write would be lost", node, own)
	}
	if best != nil && (own == nil || best.Compare(*own) > 0) {
		text += fmt.Sprintf("; %s has more, up to %s", bestOn, best)
	}
	if len(c.Foreign) > 0 {
		text += fmt.Sprintf("; %s has other data under this id, see: holdfast chain versions %s", c.Foreign[0], c.ID)
	}
	return text + c.fates(node)
}
