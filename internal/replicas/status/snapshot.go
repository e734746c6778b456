package status

import "github.com/holdfast-cluster/holdfast/placement"

// Snapshot returns what is known now about the copies of some chains. Later standings do not change it.
func (k Known) Snapshot(v *placement.View, chains []placement.ChainID) Known {
	if k.Standings == nil {
		return k
	}
	type copyOn struct {
		chain placement.ChainID
		node  placement.NodeID
	}
	all := map[copyOn]*placement.Standing{}
	for _, id := range chains {
		if c := k.Of(v, v.Chain(id)); c != nil {
			for _, x := range c.copies {
				all[copyOn{id, x.node}] = x.standing
			}
		}
	}
	k.Standings = func(chain placement.ChainID, node placement.NodeID) *placement.Standing {
		return all[copyOn{chain, node}]
	}
	return k
}
