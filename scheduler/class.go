package scheduler

import (
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Class groups copies that the rebalancer treats alike. It holds the properties that decide whether a copy might
// move, apart from the copy's node. So [Scores] can answer for all copies of a class on a node at once.
type Class struct {
	Floor, Gap float64 // the chain's own settings; -1 = use the configuration
	Lazy       bool
	Desired    int
	Spread     placement.Spread
	MaxPerZone int
	Require    string // expressions, joined by newlines
	Prefer     string
	Zones      string // sorted zones of the other copies that stay, one a line; "" if zones do not matter
	Single     bool   // the spec sets AntiAffinity, Colocate or Near

	Isolate         placement.Isolation
	Near            string
	Racks           string // a line "zone\track" for each other copy; "" unless this copy shares its rack
	Apart, Colocate bool   // whether the spec sets AntiAffinity, and whether it sets Colocate
	Adapter         bool   // the chain is a database
}

// ClassOf returns the class of the copy of c on one of its holders. It depends only on the
// chain and its holders' zones and racks.
func ClassOf(v *placement.View, c *placement.Chain, h *placement.Holder) Class {
	class := specClass(c.Spec)
	i, nodes := c.HolderIndex(h.Node), holderNodes(v.Nodes, c, nil)
	class.Zones, class.Racks = string(appendZones(nil, c, i, nodes)), otherCopyRacks(c, i, nodes)
	return class
}

// nodeBufferSize is the capacity of buffers for a chain's nodes. It is enough for nearly every
// chain.
const nodeBufferSize = placement.DesiredMax + 1

// holderNodes appends the nodes of c's holders to list, nil for nodes that are not members.
func holderNodes(
	nodes placement.Table[placement.NodeID, *placement.Node], c *placement.Chain, list []*placement.Node,
) []*placement.Node {
	for i := range c.Holders {
		n, _ := nodes.Get(c.Holders[i].Node)
		list = append(list, n)
	}
	return list
}

// specClass returns a Class with only the fields that come from the spec. Zones and Racks stay empty.
func specClass(s *placement.Spec) Class {
	class := Class{
		Floor: -1, Gap: -1, Lazy: s.Policy == placement.PolicyLazy, Desired: s.Desired, Spread: s.Spread, MaxPerZone: s.MaxPerZone,
		Require: strings.Join(s.Require, "\n"), Prefer: strings.Join(s.Prefer, "\n"),
		Single:  len(s.AntiAffinity)+len(s.Colocate)+len(s.Near) > 0,
		Isolate: s.Isolate, Near: strings.Join(s.Near, "\n"), Apart: len(s.AntiAffinity) > 0, Colocate: len(s.Colocate) > 0,
		Adapter: s.Acks != nil,
	}
	if s.Floor != nil {
		class.Floor = *s.Floor
	}
	if s.Gap != nil {
		class.Gap = *s.Gap
	}
	return class
}

// appendZones appends Class.Zones of the i-th copy of c. nodes are the nodes of its holders.
func appendZones(text []byte, c *placement.Chain, i int, nodes []*placement.Node) []byte {
	if c.Spec.Spread == placement.SpreadNone && c.Spec.MaxPerZone <= 0 && c.Spec.Isolate == "" {
		return text
	}
	var zones [nodeBufferSize]string
	list := zones[:0]
	for k, n := range nodes {
		if o := &c.Holders[k]; k != i && n != nil && n.Zone != "" && !o.Lost && o.Phase != placement.Dropping {
			list = append(list, n.Zone)
		}
	}
	slices.Sort(list)
	for k, zone := range list {
		if k > 0 {
			text = append(text, '\n')
		}
		text = append(text, zone...)
	}
	return text
}

// otherCopyRacks returns Class.Racks for the chain's i-th copy. Nodes without a zone or rack count as sharing a
// rack only if the chain requires isolation.
func otherCopyRacks(c *placement.Chain, i int, nodes []*placement.Node) string {
	own, isolate := nodes[i], c.Spec.Isolate
	if own == nil || isolate == "" && (own.Rack == "" || c.Spec.Spread == placement.SpreadNone) {
		return ""
	}
	var buffer [nodeBufferSize]*placement.Node
	others, shares := buffer[:0], false
	for k, n := range nodes {
		if o := &c.Holders[k]; k != i && n != nil && !o.Lost && o.Phase != placement.Dropping {
			others = append(others, n)
			shares = shares || n.SharesRack(own) || isolate == placement.IsolateZone && n.Zone == "" && own.Zone == ""
		}
	}
	if !shares {
		return ""
	}
	list := make([]string, len(others))
	for k, n := range others {
		list[k] = n.Zone + "\t" + n.Rack
	}
	slices.Sort(list)
	return strings.Join(list, "\n")
}
