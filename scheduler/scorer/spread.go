package scorer

import "github.com/holdfast-cluster/holdfast/placement"

// domain is a node's failure domain: the indexes of its zone and rack.
type domain struct {
	zone, rack int
	hasRack    bool // the node names its rack
}

// noZone is the zone of the nodes that name none.
const noZone = 0

// domains has the zones and racks of a cluster.
type domains struct {
	zones        int                  // number of named zones
	known        map[[2]string]domain // by the names of zone and rack
	mostHaveZone bool                 // most open nodes name their zone
}

// domainOf returns the domain with those names, and adds it if it is new.
func (d *domains) domainOf(zoneName, rack string) domain {
	if d.known == nil {
		d.known = map[[2]string]domain{{}: {}}
	}
	x, known := d.known[[2]string{zoneName, rack}]
	switch {
	case known:
		return x
	case rack == "":
		d.zones++
		x = domain{zone: d.zones}
	default:
		x = domain{zone: d.domainOf(zoneName, "").zone, hasRack: true}
	}
	x.rack = len(d.known)
	d.known[[2]string{zoneName, rack}] = x
	return x
}

// spread says how many zones and racks a copy would share with the other copies of its chain.
type spread struct {
	inZone  []int32  // by zone: other copies beyond those that the chain allows there
	others  []domain // of the other copies; empty if racks do not matter
	unnamed bool     // nodes that name no rack share one
}

// set computes the spread for a chain with those other copies.
//
// A node without a zone could be in any zone. If most nodes have a zone, such a node ranks like the zone that gets
// the last copy of an evenly spread chain. So these nodes get their share of the copies, but not a copy of every
// chain. Otherwise such a node shares a zone with no other node, and a node without a rack shares no rack. Only
// isolation needs proof, so it counts nodes without a zone as one zone, and those of a zone without a rack as one
// rack.
func (s *spread) set(d *domains, spec *placement.Spec, others []domain) {
	how, perZone, isolate := spec.Spread, spec.MaxPerZone, spec.Isolate
	s.inZone, s.others = append(s.inZone[:0], make([]int32, d.zones+1)...), s.others[:0]
	if s.unnamed = isolate == placement.IsolateRack; how != placement.SpreadNone || s.unnamed {
		s.others = append(s.others, others...)
	}
	if how == placement.SpreadNone && perZone == 0 && isolate != placement.IsolateZone {
		return
	}
	for _, o := range others {
		s.inZone[o.zone]++
	}
	if isolate != placement.IsolateZone {
		if s.inZone[noZone] = 0; d.mostHaveZone {
			s.inZone[noZone] = int32((spec.Desired - 1) / d.zones) //nolint:gosec // at most DesiredMax
		}
	}
	for z := range s.inZone {
		s.inZone[z] = max(s.inZone[z]-int32(max(perZone-1, 0)), 0) //nolint:gosec // at most DesiredMax
	}
}

// ranksOn returns the zone rank and the rack rank that the copy would have on a node.
func (s *spread) ranksOn(n *node) ranks {
	r := ranks{rankZone: s.inZone[n.zone]}
	if n.hasRack || s.unnamed {
		for _, o := range s.others {
			if o.rack == n.rack {
				r[rankRack]++
			}
		}
	}
	return r
}
