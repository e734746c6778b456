package scorer

import "github.com/holdfast-cluster/holdfast/placement"

// domain is where a node stands: indexes of its zone and rack.
type domain struct {
	zone, rack int
	racked     bool // the node names its rack
}

// noZone is the zone of the nodes that name none.
const noZone = 0

// domains has the zones and racks of a cluster.
type domains struct {
	zones     int                  // with a name
	known     map[[2]string]domain // by the names of zone and rack
	zonedMost bool                 // most open nodes name their zone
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
		x = domain{zone: d.domainOf(zoneName, "").zone, racked: true}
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
// A node without a zone may be in any. Where such nodes are the exception, a copy there counts like
// the last one of an even spread, so they get their share of the copies, but not one of every chain.
// Otherwise it shares a zone with no other node, and a node without a rack shares no rack. Only isolation needs
// proof, so it counts nodes without a zone as one zone, and those of a zone without a rack as one rack.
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
		if s.inZone[noZone] = 0; d.zonedMost {
			s.inZone[noZone] = int32((spec.Desired - 1) / d.zones) //nolint:gosec // at most DesiredMax
		}
	}
	for z := range s.inZone {
		s.inZone[z] = max(s.inZone[z]-int32(max(perZone-1, 0)), 0) //nolint:gosec // at most DesiredMax
	}
}

// on returns the ranks of zone and rack of a copy on n.
func (s *spread) on(n *node) ranks {
	r := ranks{rankZone: s.inZone[n.zone]}
	if n.racked || s.unnamed {
		for _, o := range s.others {
			if o.rack == n.rack {
				r[rankRack]++
			}
		}
	}
	return r
}
