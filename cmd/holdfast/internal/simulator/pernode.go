package simulator

import (
	"maps"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// nodeResults describes the members.
func (w *world) nodeResults() []NodeResult {
	v, groups := w.Machine.View(), w.copiesByGroup()
	measured := w.realLoads()
	list := make([]NodeResult, 0, v.Nodes.Len())
	for _, machine := range w.nodes {
		n := v.Node(machine.id)
		if n == nil {
			continue
		}
		u := v.Usage(n.ID)
		list = append(list, NodeResult{
			ID: n.ID, Zone: n.Zone, Rack: n.Rack, State: n.State, Eligibility: n.Eligibility,
			Copies: u.Ready, Groups: groups[n.ID], Owned: v.OwnedOn(n.ID).Len(),
			Bytes: u.UsedBytes, CapacityBytes: n.CapacityBytes,
			Load:         float64(realWeight(v, n.ID, measured[n.ID])) / float64(placement.ScoreOne),
			MeasuredLoad: float64(measured[n.ID]) / 1000, LoadCapacity: n.LoadCapacity.Float(),
			Uses: v.Used(n.ID).Map(), Resources: n.Resources.Map(),
		})
	}
	return list
}

// copiesByGroup counts the ready copies of each group of chains on each node.
func (w *world) copiesByGroup() map[placement.NodeID]map[string]int {
	v, counts := w.Machine.View(), map[placement.NodeID]map[string]int{}
	for _, group := range slices.Sorted(maps.Keys(w.groups)) {
		for i := range w.groups[group] {
			c := v.Chain(chainID(group, i))
			if c == nil {
				continue
			}
			for _, h := range c.Holders {
				if h.Phase != placement.Ready {
					continue
				}
				if counts[h.Node] == nil {
					counts[h.Node] = map[string]int{}
				}
				counts[h.Node][group]++
			}
		}
	}
	return counts
}

func sharing(v *fsm.View) Sharing {
	var s Sharing
	var seen []*placement.Node
	v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		zone, rack := false, false
		seen = seen[:0]
		for i := range c.Holders {
			n := v.Node(c.Holders[i].Node)
			if !placement.LiveOn(c, &c.Holders[i], n) {
				continue
			}
			for _, other := range seen {
				zone = zone || n.Zone != "" && n.Zone == other.Zone
				rack = rack || n.Rack != "" && n.SharesRack(other)
			}
			seen = append(seen, n)
		}
		if zone {
			s.Zone++
		}
		if rack {
			s.Rack++
		}
		return true
	})
	return s
}
