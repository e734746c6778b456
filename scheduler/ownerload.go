package scheduler

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/chainset"
	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ownerLoadOn returns the load by which owners are compared: the number of chains that a node owns or, once loads are
// measured, the weight of all its copies.
func ownerLoadOn(v *placement.View, node placement.NodeID) int {
	if v.Loads.Chains == nil {
		return v.OwnedOn(node).Len()
	}
	return int(v.Weight(node))
}

// ownershipLoad returns the load that a node gains by becoming the chain's owner, in the unit of ownerLoadOn.
func ownershipLoad(v *placement.View, c *placement.Chain) int {
	if v.Loads.Chains == nil {
		return 1
	}
	if l, ok := v.Measured(c.ID); ok {
		return int(v.Loads.OwnerWeight(l))
	}
	return int(declaredOwnerWeight(c)) // an estimate, so that one plan spreads unmeasured chains over the nodes
}

// declaredOwnerWeight is [placement.Loads.OwnerWeight] for a chain whose load is not measured.
func declaredOwnerWeight(c *placement.Chain) int64 { return c.Spec.Weight - c.Spec.Weight/10 }

// nodeCapacities holds the load capacities of nodes, relative to their mean. A node without an entry has capacity
// 1.
type nodeCapacities map[NodeID]float64

// ownerCapacities returns the load capacities of the nodes that can own chains. Disk sizes are ignored, because
// owning takes no space.
func ownerCapacities(v *placement.View) nodeCapacities {
	var declared []*placement.Node
	v.Nodes.Ascend("", func(_ NodeID, n *placement.Node) bool {
		if n.LoadCapacity > 0 && n.CanOwn() {
			declared = append(declared, n)
		}
		return true
	})
	all, size := nodeCapacities{}, LoadCapacities(declared)
	for _, n := range declared {
		if size(n) != 1 {
			all[n.ID] = size(n)
		}
	}
	return all
}

func (s nodeCapacities) capacityOf(node NodeID) float64 { return cmp.Or(s[node], 1) }

// loadPerCapacity divides a node's load by its capacity. If capacities differ, the result is scaled by 100, so that
// rounding does not make small loads equal.
func (s nodeCapacities) loadPerCapacity(n *placement.Node, owned int) int {
	if len(s) == 0 {
		return owned
	}
	return int(min(100*float64(owned)/s.capacityOf(n.ID), math.MaxInt/2))
}

// ownerBalancer finds hand-overs that even out the load, either of measured chains or of unmeasured ones.
// Hand-overs copy no data, so they come before moves of copies.
type ownerBalancer struct {
	rulePass           *pass // checks whether a chain may be handed over
	view               *placement.View
	countsChains       bool                         // no load is measured, so each chain weighs 1 on its owner
	balancesUnmeasured bool                         // hand over the chains whose load is not measured
	capacitiesDiffer   bool                         // set only with countsChains
	openNodes          []placement.NodeID           // the nodes that may get chains
	weightOn           map[placement.NodeID]float64 // the load of each open node
	capacityOf         map[placement.NodeID]float64
	meanLoad           float64 // mean weight per capacity
	lag                lagFunc // nil = no replica lags

	helpsCache map[placement.NodeID]bool // the results of handOverHelps
}

// ownerLoadBand is the tolerated difference in load between nodes, as a fraction of the mean load. Copies have the
// same tolerance. A node hands over chains once it exceeds the least loaded node by more than this band.
//
// After a hand-over, the new owner's load must be half a band below the old owner's previous load. That margin
// keeps the chain from being handed back.
const ownerLoadBand = 0.07

// newOwnerBalancer returns a balancer for nodes with the given loads. A node for which weight is negative does not
// take part.
func newOwnerBalancer(rules *pass, weight func(placement.NodeID) int64) *ownerBalancer {
	v := rules.view
	l := &ownerBalancer{rulePass: rules, view: v, weightOn: map[NodeID]float64{}, helpsCache: map[NodeID]bool{}}
	l.capacityOf = map[NodeID]float64{}
	l.countsChains = v.Loads.Chains == nil
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		takes := n.Open() || (l.countsChains && n.Eligibility == placement.Eligible)
		if n.CanOwn() && takes && !n.Leaving() && !n.Impaired() && weight(id) >= 0 {
			l.openNodes = append(l.openNodes, id)
			l.weightOn[id] = float64(weight(id))
		}
		return true
	})
	if l.countsChains {
		l.computeFairShares()
		return l
	}
	size := relativeCapacities(v, l.openNodes)
	for _, id := range l.openNodes {
		l.capacityOf[id] = size(id)
		l.meanLoad += l.relativeLoad(id) / float64(len(l.openNodes))
	}
	return l
}

// computeFairShares sets the capacities and the mean load when no load is measured. Each node should then own a
// number of chains in proportion to its load capacity times its node weight.
func (l *ownerBalancer) computeFairShares() {
	capacity := ownerCapacities(l.view)
	l.capacitiesDiffer = len(capacity) > 0
	var chains, size float64
	for _, id := range l.openNodes {
		n := l.view.Node(id)
		l.capacityOf[id] = capacity.capacityOf(id) * n.Weight.Float()
		if !l.isUnfitToOwn(n) {
			chains += l.weightOn[id]
			size += l.capacityOf[id]
		}
	}
	if size == 0 {
		l.openNodes = nil
		return
	}
	l.meanLoad = chains / size
}

// relativeLoad returns the weight on a node divided by the node's capacity.
func (l *ownerBalancer) relativeLoad(node NodeID) float64 { return l.loadWith(node, 0) }

func (l *ownerBalancer) loadWith(node NodeID, more float64) float64 {
	return (l.weightOn[node] + more) / max(l.capacityOf[node], 1e-6)
}

// fairShare returns how many chains a node should own when no load is measured, and the tolerance: a tenth of that
// number, but at least one chain. The tolerance is wider than ownerLoadBand, because a count only estimates the
// load.
func (l *ownerBalancer) fairShare(node NodeID) (share, band float64) {
	share = l.meanLoad * l.capacityOf[node]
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

// ownedChain is a chain whose owner may change.
type ownedChain struct {
	chain      *placement.Chain
	owner      *placement.Owner
	weight     float64
	tieBreak   uint64 // orders chains of the same weight
	inCooldown bool   // owner_cooldown still forbids a hand-over
}

// ownedBy returns the chains that a node owns and may hand over, the heaviest first.
func (l *ownerBalancer) ownedBy(node placement.NodeID) []ownedChain {
	var list []ownedChain
	process := l.view.Node(node).Incarnation
	l.view.OwnedOn(node).Ascend("", func(id placement.ChainID, _ struct{}) bool {
		_, measured := l.view.Measured(id)
		c, o := l.view.Chain(id), l.view.Owner(id)
		if (!l.countsChains && measured == l.balancesUnmeasured) || o.Incarnation != process || o.Yielding != "" ||
			!c.Wanted(node) {
			return true
		}
		hold := l.rulePass.whyHeld(balancingOwners, c)
		weight := ownershipLoad(l.view, c)
		if weight > 0 && (hold == "" || hold == GateCooldown) {
			list = append(list, ownedChain{c, o, float64(weight), chainset.Hash(id), hold == GateCooldown})
		}
		return true
	})
	slices.SortFunc(list, func(a, b ownedChain) int {
		return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.tieBreak, b.tieBreak))
	})
	return list
}

// successor returns the least loaded node to which the chain should be handed over, or "" if that would
// not even out the load.
func (l *ownerBalancer) successor(x *ownedChain) placement.NodeID {
	next, least := placement.NodeID(""), math.Inf(1)
	for i := range x.chain.Holders {
		id := x.chain.Holders[i].Node
		if _, open := l.weightOn[id]; !open || id == x.owner.Node {
			continue
		}
		if load := l.loadWith(id, x.weight); load < least && l.mayTake(x, id) {
			next, least = id, load
		}
	}
	if next == "" || !l.hasSpareCapacity(x, next) {
		return ""
	}
	return next
}

// mayTake reports whether node can take the chain over now, and is expected to keep it.
func (l *ownerBalancer) mayTake(x *ownedChain, node NodeID) bool {
	c := x.chain
	if m := c.Rebalance(); m != nil && m.From == node {
		return false
	}
	return x.owner.BackedOff(node, l.rulePass.Now) == nil && l.view.MayOwn(c, node).OK() &&
		lagsAtMost(c, node, l.lag, placement.LagSmall) && l.scoresAllowHandOver(c, l.view.Node(node))
}

// hasSpareCapacity reports whether the node could take the chain without having to hand it over again. Where scores
// or capacities keep some nodes below their fair share, the other nodes must exceed theirs. There it is enough that
// the node would own clearly less than the current owner.
func (l *ownerBalancer) hasSpareCapacity(x *ownedChain, node NodeID) bool {
	from := l.relativeLoad(x.owner.Node)
	if !l.countsChains {
		return l.loadWith(node, x.weight) < from-ownerLoadBand/2*l.meanLoad
	}
	share, band := l.fairShare(node)
	owned := l.weightOn[node] + x.weight
	mayMissShares := l.capacitiesDiffer || l.view.OwnerScore != nil
	return owned <= share+band/2 || (mayMissShares && owned <= from*l.capacityOf[node]-band)
}

// leastLoad returns the load of the least loaded node.
func (l *ownerBalancer) leastLoad() float64 {
	least := math.Inf(1)
	for _, id := range l.openNodes {
		least = min(least, l.relativeLoad(id))
	}
	return least
}

// isOverloaded reports whether node has enough load for hand-overs to begin.
func (l *ownerBalancer) isOverloaded(node placement.NodeID) bool {
	if l.countsChains {
		share, band := l.fairShare(node)
		return l.weightOn[node]-share > band
	}
	return l.relativeLoad(node)-l.leastLoad() > ownerLoadBand*l.meanLoad
}

// hasShedEnough reports whether the node is close enough to its fair share to stop handing over chains.
func (l *ownerBalancer) hasShedEnough(node NodeID) bool {
	if l.countsChains {
		share, _ := l.fairShare(node)
		return l.weightOn[node]-share < 1
	}
	return l.relativeLoad(node) <= (1+ownerLoadBand/2)*l.meanLoad
}

// canSpareChain reports whether the node may give a chain to a starved one. The share of a small node may be spread
// over many large ones, none of which is a whole chain above its own.
func (l *ownerBalancer) canSpareChain(node NodeID) bool {
	return !l.hasShedEnough(node) || (l.capacitiesDiffer && l.relativeLoad(node) > l.meanLoad)
}

// isUnderloaded reports whether the node owns clearly fewer chains than its fair share.
func (l *ownerBalancer) isUnderloaded(node NodeID) bool {
	share, band := l.fairShare(node)
	return share-l.weightOn[node] > band
}

// To detect recent moves, starvedNodes samples movedSampleSize chains of a node. A move is recent for
// recentMoveWindow plus owner_cooldown.
const (
	movedSampleSize  = 32
	recentMoveWindow = 2 * time.Minute
)

// starvedNodes returns the underloaded nodes that get chains although no node is overloaded.
//
// In a scale-out, n1 first hands over all but its share of 4 chains. Then two of those copies move away, and n2 and n3
// become their owners. With 5 chains each they are not overloaded, so n1 would stay at 2. Without recent moves, such a
// spread is left alone: a settled cluster stays settled.
//
// If load capacities differ, every underloaded node counts. The whole share of a small node may be within the
// tolerance of the large ones, so it would own nothing after a restart.
//
// A node that recovers from a low score counts once it has its copies back. Earlier hand-overs would use up the rounds
// in which the copies return, many of them with their ownership.
func (l *ownerBalancer) starvedNodes() map[NodeID]bool {
	if !l.countsChains || l.view.OpenMoves.Balance > 0 {
		return nil
	}
	starved := map[NodeID]bool{}
	window := recentMoveWindow + l.view.Config.OwnerCooldown
	for _, node := range l.openNodes {
		if !l.isUnderloaded(node) || l.isUnfitToOwn(l.view.Node(node)) {
			continue
		}
		if l.capacitiesDiffer {
			starved[node] = true
			continue
		}
		if n := l.view.Node(node); relief.IsRefilling(l.view, n) {
			if relief.HasCopiesBack(l.view, n) {
				starved[node] = true
			}
			continue
		}
		seen := 0
		l.view.ChainsOn(node, func(c *placement.Chain, _ *placement.Holder) bool {
			movedForBalance := len(c.ReturnBans) > 0 // a drain or a restore also sets LastRebalance
			if c.Spec.Owned && movedForBalance && l.rulePass.Now < c.LastRebalance.Add(window) {
				starved[node] = true
			}
			seen++
			return !starved[node] && seen < movedSampleSize
		})
	}
	return starved
}

// shiftWeight moves weight from one node to another. The receiver is ignored if it does not take part in the balancing.
func (l *ownerBalancer) shiftWeight(from, to NodeID, weight float64) {
	l.weightOn[from] -= weight
	if _, open := l.weightOn[to]; open {
		l.weightOn[to] += weight
	}
}

// handOverHelps reports whether the node is overloaded, and can hand over a chain now or after a cooldown.
func (l *ownerBalancer) handOverHelps(node placement.NodeID) bool {
	if _, known := l.helpsCache[node]; !known {
		fits := func(x ownedChain) bool { return l.successor(&x) != "" }
		l.helpsCache[node] = l.isOverloaded(node) && slices.ContainsFunc(l.ownedBy(node), fits)
	}
	return l.helpsCache[node]
}

// balanceOwners evens out the owners' load among either the nodes with an adapter or the nodes without, since no
// chain can move between the two kinds. Chains with a measured load go first. Unmeasured chains are handed over
// only if no measured chain is. Their hand-overs change no measured load, so the two steps cannot undo each other.
func (p *ownerPass) balanceOwners(adapters bool) {
	weight := func(id placement.NodeID) int64 {
		if owned, ok := p.candidateLoads[id]; ok && p.ownsDatabases(p.view.Node(id)) == adapters {
			return int64(owned)
		}
		return -1
	}
	before := len(p.plan.HandOvers)
	p.planHandOvers(newOwnerBalancer(p.rulePass, weight))
	if p.view.Loads.Chains == nil {
		return
	}
	if idle := nonOwnerWeights(p.view); len(idle) > 0 && len(p.plan.HandOvers) == before {
		l := newOwnerBalancer(p.rulePass, func(id placement.NodeID) int64 { return weight(id) - idle[id] })
		l.balancesUnmeasured = true
		p.planHandOvers(l)
	}
}

// nonOwnerWeights returns by how much each node's weight overstates its load. An owned chain without a measured
// load adds its full weight to every holder, although only the owner does the work.
func nonOwnerWeights(v *placement.View) map[placement.NodeID]int64 {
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
				idle[h.Node] += declaredOwnerWeight(c)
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
	nodes := slices.Clone(l.openNodes)
	slices.SortStableFunc(nodes, func(a, b placement.NodeID) int {
		return cmp.Compare(l.relativeLoad(b), l.relativeLoad(a))
	})
	starved := l.starvedNodes()
	begun := l.countOpenHandOvers(len(starved) > 0)
	for _, node := range nodes {
		left := handOversMax - begun[node]
		goesOn := begun[node] > 0 && !l.hasShedEnough(node)
		sheds := goesOn || l.isOverloaded(node)
		canSpare := len(starved) > 0 && l.canSpareChain(node)
		if left <= 0 || (!sheds && !canSpare) {
			continue
		}
		for _, x := range l.ownedBy(node) {
			if x.inCooldown {
				continue
			}
			next := l.successor(&x)
			feeds := starved[next] && l.isUnderloaded(next)
			if next == "" || (!sheds && !feeds) {
				continue
			}
			p.plan.HandOvers = append(p.plan.HandOvers, OwnerHandOver{x.chain.ID, next, placement.YieldBalance})
			l.shiftWeight(node, next, x.weight)
			left--
			if left == 0 || l.hasShedEnough(node) {
				break
			}
		}
	}
}

// countOpenHandOvers returns how many chains each overloaded node is already handing over, and credits these chains
// to their next owners. If all is true, hand-overs from the other nodes are credited too. With measured loads it
// does nothing, because those loads already reflect open hand-overs.
func (l *ownerBalancer) countOpenHandOvers(all bool) map[NodeID]int {
	begun := map[NodeID]int{}
	for _, node := range l.openNodes {
		overloaded := l.countsChains && l.isOverloaded(node)
		if !overloaded && !all {
			continue
		}
		l.view.OwnedOn(node).Ascend("", func(id ChainID, _ struct{}) bool {
			if o := l.view.Owner(id); o.Yielding != "" {
				l.shiftWeight(node, o.To, 1)
				if overloaded {
					begun[node]++
				}
			}
			return true
		})
	}
	return begun
}
