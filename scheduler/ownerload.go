package scheduler

import (
	"cmp"
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// ownedOn returns how much a node owns: the number of chains or, once loads are measured, the
// weight of all that it does.
func ownedOn(v *placement.View, node placement.NodeID) int {
	if v.Loads.Chains == nil {
		return v.OwnedOn(node).Len()
	}
	return int(v.Weight(node))
}

// ownedPart returns by how much ownedOn rises for the next owner of c.
func ownedPart(v *placement.View, c *placement.Chain) int {
	if v.Loads.Chains == nil {
		return 1
	}
	if l, ok := v.Measured(c.ID); ok {
		return int(v.Loads.OwnerWeight(l))
	}
	return int(declaredPart(c)) // so that the new owners in one plan are spread
}

// declaredPart is [placement.Loads.OwnerWeight] for a chain whose load is not measured.
func declaredPart(c *placement.Chain) int64 { return c.Spec.Weight - c.Spec.Weight/10 }

// ownerLevels finds hand-overs that level loads, either of measured chains or of the others. They
// copy nothing, so they come before moves of copies.
type ownerLevels struct {
	rules    *pass // knows what holds a chain back
	view     *placement.View
	declared bool                         // hand over the chains whose load is not measured
	open     []placement.NodeID           // the nodes that may get chains
	load     map[placement.NodeID]float64 // of these, per capacity
	size     func(placement.NodeID) float64
	mean     float64 // of load
	lag      lagFunc // nil = no member lags

	helped map[placement.NodeID]bool // the results of helps
}

// Chains are handed over when the load of a node exceeds the least by ownerLoadBand, relative
// to the mean. That is the band within which copies stay, too. A hand-over must leave the next
// owner with less than the present one had, by half of the band. So load does not come back,
// and owners are more even than the copies need.
const ownerLoadBand = 0.07

// newOwnerLevels returns the levels of a view in which nodes have that weight. A node with a
// negative one does not take part.
func newOwnerLevels(rules *pass, weight func(placement.NodeID) int64) *ownerLevels {
	v := rules.view
	l := &ownerLevels{rules: rules, view: v, load: map[NodeID]float64{}, helped: map[NodeID]bool{}}
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if n.CanOwn() && n.Open() && !n.Leaving() && !n.Impaired() && weight(id) >= 0 {
			l.open = append(l.open, id)
		}
		return true
	})
	l.size = sizes(v, l.open)
	for _, id := range l.open {
		l.load[id] = float64(weight(id)) / l.size(id)
		l.mean += l.load[id] / float64(len(l.open))
	}
	return l
}

// sizes returns the capacities by which loads are compared, see [LoadCapacities].
func sizes(v *placement.View, open []placement.NodeID) func(placement.NodeID) float64 {
	nodes := make([]*placement.Node, len(open))
	for i, id := range open {
		nodes[i] = v.Node(id)
	}
	size := LoadCapacities(nodes)
	return func(id placement.NodeID) float64 {
		if n := v.Node(id); n != nil {
			return size(n)
		}
		return 1
	}
}

// ownedLoad is a chain whose owner may change.
type ownedLoad struct {
	chain  *placement.Chain
	owner  *placement.Owner
	weight float64
	cools  bool // it may be handed over only when its cooldown has ended
}

// ownedBy returns the chains that a node owns and may hand over, the heaviest first.
func (l *ownerLevels) ownedBy(node placement.NodeID) []ownedLoad {
	var list []ownedLoad
	l.view.OwnedOn(node).Ascend("", func(id placement.ChainID, _ struct{}) bool {
		load, measured := l.view.Measured(id)
		c, o := l.view.Chain(id), l.view.Owner(id)
		if measured == l.declared || o.Yielding != "" || !c.Wanted(node) {
			return true
		}
		hold := l.rules.held(levelingOwners, c)
		weight := declaredPart(c)
		if measured {
			weight = l.view.Loads.OwnerWeight(load)
		}
		if weight > 0 && (hold == "" || hold == GateCooldown) {
			list = append(list, ownedLoad{c, o, float64(weight), hold == GateCooldown})
		}
		return true
	})
	slices.SortFunc(list, func(a, b ownedLoad) int {
		return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.chain.ID, b.chain.ID))
	})
	return list
}

// successor returns the least loaded node to which x should be handed over, or "" if that would
// not level the load.
func (l *ownerLevels) successor(x *ownedLoad) placement.NodeID {
	from, known := l.load[x.owner.Node]
	if !known {
		return ""
	}
	next, least := placement.NodeID(""), from-ownerLoadBand/2*l.mean
	for i := range x.chain.Holders {
		id := x.chain.Holders[i].Node
		load, open := l.load[id]
		if load += x.weight / l.size(id); open && load < least && id != x.owner.Node &&
			x.owner.BackedOff(id, l.rules.Now) == nil && l.view.MayOwn(x.chain, id).OK() && l.fit(x.chain, id) &&
			mayRefill(l.view, x.chain, l.view.Node(id)) {
			next, least = id, load
		}
	}
	return next
}

// fit reports whether the copy of c on node lags little enough for a hand-over.
func (l *ownerLevels) fit(c *placement.Chain, node placement.NodeID) bool {
	if c.Spec.Acks == nil || l.lag == nil {
		return true
	}
	_, fit := l.lag(c, node)
	return fit
}

// least returns the load of the least loaded node.
func (l *ownerLevels) least() float64 {
	least := math.Inf(1)
	for _, id := range l.open {
		least = min(least, l.load[id])
	}
	return least
}

// high reports whether node has enough load for hand-overs to begin.
func (l *ownerLevels) high(node placement.NodeID) bool {
	return l.load[node]-l.least() > ownerLoadBand*l.mean
}

// helps reports whether a hand-over will relieve node, now or when a cooldown ends.
func (l *ownerLevels) helps(node placement.NodeID) bool {
	if _, known := l.helped[node]; !known {
		fits := func(x ownedLoad) bool { return l.successor(&x) != "" }
		l.helped[node] = l.high(node) && slices.ContainsFunc(l.ownedBy(node), fits)
	}
	return l.helped[node]
}

// balanceLoad plans the hand-overs that level the loads of nodes. Once those of measured chains have
// done what they can, those of the other chains follow. They change nothing for the measured ones,
// so the two cannot work against each other.
func (p *ownerPass) balanceLoad() {
	weight := func(id placement.NodeID) int64 { return int64(p.count(p.view.Node(id))) }
	before := len(p.plan.HandOvers)
	p.level(newOwnerLevels(p.rules, weight))
	if idle := idleWeights(p.view); len(idle) > 0 && len(p.plan.HandOvers) == before {
		l := newOwnerLevels(p.rules, func(id placement.NodeID) int64 { return weight(id) - idle[id] })
		l.declared = true
		p.level(l)
	}
}

// idleWeights returns which part of the nodes' weights causes no load: owned chains that are not
// measured weigh the same on each node with a copy, but only their owner works for them.
func idleWeights(v *placement.View) map[placement.NodeID]int64 {
	measured := true
	v.Nodes.Ascend("", func(id placement.NodeID, _ *placement.Node) bool {
		total, _ := v.Loads.Nodes.Get(id)
		measured = total.Weight == v.Usage(id).Weight
		return measured
	})
	if measured {
		return nil
	}
	idle := map[placement.NodeID]int64{}
	v.Owners.Ascend("", func(id placement.ChainID, o *placement.Owner) bool {
		if o.Pool != "" {
			return true
		}
		c := v.Chain(id)
		if _, ok := v.Measured(id); ok || c == nil {
			return true
		}
		for i := range c.Holders {
			if h := &c.Holders[i]; h.Phase != placement.Dropping && h.Node != cmp.Or(o.To, o.Node) {
				idle[h.Node] += declaredPart(c)
			}
		}
		return true
	})
	return idle
}

// level plans hand-overs: those of the most loaded node first, and of its chains the heaviest that
// fits elsewhere.
func (p *ownerPass) level(l *ownerLevels) {
	l.lag = p.Lag
	nodes := slices.Clone(l.open)
	slices.SortStableFunc(nodes, func(a, b placement.NodeID) int { return cmp.Compare(l.load[b], l.load[a]) })
	for _, node := range nodes {
		if !l.high(node) {
			continue
		}
		left := handOversMax
		for _, x := range l.ownedBy(node) {
			if x.cools {
				continue
			}
			next := l.successor(&x)
			if next == "" {
				continue
			}
			p.plan.HandOvers = append(p.plan.HandOvers, OwnerHandOver{x.chain.ID, next, placement.YieldBalance})
			l.load[node] -= x.weight / l.size(node)
			l.load[next] += x.weight / l.size(next)
			if left--; left == 0 || l.load[node] <= (1+ownerLoadBand/2)*l.mean {
				break
			}
		}
	}
}
