package scheduler

import (
	"cmp"
	"math"
	"math/bits"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/chainset"
	"github.com/holdfast-cluster/holdfast/placement"
)

// sortGroups puts the node's groups that gain most first. Groups of equal gain take turns. Always preferring cheap
// moves would send a table of small shards to the new nodes as a whole, and leave most of the data on the old ones.
func (sources *sourceNodes) sortGroups(node NodeID, list []movableGroup) {
	slices.SortFunc(list, func(a, b movableGroup) int {
		return cmp.Or(cmp.Compare(b.gain, a.gain), cmp.Compare(a.firstChain.StoredBytes(), b.firstChain.StoredBytes()),
			cmp.Compare(a.firstChain.ID, b.firstChain.ID))
	})
	for len(list) > 0 {
		n := 1
		for n < len(list) && list[n].gain == list[0].gain {
			n++
		}
		if n > 1 {
			takeTurns(node, sources.wantedSizeFirst(node, list[:n]), len(sources.p.decidedChains))
		}
		list = list[n:]
	}
}

func countCopiesOf(groups []movableGroup) (copies int) {
	for _, g := range groups {
		copies += g.chains.Len()
	}
	return copies
}

// takeTurns rotates equally good groups, so that over many moves each comes first in proportion to its number of
// copies. It picks a copy by Fibonacci hashing of a count that changes with each move that the node makes or plans.
// A hash of each group would not do: a group with a high hash would never move, and so would keep that hash.
func takeTurns(node NodeID, groups []movableGroup, planned int) {
	copies := countCopiesOf(groups)
	phase := float64(chainset.Hash(ChainID(node))) / (1 << 64) // or all equal nodes would pick the same group
	turn := phase + float64(copies-planned)/math.Phi
	at := int((turn - math.Floor(turn)) * float64(copies))
	for i, g := range groups {
		at -= g.chains.Len()
		if at < 0 {
			copy(groups, slices.Concat(groups[i:], groups[:i]))
			return
		}
	}
}

// wantedSizeFirst moves some of a node's equally good groups to the front, and returns them: those of the smallest
// size class that the node can spare, and that the emptiest nodes lack. If there is no such class, it returns all.
// The groups must be sorted by size.
//
// So a new node gets about its share of each size, and the small copies first. They even out most of the load in
// minutes, whereas a few large copies would use up the node's budget of moves for hours.
func (sources *sourceNodes) wantedSizeFirst(node NodeID, groups []movableGroup) []movableGroup {
	classAt := func(i int) int { return sizeClassOf(groups[i].firstChain) }
	isConfined := func(g movableGroup) bool { return len(g.firstChain.Spec.Require)+len(g.firstChain.Spec.Prefer) > 0 }
	if classAt(0) == classAt(len(groups)-1) || slices.ContainsFunc(groups, isConfined) {
		return groups // a share of the whole cluster says nothing about chains that use only a part of it
	}
	if sources.sizes == nil {
		sources.sizes = countCopySizes(sources.p)
	}
	sources.sizes.countNewDecisions()
	// Balancing stops a little before the loads are equal, so the large copies must not wait for the last small ones.
	for _, part := range []float64{0.9, 1} {
		for first, end := 0, 0; first < len(groups); first = end {
			for end < len(groups) && classAt(end) == classAt(first) {
				end++
			}
			if sources.sizes.isWanted(node, classAt(first), part) {
				copy(groups, slices.Concat(groups[first:end], groups[:first]))
				return groups[:end-first]
			}
		}
	}
	return groups
}

// sizeClassOf returns 0 for a chain below 64 MiB, and one more for each factor of four.
func sizeClassOf(c *placement.Chain) int {
	return bits.Len64(uint64(max(c.StoredBytes(), 0))>>25) / 2
}

// copySizes counts the copies that the rebalancer may move, or is moving, by size class.
type copySizes struct {
	p       *pass
	total   map[int]int
	planned map[sizeOnNode]int // as if all moves had completed
	shareOf map[NodeID]float64 // the fraction of all copies that a node should have

	receivers        []NodeID
	decisionsCounted int
}

type sizeOnNode struct {
	node  NodeID
	class int
}

func countCopySizes(p *pass) *copySizes {
	s := &copySizes{p: p, total: map[int]int{}, planned: map[sizeOnNode]int{}, shareOf: fairFractions(p)}
	add := func(node NodeID, c *placement.Chain, copies int) {
		class := sizeClassOf(c)
		s.total[class] += copies
		s.planned[sizeOnNode{node, class}] += copies
	}
	for _, node := range p.index.nodes.ids {
		index := p.index.copiesOn[node]
		if index == nil {
			continue
		}
		for _, class := range index.classes {
			for _, g := range class.groups {
				first, _ := g.sample(p.view, node)
				add(node, first, g.chains.Len())
			}
		}
	}
	for id := range p.index.openMoveQueue.Scan { // the index leaves these chains out
		c := p.view.Chain(id)
		move := c.Rebalance()
		for i := range c.Holders {
			if node := c.Holders[i].Node; move == nil || move.From != node {
				add(node, c, 1)
			}
		}
	}
	s.receivers = s.findReceivers()
	return s
}

// fairFractions divides 1 among the open nodes, by their load capacities and weights.
func fairFractions(p *pass) map[NodeID]float64 {
	open := p.index.nodes.openNodes
	capacityOf := relativeCapacities(p.view, open)
	fractions := map[NodeID]float64{}
	sum := 0.0
	for _, id := range open {
		fractions[id] = capacityOf(id) * p.view.Node(id).Weight.Float()
		sum += fractions[id]
	}
	if sum == 0 {
		return nil
	}
	for _, id := range open {
		fractions[id] /= sum
	}
	return fractions
}

// findReceivers returns the nodes that balancing will probably fill: those whose load is nearer to the lowest one than
// to the mean.
func (s *copySizes) findReceivers() []NodeID {
	nodes := slices.DeleteFunc(slices.Clone(s.p.index.nodes.openNodes), func(id NodeID) bool { return s.shareOf[id] == 0 })
	loadPerShare := func(id NodeID) float64 { return float64(s.p.reservations.Load(id)) / s.shareOf[id] }
	least, mean := math.Inf(1), 0.0
	for _, id := range nodes {
		least = min(least, loadPerShare(id))
		mean += s.shareOf[id] * loadPerShare(id)
	}
	return slices.DeleteFunc(nodes, func(id NodeID) bool { return loadPerShare(id) > (least+mean)/2 })
}

// countNewDecisions applies the moves that the pass has planned since the last call.
func (s *copySizes) countNewDecisions() {
	for ; s.decisionsCounted < len(s.p.plan.Decisions); s.decisionsCounted++ {
		if d := &s.p.plan.Decisions[s.decisionsCounted]; d.Kind == placement.KindOpenMove {
			class := sizeClassOf(s.p.view.Chain(d.Chain))
			s.planned[sizeOnNode{d.From, class}]--
			s.planned[sizeOnNode{d.To, class}]++
		}
	}
}

// isWanted reports whether the source has more than its share of a size class, and the receivers have less than the
// given part of theirs.
func (s *copySizes) isWanted(source NodeID, class int, part float64) bool {
	surplus := func(node NodeID, part float64) float64 {
		return float64(s.planned[sizeOnNode{node, class}]) - part*s.shareOf[node]*float64(s.total[class])
	}
	lack := 0.0
	for _, id := range s.receivers {
		lack -= surplus(id, part)
	}
	return surplus(source, 1) > 0 && lack >= 0.5
}
