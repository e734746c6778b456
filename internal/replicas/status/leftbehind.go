package status

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/placement"
)

// fates says what a grant to node would do to the copies that may have other writes.
func (c *Chain) fates(node placement.NodeID) string {
	say := func(nodes []placement.NodeID, fate string) string {
		if len(nodes) == 0 {
			return ""
		}
		text := "; any data on " + string(nodes[0])
		for _, next := range nodes[1:] {
			text += ", " + string(next)
		}
		return text + " would be " + fate
	}
	f := primaries.FatesOf(c.view, c.Chain, node, c.known.Standings)
	return say(f.Kept, "kept for "+span(c.view.Config.DeleteGrace)) + say(f.Overwritten, "overwritten") +
		say(f.Unheard, "overwritten, unless the adapter there can set it aside")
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
