package condition

import (
	"slices"
	"strconv"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Cluster is what conditions are read against.
type Cluster struct {
	nodes  []*placement.Node
	chains placement.Table[placement.ChainID, *placement.Chain] // may be nil
	pool   bool                                                 // the nodes stand for workers

	// These are made when they are first needed.
	keys     []string
	values   map[string][]property    // the different ones of each key
	labels   map[placement.Label]bool // of chains, with a value that is not plain
	warnings map[string]string        // by condition
}

// property is the value of a key on some node.
type property struct {
	text   string
	number bool // it is a capability that is compared by value
}

func (p property) isNumber() bool { return p.number }

// Of returns the cluster of a view. Nodes that have left do not count.
func Of(v *placement.View) *Cluster {
	c := &Cluster{chains: v.Chains}
	v.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		if n.State != placement.NodeLeft {
			c.nodes = append(c.nodes, n)
		}
		return true
	})
	return c
}

// OfNodes returns a cluster without chains.
func OfNodes(nodes []*placement.Node) *Cluster { return &Cluster{nodes: nodes} }

// workersRead is against how many workers of a pool conditions are read.
const workersRead = 500

// OfPool returns a cluster of the oldest workers of a pool, for [Cluster.ReadSpec]. v may be nil.
func OfPool(v *placement.View, pool placement.PoolID) *Cluster {
	c := &Cluster{pool: true}
	if v == nil {
		return c
	}
	v.MembersOf(pool).Workers.Ascend(0, func(session placement.Incarnation, _ struct{}) bool {
		w := v.Worker(session)
		c.nodes = append(c.nodes, &placement.Node{ID: placement.NodeID(w.Name), Zone: w.Zone, Labels: w.Labels})
		return len(c.nodes) < workersRead
	})
	return c
}

// Nodes returns the nodes of c. The caller must not change them.
func (c *Cluster) Nodes() []*placement.Node { return c.nodes }

// Alike reports whether every condition says the same of the nodes of both clusters.
func (c *Cluster) Alike(other *Cluster) bool {
	return slices.EqualFunc(c.nodes, other.nodes, func(a, b *placement.Node) bool {
		return a.ID == b.ID && a.Zone == b.Zone && a.Rack == b.Rack &&
			slices.Equal(a.Labels, b.Labels) && slices.Equal(a.Capabilities, b.Capabilities)
	})
}

func isBuiltIn(key string) bool { return key == "zone" || key == "node" || key == "rack" }

// someHas reports whether a node has that value.
func (c *Cluster) someHas(key, value string) bool {
	expr := key + "=" + value
	return slices.ContainsFunc(c.nodes, func(n *placement.Node) bool { return n.Matches(expr) })
}

// hasNoEffect reports whether t is an exclusion that excludes no node, or else matches none.
func (c *Cluster) hasNoEffect(t term) bool {
	expr := t.String()
	return !slices.ContainsFunc(c.nodes, func(n *placement.Node) bool { return n.Matches(expr) != t.excludes() })
}

// valuesOf returns the values that the nodes have for a key.
func (c *Cluster) valuesOf(key string) []property {
	if c.values == nil {
		c.values = map[string][]property{}
		for _, n := range c.nodes {
			c.collect(n)
		}
		slices.Sort(c.keys)
	}
	return c.values[key]
}

// collect adds the properties of a node, except those that another of the same key hides.
func (c *Cluster) collect(n *placement.Node) {
	add := func(key string, p property) {
		if known := c.values[key]; !slices.Contains(known, p) && n.Matches(key+"="+p.text) {
			if c.values[key] = append(known, p); known == nil {
				c.keys = append(c.keys, key)
			}
		}
	}
	add("node", property{text: string(n.ID)})
	add("zone", property{text: n.Zone})
	add("rack", property{text: n.Rack})
	for _, l := range n.Labels {
		add(l.Key, property{text: l.Value})
	}
	for _, x := range n.Capabilities {
		if x.IsNumber && x.Text == "" {
			x.Text = strconv.FormatFloat(x.Number, 'f', -1, 64)
		}
		add(x.Key, property{x.Text, x.IsNumber})
	}
}

// findKey returns key if a node has it, or else the first key of a node that is like it, or "".
func (c *Cluster) findKey(key string, like func(typed, known string) bool) string {
	if len(c.valuesOf(key)) > 0 {
		return key
	}
	if i := slices.IndexFunc(c.keys, func(known string) bool { return like(key, known) }); i >= 0 {
		return c.keys[i]
	}
	return ""
}

func (c *Cluster) findValue(key string, wanted func(property) bool) (property, bool) {
	values := c.valuesOf(key)
	if i := slices.IndexFunc(values, wanted); i >= 0 {
		return values[i], true
	}
	return property{}, false
}
