package placement

import (
	"cmp"
	"maps"
	"strings"
)

// Risk says how badly the copies of a chain are spread.
type Risk string

// Risks, worst first.
const (
	RiskExposed Risk = "exposed" // the loss of one zone or rack would take all copies
	RiskCrowded Risk = "crowded" // one zone or rack has more copies than it should
)

// Exposure is the worst flaw in how the copies of a chain are spread. The zero value means none.
type Exposure struct {
	Risk    Risk
	Domain  Isolation // whether a zone or a rack has too many copies
	Zone    string    // the overfull zone, or the zone of the overfull rack
	Rack    string    // "" if Domain is a zone
	Copies  int       // the chain's copies in that zone or rack
	Allowed int       // the most copies that the zone or rack should have
}

// Contains reports whether n is in the zone or rack that has too many copies.
func (e Exposure) Contains(n *Node) bool {
	return n.Zone == e.Zone && (e.Domain == IsolateZone || n.Rack == e.Rack)
}

// Domains counts the failure domains (zones and racks) of a cluster, to judge how well chains are spread.
// It is not safe for concurrent use.
type Domains struct {
	nodes []*Node
	// countCache caches the numbers of zones and racks among the nodes that satisfy a list of required expressions.
	// The key is that list, joined with zero bytes.
	countCache map[string]*domainCounts
}

// domainCounts counts the zones and racks that nodes have declared. The counts are capped, because larger
// values would not change any chain's [Exposure].
type domainCounts struct {
	zones, racks int            // counted over all matching nodes; at most 2
	usableZones  int            // zones with a node that is eligible, not dead, and has a weight above 0
	usableRacks  map[string]int // racks with such a node, by zone
}

// Domains returns the zones and racks of v. It looks at every node.
func (v *View) Domains() *Domains {
	d := &Domains{countCache: map[string]*domainCounts{}}
	v.Nodes.Ascend("", func(_ NodeID, n *Node) bool {
		if n.State != NodeLeft && (n.Zone != "" || n.Rack != "") {
			d.nodes = append(d.nodes, n)
		}
		return true
	})
	return d
}

// Update refreshes d from the nodes of the view. It reports whether a cached count of zones or racks has
// changed. If so, earlier results of [Domains.ExposureOf] may be outdated even for chains that have not
// changed.
func (d *Domains) Update(v *View) (changed bool) {
	d.nodes = v.Domains().nodes
	for _, key := range sortedKeys(d.countCache) {
		before, after := d.countCache[key], d.countDomains(key)
		d.countCache[key] = after
		changed = changed || before.zones != after.zones || before.racks != after.racks ||
			before.usableZones != after.usableZones || !maps.Equal(before.usableRacks, after.usableRacks)
	}
	return changed
}

// countsFor counts the zones and racks that a spec allows: those of the nodes that satisfy its requirements on
// zone, rack and node. It ignores other requirements, such as disk=ssd, because those may keep a chain out of
// a zone by accident.
func (d *Domains) countsFor(s *Spec) *domainCounts {
	key := ""
	for _, expr := range s.Require {
		if isLocationExpr(expr) {
			key += expr + "\x00"
		}
	}
	if d.countCache[key] == nil {
		d.countCache[key] = d.countDomains(key)
	}
	return d.countCache[key]
}

// isLocationExpr reports whether an expression is about a node's zone, rack or id.
func isLocationExpr(expr string) bool {
	key, _, _ := splitExpression(expr)
	return key == "zone" || key == "rack" || key == "node"
}

func (d *Domains) countDomains(key string) *domainCounts {
	chosen := Chain{Spec: &Spec{Require: strings.FieldsFunc(key, func(r rune) bool { return r == 0 })}}
	type domain struct {
		zone, rack string
		open       bool
	}
	seen := map[domain]bool{}
	add := func(x domain, count, limit int) int {
		if seen[x] {
			return count
		}
		seen[x] = true
		return min(count+1, limit)
	}
	out := &domainCounts{usableRacks: map[string]int{}}
	for _, n := range d.nodes {
		if n.unmetRequirement(&chosen) != "" {
			continue
		}
		// A suspect or sick node still counts, because copies stay in place during a short outage.
		open := n.State != NodeDead && n.Eligibility == Eligible && n.Weight > 0
		if n.Zone != "" {
			out.zones = add(domain{zone: n.Zone}, out.zones, 2)
		}
		if n.Zone != "" && open {
			out.usableZones = add(domain{zone: n.Zone, open: true}, out.usableZones, DesiredMax)
		}
		if n.Rack != "" {
			out.racks = add(domain{n.Zone, n.Rack, false}, out.racks, 2)
		}
		if n.Rack != "" && open {
			out.usableRacks[n.Zone] = add(domain{n.Zone, n.Rack, true}, out.usableRacks[n.Zone], DesiredMax)
		}
	}
	return out
}

// ExposureOf judges how the copies of c are spread. d must be up to date with the nodes of the view.
//
// A chain is exposed if it wants several copies and has all in one zone or rack, although the cluster has
// another. It is crowded if a zone or rack has more than its isolation, its MaxPerZone or an even spread
// over the eligible nodes allows. A chain is not flagged for what its spec asks for: one copy, no spread,
// or a required zone. Nodes without a zone or rack count as sharing one only if the spec sets Isolate.
//
// A copy counts from when it is assigned until it is lost. A copy that is being moved counts at its source
// until the target is ready.
//
// An even spread also ignores dead nodes and those with weight 0. A chain has only one exposure: exposed
// comes before crowded, and for the same risk a zone comes before a rack.
func (d *Domains) ExposureOf(v *View, c *Chain) Exposure {
	s := c.Spec
	if s.Desired < 2 {
		return Exposure{}
	}
	counts := d.countsFor(s)
	if counts.zones < 2 && counts.racks < 2 && s.Isolate == "" {
		return Exposure{}
	}
	var buffer [DesiredMax + 1]*Node
	nodes := v.appendCopyNodes(c, buffer[:0])
	if len(nodes) == 0 || len(nodes) < s.Desired && v.PullingCount(c) == len(nodes) { // nothing to lose yet
		return Exposure{}
	}
	zone, rack := counts.mostOverfull(s, nodes, IsolateZone), counts.mostOverfull(s, nodes, IsolateRack)
	switch all := len(nodes); {
	case zone.Copies == all && zone.Zone != "" && counts.zones > 1 && zone.Allowed < s.Desired:
		zone.Risk = RiskExposed
		return zone
	case rack.Copies == all && rack.Rack != "" && counts.racks > 1 && rack.Allowed < s.Desired:
		rack.Risk = RiskExposed
		return rack
	case zone.Risk != "":
		return zone
	case rack.Risk != "":
		return rack
	}
	return Exposure{}
}

// appendCopyNodes appends the node of each copy of the chain that is neither lost nor dropping. A copy that is being
// moved counts once: on the old node until the target is ready, and then on the target.
func (v *View) appendCopyNodes(c *Chain, nodes []*Node) []*Node {
	var from, to NodeID
	if m := c.Rebalance(); m != nil {
		from, to = m.From, m.To
		source, target := c.Holder(from), c.Holder(to)
		arrived := target != nil && target.Phase == Ready && !target.Lost
		if n := v.Node(from); n != nil && !arrived && (source == nil || !source.Lost) {
			nodes = append(nodes, n)
		} else {
			to = ""
		}
	}
	for i := range c.Holders {
		if h := &c.Holders[i]; h.Node != from && h.Node != to && !h.Lost && h.Phase != Dropping {
			if n := v.Node(h.Node); n != nil {
				nodes = append(nodes, n)
			}
		}
	}
	return nodes
}

// mostOverfull returns the zone or rack that exceeds its limit of copies by the most. The result has RiskCrowded if
// a limit would still be exceeded after the chain's surplus copies were dropped.
func (counts *domainCounts) mostOverfull(s *Spec, nodes []*Node, domain Isolation) Exposure {
	var worst Exposure
	excess := 0
	for i, n := range nodes {
		e := Exposure{Domain: domain, Zone: n.Zone}
		if domain == IsolateRack {
			e.Rack = n.Rack
		}
		inZone, first := 0, true
		for j, other := range nodes {
			if other.Zone == n.Zone {
				inZone++
			}
			if e.Contains(other) {
				e.Copies++
				first = first && j >= i
			}
		}
		if !first {
			continue
		}
		e.Allowed = counts.copiesAllowed(s, e, inZone, e.Copies == len(nodes))
		excess += max(e.Copies-e.Allowed, 0)
		if i == 0 || e.Copies-e.Allowed > worst.Copies-worst.Allowed {
			worst = e
		}
	}
	if excess > max(len(nodes)-s.Desired, 0) {
		worst.Risk = RiskCrowded
	}
	return worst
}

// copiesAllowed returns the most copies that the zone or rack in e should have. inZone is the number of
// copies in e.Zone.
//
// The last argument is true if that zone or rack has every copy. An even spread is then computed over at
// least two zones or racks, even if only one can take copies now.
func (counts *domainCounts) copiesAllowed(s *Spec, e Exposure, inZone int, all bool) int {
	domainsMin := 1
	if all {
		domainsMin = 2
	}
	even := func(copies, domains int) int { return (copies + domains - 1) / domains }
	switch zone := e.Domain == IsolateZone; {
	case s.Isolate == e.Domain && zone:
		return cmp.Or(s.MaxPerZone, 1)
	case s.Isolate == e.Domain:
		return 1
	case zone && (e.Zone == "" || counts.zones < 2), !zone && (e.Rack == "" || counts.racks < 2):
		return s.Desired
	case zone && s.MaxPerZone > 0:
		return s.MaxPerZone
	case s.Spread == SpreadNone:
		return s.Desired
	case zone:
		return even(s.Desired, max(counts.usableZones, domainsMin))
	}
	return even(inZone, max(counts.usableRacks[e.Zone], domainsMin))
}
