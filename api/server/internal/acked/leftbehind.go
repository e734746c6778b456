package acked

import (
	"math"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/primaries"
	"github.com/holdfast-cluster/holdfast/placement"
)

// fates says what a grant to node, which is at from, would do to the copies that may have other writes
// (docs/internals/rules.md#r10).
func (c *Chain) fates(node placement.NodeID, from *placement.Position) string {
	grant := placement.LossyGrant{Token: math.MaxUint64, From: from}
	keeps := c.view.FeatureLevel >= placement.KeptDataLevel && c.view.Config.DeleteGrace > 0
	var kept, overwritten, unheard []string
	for i := range c.copies {
		x := &c.copies[i]
		s := c.known.Standings.Of(c.ID, x.node)
		sealed := s != nil && s.Sealed >= c.set.Seal
		// A first grant makes all seals members.
		member := x.member || (len(c.set.Members) == 0 && sealed && s.Position != nil)
		switch {
		case x.node == node || c.hasNoCopy(x):
		case sealed && !grant.MayLack(s.Position):
		case sealed && !member && primaries.IsEmpty(c.Chain, x.node, c.known.Standings):
		case keeps && (!member || (s != nil && s.SetsAside)):
			kept = append(kept, string(x.node))
		case keeps && s == nil:
			unheard = append(unheard, string(x.node))
		default:
			overwritten = append(overwritten, string(x.node))
		}
	}
	say := func(nodes []string, fate string) string {
		if len(nodes) == 0 {
			return ""
		}
		return "; any data on " + strings.Join(nodes, ", ") + " would be " + fate
	}
	return say(kept, "kept for "+span(c.view.Config.DeleteGrace)) + say(overwritten, "overwritten") +
		say(unheard, "overwritten, unless the adapter there can set it aside")
}

// LeftBehind returns those of the chains of which nodes keep copies that a grant has left behind.
func LeftBehind(v *fsm.View, chains []placement.ChainID) (all api.Affected) {
	for _, id := range chains {
		var nodes []placement.NodeID
		for _, version := range v.Versions(id) {
			for _, at := range version.Copies {
				if version.State == fsm.VersionLeftBehind && !slices.Contains(nodes, at.Node) {
					nodes = append(nodes, at.Node)
				}
			}
		}
		if len(nodes) > 0 {
			add(&all, &Chain{Chain: v.Chain(id)}, "", nodes...)
		}
	}
	return all
}
