package primaries

import (
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// nextPrimary returns the seal of the best primary for c that is not on the node except, or nil. Of the copies
// that may lead, those with room come first, and those that are unwell last (docs/internals/rules.md#r2).
func (x *pass) nextPrimary(c *placement.Chain, seals []placement.Seal, except placement.NodeID) *placement.Seal {
	o := x.View.Owner(c.ID)
	bestUpTo := func(space placement.Space, unwell bool) *placement.Seal {
		return x.View.NextPrimary(c, seals, func(n *placement.Node) int {
			if n.ID == except || !x.canOwn(c, n.ID) {
				return -1
			}
			v := &x.Standings.Of(c.ID, n.ID).Vitals
			if (v.Unwell() && !unwell) || (v.Space > space && n.ID != o.To) {
				return -1
			}
			return x.View.OwnedOn(n.ID).Len() + x.granted[n.ID] + 1
		})
	}
	for _, space := range [...]placement.Space{placement.SpaceEnough, placement.SpaceLow} {
		if best := bestUpTo(space, false); best != nil && o.BackedOff(best.Node, x.Now) == nil {
			return best
		}
	}
	return bestUpTo(placement.SpaceFull, true)
}

// watchSpace asks a primary on a full volume to yield to the replica with the most room
// (docs/internals/rules.md#r5). One on a full volume is no successor, so the chain stays if all are.
func (x *pass) watchSpace(c *placement.Chain, o *placement.Owner) {
	primary := x.Standings.Of(c.ID, o.Node)
	if o.Yielding != "" || primary == nil || primary.Vitals.Space != placement.SpaceFull {
		return
	}
	lag := x.planner.Lag(x.Input, nil)
	for _, space := range [...]placement.Space{placement.SpaceEnough, placement.SpaceLow} {
		next := x.View.Successor(c, func(n *placement.Node) int {
			_, fit := lag(c, n.ID)
			if !fit || !x.canOwn(c, n.ID) || x.Standings.Of(c.ID, n.ID).Vitals.Space > space {
				return -1
			}
			return x.View.OwnedOn(n.ID).Len() + x.granted[n.ID] + 1
		})
		if next != nil {
			x.add("its volume is full", &fsm.HandOver{Chain: c.ID, To: next.ID, Cause: placement.YieldImpaired})
			x.granted[next.ID]++
			return
		}
	}
}

// isBusy reports whether the primary of c works on a slow command. A hand-over would kill it.
func isBusy(in *Input, c *placement.Chain) bool {
	primary := in.Standings.Of(c.ID, in.View.Owner(c.ID).Node)
	return primary != nil && primary.Vitals.Busy > 0
}
