package scorer

import (
	"math"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A node that has just joined is the emptiest, and so would get every new chain. But new chains often take most of
// the writes. So an underfilled node gets only a little more than its share of new chains.
const (
	newChainAge       = 10 * time.Minute // a chain is new while none of its copies is older than this
	underfillFraction = 0.2              // an underfilled node lacks more than this fraction of its fair load
	underfillCopies   = 3                // an underfilled node also lacks more than this many average copies
	catchUpFactor     = 1.5              // underfilled nodes get this multiple of their share of new copies
)

// isNewChain reports whether the current chain is getting its first copies.
func (b *passScores) isNewChain() bool {
	c := b.currentChain.Chain
	old := func(h placement.Holder) bool { return h.Lost || b.view.Now.Sub(h.Since) > newChainAge }
	return c.LastRebalance == placement.Never && !slices.ContainsFunc(c.Holders, old)
}

// pickForNewChain returns the candidate that gets a copy of a new chain. Normally that is the best candidate. But
// an underfilled node takes turns with the other nodes, so that it does not get all new chains.
func (s *scoredCopy) pickForNewChain(best candidate, passes func(*candidate) bool) candidate {
	if load := &s.resources[resourceLoad]; !s.isUnderfilled(best.node, load.use/load.capacity) {
		return best
	}
	peers := s.equallyRankedNodes(&best)
	mean := s.meanLoad(peers)
	others := slices.DeleteFunc(slices.Clone(peers), func(i int) bool { return s.isUnderfilled(i, mean) })
	share := 1 - s.capacityOf(others)/s.capacityOf(peers)
	// Multiples of the golden ratio spread the turns evenly, even if this node competes for only every third copy.
	_, turn := math.Modf(float64(s.view.Assigned%(1<<32)) * math.Phi)
	if !s.isUnderfilled(best.node, mean) || turn < catchUpFactor*share {
		return best
	}
	other := s.findBestCandidate(func(o *candidate) bool {
		_, found := slices.BinarySearch(others, o.node)
		return found && passes(o)
	})
	if other.node == noIndex {
		return best
	}
	return other
}

// equallyRankedNodes returns the nodes that are as good as the best candidate on every goal but even load. If every
// zone gets a copy of the chain, only the nodes in that candidate's zone compete for the copy.
func (s *scoredCopy) equallyRankedNodes(best *candidate) []int {
	spec := s.currentChain.spec
	everyZone := spec.Desired >= s.zoneCount && spec.Spread != placement.SpreadNone
	return slices.DeleteFunc(slices.Clone(s.openNodes), func(i int) bool {
		if !s.canTakeCopy(i) || everyZone && s.nodes[i].zone != s.nodes[best.node].zone {
			return true
		}
		o := s.rateNode(i)
		return o.ranks != best.ranks || o.missedPreferences != best.missedPreferences
	})
}

// capacityOf returns the total load capacity of some nodes.
func (b *passScores) capacityOf(nodes []int) (capacity float64) {
	for _, i := range nodes {
		capacity += 1 / b.nodes[i].gauges[resourceLoad].invCapacity
	}
	return capacity
}

// meanLoad returns the load per capacity of some nodes.
func (b *passScores) meanLoad(nodes []int) float64 {
	load := 0.0
	for _, i := range nodes {
		load += float64(b.nodes[i].gauges[resourceLoad].use)
	}
	return load / b.capacityOf(nodes)
}

// isUnderfilled reports whether node i has far less load per capacity than mean.
func (b *passScores) isUnderfilled(i int, mean float64) bool {
	g := &b.nodes[i].gauges[resourceLoad]
	share := mean / g.invCapacity
	return share-float64(g.use) > max(underfillFraction*share, underfillCopies*b.reservations.AverageWeight())
}
