package scheduler

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/chainset"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ownedOn returns the load by which owners are compared: the number of chains that a node owns or, once loads are
// measured, the weight of all its copies.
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

// nodeSizes has the load capacities of nodes, relative to their mean. A node that is missing has the size 1.
type nodeSizes map[NodeID]float64

// ownerSizes returns the sizes of the nodes that can own chains. Disks do not count, because owning takes no space.
func ownerSizes(v *placement.View) nodeSizes {
	var declared []*placement.Node
	v.Nodes.Ascend("", func(_ NodeID, n *placement.Node) bool {
		if n.LoadCapacity > 0 && n.CanOwn() {
			declared = append(declared, n)
		}
		return true
	})
	all, size := nodeSizes{}, LoadCapacities(declared)
	for _, n := range declared {
		if size(n) != 1 {
			all[n.ID] = size(n)
		}
	}
	return all
}

func (s nodeSizes) of(node NodeID) float64 { return cmp.Or(s[node], 1) }

// relative returns how much n owns for its size. The result is in hundredths, so that small counts stay distinct.
func (s nodeSizes) relative(n *placement.Node, owned int) int {
	if len(s) == 0 {
		return owned
	}
	return int(min(100*float64(owned)/s.of(n.ID), math.MaxInt/2))
}

// ownerBalancer finds hand-overs that even out the load, either of measured chains or of unmeasured ones.
// Hand-overs copy no data, so they come before moves of copies.
type ownerBalancer struct {
	rules      *pass // knows what holds a chain back
	view       *placement.View
	byCount    bool                         // no load is measured, so each chain weighs 1 on its owner
	unmeasured bool                         // hand over the chains whose load is not measured
	unequal    bool                         // scores or load capacities may keep a node from owning its share
	open       []placement.NodeID           // the nodes that may get chains
	weight     map[placement.NodeID]float64 // the load of each open node
	size       map[placement.NodeID]float64
	mean       float64 // weight per size
	lag        lagFunc // nil = no replica lags

	helpsCache map[placement.NodeID]bool // the results of helps
}

// Chains are handed over when the load of a node exceeds the least by ownerLoadBand, relative
// to the mean. That is the band within which copies stay, too. A hand-over must leave the next
// owner with less than the present one had, by half of the band. So load does not come back,
// and owners are more even than the copies need.
const ownerLoadBand = 0.07

// newOwnerBalancer returns a balancer for nodes with the given loads. A node for which weight is negative does not
// take part.
func newOwnerBalancer(rules *pass, weight func(placement.NodeID) int64) *ownerBalancer {
	v := rules.view
	l := &ownerBalancer{rules: rules, view: v, weight: map[NodeID]float64{}, helpsCache: map[NodeID]bool{}}
	l.size = map[NodeID]float64{}
	l.byCount = v.Loads.Chains == nil
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		takes := n.Open() || (l.byCount && n.Eligibility == placement.Eligible)
		if n.CanOwn() && takes && !n.Leaving() && !n.Impaired() && weight(id) >= 0 {
			l.open = append(l.open, id)
			l.weight[id] = float64(weight(id))
		}
		return true
	})
	if l.byCount {
		l.shareCounts()
		return l
	}
	size := relativeCapacities(v, l.open)
	for _, id := range l.open {
		l.size[id] = size(id)
		l.mean += l.load(id) / float64(len(l.open))
	}
	return l
}

// shareCounts sets the sizes and the mean for counted chains, which nodes share by load capacity and node weight.
func (l *ownerBalancer) shareCounts() {
	capacity := ownerSizes(l.view)
	l.unequal = len(capacity) > 0 || l.view.OwnerScore != nil
	var chains, size float64
	for _, id := range l.open {
		n := l.view.Node(id)
		l.size[id] = capacity.of(id) * n.Weight.Float()
		if !l.isUnfitToOwn(n) {
			chains += l.weight[id]
			size += l.size[id]
		}
	}
	if size == 0 {
		l.open = nil
		return
	}
	l.mean = chains / size
}

// load returns the weight of a node for its size.
func (l *ownerBalancer) load(node NodeID) float64 { return l.loadWith(node, 0) }

func (l *ownerBalancer) loadWith(node NodeID, more float64) float64 {
	return (l.weight[node] + more) / max(l.size[node], 1e-6)
}

// share returns how many counted chains a node should own, and by how much it may exceed that: a tenth, but at least
// one chain. The band is wider than ownerLoadBand, because a count only estimates the load.
func (l *ownerBalancer) share(node NodeID) (share, band float64) {
	share = l.mean * l.size[node]
	return share, max(share/10, 1)
}

// relativeCapacities returns the capacities by which loads are compared, see [LoadCapacities].
func relativeCapacities(v *placement.View, open []placement.NodeID) func(placement.NodeID) float64 {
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
	chain      *placement.Chain
	owner      *placement.Owner
	weight     float64
	hash       uint64 // orders chains of the same weight
	inCooldown bool   // owner_cooldown still forbids a hand-over
}

// ownedBy returns the chains that a node owns and may hand over, the heaviest first.
func (l *ownerBalancer) ownedBy(node placement.NodeID) []ownedLoad {
	var list []ownedLoad
	process := l.view.Node(node).Incarnation
	l.view.OwnedOn(node).Ascend("", func(id placement.ChainID, _ struct{}) bool {
		_, measured := l.view.Measured(id)
		c, o := l.view.Chain(id), l.view.Owner(id)
		if (!l.byCount && measured == l.unmeasured) || o.Incarnation != process || o.Yielding != "" || !c.Wanted(node) {
			return true
		}
		hold := l.rules.whyHeld(balancingOwners, c)
		weight := ownedPart(l.view, c)
		if weight > 0 && (hold == "" || hold == GateCooldown) {
			list = append(list, ownedLoad{c, o, float64(weight), chainset.Hash(id), hold == GateCooldown})
		}
		return true
	})
	slices.SortFunc(list, func(a, b ownedLoad) int {
		return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.hash, b.hash))
	})
	return list
}

// successor returns the least loaded node to which the chain should be handed over, or "" if that would
// not even out the load.
func (l *ownerBalancer) successor(x *ownedLoad) placement.NodeID {
	next, least := placement.NodeID(""), math.Inf(1)
	for i := range x.chain.Holders {
		id := x.chain.Holders[i].Node
		if _, open := l.weight[id]; !open || id == x.owner.Node {
			continue
		}
		if load := l.loadWith(id, x.weight); load < least && l.mayTake(x, id) {
			next, least = id, load
		}
	}
	if next == "" || !l.hasRoom(x, next) {
		return ""
	}
	return next
}

// mayTake reports whether node can take the chain over now, and is expected to keep it.
func (l *ownerBalancer) mayTake(x *ownedLoad, node NodeID) bool {
	c := x.chain
	if m := c.Rebalance(); m != nil && m.From == node {
		return false
	}
	return x.owner.BackedOff(node, l.rules.Now) == nil && l.view.MayOwn(c, node).OK() &&
		lagsAtMost(c, node, l.lag, placement.LagSmall) && l.mayRefill(c, l.view.Node(node))
}

// hasRoom reports whether node has so little load that the chain would not leave it again. If some nodes cannot own
// their share, the others must own more. Then it is enough that node owns clearly less than the present owner.
func (l *ownerBalancer) hasRoom(x *ownedLoad, node NodeID) bool {
	from := l.load(x.owner.Node)
	if !l.byCount {
		return l.loadWith(node, x.weight) < from-ownerLoadBand/2*l.mean
	}
	share, band := l.share(node)
	owned := l.weight[node] + x.weight
	return owned <= share+band/2 || (l.unequal && owned <= from*l.size[node]-band)
}

// leastLoad returns the load of the least loaded node.
func (l *ownerBalancer) leastLoad() float64 {
	least := math.Inf(1)
	for _, id := range l.open {
		least = min(least, l.load(id))
	}
	return least
}

// isOverloaded reports whether node has enough load for hand-overs to begin.
func (l *ownerBalancer) isOverloaded(node placement.NodeID) bool {
	if l.byCount {
		share, band := l.share(node)
		return l.weight[node]-share > band
	}
	return l.load(node)-l.leastLoad() > ownerLoadBand*l.mean
}

// isRelieved reports whether node has handed over enough.
func (l *ownerBalancer) isRelieved(node NodeID) bool {
	if l.byCount {
		share, _ := l.share(node)
		return l.weight[node]-share < 1
	}
	return l.load(node) <= (1+ownerLoadBand/2)*l.mean
}

// isStarved reports whether node owns clearly less than its share of the counted chains.
func (l *ownerBalancer) isStarved(node NodeID) bool {
	share, band := l.share(node)
	return share-l.weight[node] > band
}

// A node has been affected by moves if one of its first movedSample chains has moved within movedWithin, not counting
// owner_cooldown.
const (
	movedSample = 32
	movedWithin = 2 * time.Minute
)

// starvedByMoves returns the nodes that recent moves of copies have left with clearly less than their share.
//
// In a scale-out, n1 first hands over all but its share of 4 chains. Then two of those copies move away, and n2 and n3
// become their owners. With 5 chains each they are not overloaded, so n1 would stay at 2. Without recent moves, such a
// spread is left alone: a settled cluster stays settled.
func (l *ownerBalancer) starvedByMoves() map[NodeID]bool {
	if !l.byCount || l.view.OpenMoves.Balance > 0 {
		return nil
	}
	starved := map[NodeID]bool{}
	window := movedWithin + l.view.Config.OwnerCooldown
	for _, node := range l.open {
		if !l.isStarved(node) || l.isUnfitToOwn(l.view.Node(node)) {
			continue
		}
		seen := 0
		l.view.ChainsOn(node, func(c *placement.Chain, _ *placement.Holder) bool {
			if c.Spec.Owned && c.LastRebalance != placement.Never && l.rules.Now < c.LastRebalance.Add(window) {
				starved[node] = true
			}
			seen++
			return !starved[node] && seen < movedSample
		})
	}
	return starved
}

// shift moves weight from one node to another. The receiver is ignored if it does not take part in the balancing.
func (l *ownerBalancer) shift(from, to NodeID, weight float64) {
	l.weight[from] -= weight
	if _, open := l.weight[to]; open {
		l.weight[to] += weight
	}
}

// helps reports whether a hand-over will relieve node, now or when a cooldown ends.
func (l *ownerBalancer) helps(node placement.NodeID) bool {
	if _, known := l.helpsCache[node]; !known {
		fits := func(x ownedLoad) bool { return l.successor(&x) != "" }
		l.helpsCache[node] = l.isOverloaded(node) && slices.ContainsFunc(l.ownedBy(node), fits)
	}
	return l.helpsCache[node]
}

// balanceAmong evens out the loads of the nodes with an adapter, or of the others: no chain can go from one kind to the
// other. Once the hand-overs of measured chains have done what they can, those of the other chains follow. They change
// nothing for the measured ones, so the two cannot work against each other.
func (p *ownerPass) balanceAmong(adapters bool) {
	weight := func(id placement.NodeID) int64 {
		if owned, ok := p.owned[id]; ok && p.ownsDatabases(p.view.Node(id)) == adapters {
			return int64(owned)
		}
		return -1
	}
	before := len(p.plan.HandOvers)
	p.planHandOvers(newOwnerBalancer(p.rules, weight))
	if p.view.Loads.Chains == nil {
		return
	}
	if idle := idleWeights(p.view); len(idle) > 0 && len(p.plan.HandOvers) == before {
		l := newOwnerBalancer(p.rules, func(id placement.NodeID) int64 { return weight(id) - idle[id] })
		l.unmeasured = true
		p.planHandOvers(l)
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

// planHandOvers evens out the owners' load. It begins with the most loaded node, and with that node's heaviest
// chain that fits elsewhere.
func (p *ownerPass) planHandOvers(l *ownerBalancer) {
	l.lag = p.Lag
	nodes := slices.Clone(l.open)
	slices.SortStableFunc(nodes, func(a, b placement.NodeID) int { return cmp.Compare(l.load(b), l.load(a)) })
	starved := l.starvedByMoves()
	begun := l.countOpenHandOvers(len(starved) > 0)
	for _, node := range nodes {
		left := handOversMax - begun[node]
		goesOn := begun[node] > 0 && !l.isRelieved(node)
		sheds := goesOn || l.isOverloaded(node)
		canSpare := len(starved) > 0 && !l.isRelieved(node)
		if left <= 0 || (!sheds && !canSpare) {
			continue
		}
		for _, x := range l.ownedBy(node) {
			if x.inCooldown {
				continue
			}
			next := l.successor(&x)
			feeds := starved[next] && l.isStarved(next)
			if next == "" || (!sheds && !feeds) {
				continue
			}
			p.plan.HandOvers = append(p.plan.HandOvers, OwnerHandOver{x.chain.ID, next, placement.YieldBalance})
			l.shift(node, next, x.weight)
			left--
			if left == 0 || l.isRelieved(node) {
				break
			}
		}
	}
}

// countOpenHandOvers returns how many chains each overloaded node is already handing over, and credits these chains
// to their next owners. It does nothing with measured loads, which already reflect open hand-overs. With all,
// it also credits the hand-overs of the other nodes.
func (l *ownerBalancer) countOpenHandOvers(all bool) map[NodeID]int {
	begun := map[NodeID]int{}
	for _, node := range l.open {
		overloaded := l.byCount && l.isOverloaded(node)
		if !overloaded && !all {
			continue
		}
		l.view.OwnedOn(node).Ascend("", func(id ChainID, _ struct{}) bool {
			if o := l.view.Owner(id); o.Yielding != "" {
				l.shift(node, o.To, 1)
				if overloaded {
					begun[node]++
				}
			}
			return true
		})
	}
	return begun
}
