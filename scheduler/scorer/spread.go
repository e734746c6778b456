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
	zoneCount    int                  // number of named zones
	domainByName map[[2]string]domain // by the names of zone and rack
	mostHaveZone bool                 // most open nodes name their zone
}

// domainOf returns the domain with those names, and adds it if it is new.
func (d *domains) domainOf(zoneName, rack string) domain {
	if d.domainByName == nil {
		d.domainByName = map[[2]string]domain{{}: {}}
	}
	x, known := d.domainByName[[2]string{zoneName, rack}]
	switch {
	case known:
		return x
	case rack == "":
		d.zoneCount++
		x = domain{zone: d.zoneCount}
	default:
		x = domain{zone: d.domainOf(zoneName, "").zone, hasRack: true}
	}
	x.rack = len(d.domainByName)
	d.domainByName[[2]string{zoneName, rack}] = x
	return x
}

// spread says how many zones and racks a copy would share with the other copies of its chain.
type spread struct {
	excessInZone      []int32  // by zone: other copies beyond those that the chain allows there
	otherDomains      []domain // where the other copies are; empty if racks do not matter
	racklessShareRack bool     // a zone's nodes without a rack count as one rack
}

// compute fills in the spread, given the zones and racks of the chain's other copies.
//
// A node without a zone could be in any zone. If most nodes have a zone, such a node ranks like the zone that gets
// the last copy of an evenly spread chain. So the node gets its share of copies, but not a copy of every chain. If
// at most half of the nodes have a zone, such a node counts as alone in its zone. A node without a rack counts as
// alone in its rack.
//
// Isolation assumes the worst instead: all nodes without a zone count as one zone, and a zone's nodes without a
// rack count as one rack.
func (s *spread) compute(d *domains, spec *placement.Spec, others []domain) {
	how, perZone, isolate := spec.Spread, spec.MaxPerZone, spec.Isolate
	s.excessInZone = append(s.excessInZone[:0], make([]int32, d.zoneCount+1)...)
	s.otherDomains = s.otherDomains[:0]
	s.racklessShareRack = isolate == placement.IsolateRack
	if how != placement.SpreadNone || s.racklessShareRack {
		s.otherDomains = append(s.otherDomains, others...)
	}
	if how == placement.SpreadNone && perZone == 0 && isolate != placement.IsolateZone {
		return
	}
	for _, o := range others {
		s.excessInZone[o.zone]++
	}
	if isolate != placement.IsolateZone {
		s.excessInZone[noZone] = 0
		if d.mostHaveZone {
			s.excessInZone[noZone] = int32((spec.Desired - 1) / d.zoneCount) //nolint:gosec // at most DesiredMax
		}
	}
	for z := range s.excessInZone {
		s.excessInZone[z] = max(s.excessInZone[z]-int32(max(perZone-1, 0)), 0) //nolint:gosec // at most DesiredMax
	}
}

// ranksOn returns the zone rank and the rack rank that the copy would have on a node.
func (s *spread) ranksOn(n *node) ranks {
	r := ranks{rankZone: s.excessInZone[n.zone]}
	if n.hasRack || s.racklessShareRack {
		for _, o := range s.otherDomains {
			if o.rack == n.rack {
				r[rankRack]++
			}
		}
	}
	return r
}
