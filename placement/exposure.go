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
	Zone    string    // that zone, or the rack's
	Rack    string    // "" if Domain is a zone
	Copies  int       // copies in it
	Allowed int       // copies that it should have at most
}

// Contains reports whether n is in the zone or rack that has too many copies.
func (e Exposure) Contains(n *Node) bool {
	return n.Zone == e.Zone && (e.Domain == IsolateZone || n.Rack == e.Rack)
}

// Domains knows the zones and racks of a cluster. It is not safe for concurrent use.
type Domains struct {
	nodes []*Node
	// counts has the domains of the nodes that satisfy some requirements, by those joined with
	// zero bytes. It is filled on demand.
	counts map[string]*domainCounts
}

// domainCounts counts named zones and racks, up to the number beyond which more make no difference.
type domainCounts struct {
	zones, racks int            // of all members
	openZones    int            // of the nodes that an even spread should use
	openRacks    map[string]int // likewise, by zone
}

// Domains returns the zones and racks of v. It looks at every node.
func (v *View) Domains() *Domains {
	d := &Domains{counts: map[string]*domainCounts{}}
	v.Nodes.Ascend("", func(_ NodeID, n *Node) bool {
		if n.State != NodeLeft && (n.Zone != "" || n.Rack != "") {
			d.nodes = append(d.nodes, n)
		}
		return true
	})
	return d
}

// Update makes d describe the nodes of v. It reports whether that may change the exposure of a chain
// that d has judged, although the chain is the same and its nodes are where they were.
func (d *Domains) Update(v *View) (changed bool) {
	d.nodes = v.Domains().nodes
	for _, key := range sortedKeys(d.counts) {
		was, is := d.counts[key], d.count(key)
		d.counts[key] = is
		changed = changed || was.zones != is.zones || was.racks != is.racks || was.openZones != is.openZones ||
			!maps.Equal(was.openRacks, is.openRacks)
	}
	return changed
}

// of returns the domains that a chain has chosen: those of the nodes that satisfy its requirements
// on zone, rack and node. Other requirements may keep it out of a zone by accident, so they do not count.
func (d *Domains) of(s *Spec) *domainCounts {
	key := ""
	for _, expr := range s.Require {
		if namesPlace(expr) {
			key += expr + "\x00"
		}
	}
	if d.counts[key] == nil {
		d.counts[key] = d.count(key)
	}
	return d.counts[key]
}

// namesPlace reports whether an expression is about a node's zone, rack or id.
func namesPlace(expr string) bool {
	key, _, _ := splitExpression(expr)
	return key == "zone" || key == "rack" || key == "node"
}

func (d *Domains) count(key string) *domainCounts {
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
	out := &domainCounts{openRacks: map[string]int{}}
	for _, n := range d.nodes {
		if n.unmetRequirement(&chosen) != "" {
			continue
		}
		// A short absence changes nothing, because the copies stay.
		open := n.State != NodeDead && n.Eligibility == Eligible && n.Weight > 0
		if n.Zone != "" {
			out.zones = add(domain{zone: n.Zone}, out.zones, 2)
		}
		if n.Zone != "" && open {
			out.openZones = add(domain{zone: n.Zone, open: true}, out.openZones, DesiredMax)
		}
		if n.Rack != "" {
			out.racks = add(domain{n.Zone, n.Rack, false}, out.racks, 2)
		}
		if n.Rack != "" && open {
			out.openRacks[n.Zone] = add(domain{n.Zone, n.Rack, true}, out.openRacks[n.Zone], DesiredMax)
		}
	}
	return out
}

// ExposureOf judges how the copies of c are spread. v must have the nodes that d describes.
//
// A chain is exposed if it wants several copies and has all in one zone or rack, although the cluster
// has another. It is crowded if a zone or rack has more than its isolation, its MaxPerZone or an even
// spread over the eligible nodes allows. What the spec asks for is no flaw: one copy, no spread, or
// a required zone. Nodes that name no zone or rack share none, unless the chain is isolated.
//
// Copies count until they are lost, and new ones from their assignment. A copy that is being moved
// counts at its source until the target is ready.
//
// An even spread also ignores dead nodes and those with weight 0. A chain has only one exposure: exposed
// comes before crowded, and for the same risk a zone comes before a rack.
func (d *Domains) ExposureOf(v *View, c *Chain) Exposure {
	s := c.Spec
	if s.Desired < 2 {
		return Exposure{}
	}
	has := d.of(s)
	if has.zones < 2 && has.racks < 2 && s.Isolate == "" {
		return Exposure{}
	}
	var buffer [DesiredMax + 1]*Node
	nodes := v.copyNodes(c, buffer[:0])
	if len(nodes) == 0 || len(nodes) < s.Desired && v.PullingCount(c) == len(nodes) { // nothing to lose yet
		return Exposure{}
	}
	zone, rack := has.fullest(s, nodes, IsolateZone), has.fullest(s, nodes, IsolateRack)
	switch all := len(nodes); {
	case zone.Copies == all && zone.Zone != "" && has.zones > 1 && zone.Allowed < s.Desired:
		zone.Risk = RiskExposed
		return zone
	case rack.Copies == all && rack.Rack != "" && has.racks > 1 && rack.Allowed < s.Desired:
		rack.Risk = RiskExposed
		return rack
	case zone.Risk != "":
		return zone
	case rack.Risk != "":
		return rack
	}
	return Exposure{}
}

// copyNodes appends the nodes at which the copies of c count.
func (v *View) copyNodes(c *Chain, nodes []*Node) []*Node {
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

// fullest returns the zone or rack that exceeds its limit most. It is crowded unless dropping the
// chain's surplus copies would be enough.
func (has *domainCounts) fullest(s *Spec, nodes []*Node, domain Isolation) Exposure {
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
		e.Allowed = has.allowed(s, e, inZone, e.Copies == len(nodes))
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

// allowed returns how many copies the domain of e should have at most. inZone is the number of copies
// in its zone. If the domain has all copies, any other one would be better, even if it is not open.
func (has *domainCounts) allowed(s *Spec, e Exposure, inZone int, all bool) int {
	least := 1
	if all {
		least = 2
	}
	even := func(copies, domains int) int { return (copies + domains - 1) / domains }
	switch zone := e.Domain == IsolateZone; {
	case s.Isolate == e.Domain && zone:
		return cmp.Or(s.MaxPerZone, 1)
	case s.Isolate == e.Domain:
		return 1
	case zone && (e.Zone == "" || has.zones < 2), !zone && (e.Rack == "" || has.racks < 2):
		return s.Desired
	case zone && s.MaxPerZone > 0:
		return s.MaxPerZone
	case s.Spread == SpreadNone:
		return s.Desired
	case zone:
		return even(s.Desired, max(has.openZones, least))
	}
	return even(inZone, max(has.openRacks[e.Zone], least))
}
