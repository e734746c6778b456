package scorer

import (
	"math"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A node that has just joined is the best one for every new chain until it is filled. But new chains often take
// most of the writes, so such a node gets only a little more than its share of them.
const (
	newFor    = 10 * time.Minute // a chain is new while none of its copies is older
	lagShare  = 0.2              // a node lags if it has that much less than the others,
	lagCopies = 3                // and lacks at least so many average copies
	catchUp   = 1.5              // times its share of the new copies go to a node that lags
)

// isNew reports whether the current chain is getting its first copies.
func (b *bound) isNew() bool {
	c := b.current.Chain
	old := func(h placement.Holder) bool { return h.Lost || b.view.Now.Sub(h.Since) > newFor }
	return c.LastRebalance == placement.Never && !slices.ContainsFunc(c.Holders, old)
}

// takeTurns returns the offer that gets a copy of a new chain: best, unless its node lags, and it is the turn of
// the nodes that do not.
func (s *subject) takeTurns(best offer, passes func(*offer) bool) offer {
	if load := &s.resources[resourceLoad]; !s.lags(best.node, load.use/load.capacity) {
		return best
	}
	peers := s.peersOf(&best)
	mean := s.meanLoad(peers)
	others := slices.DeleteFunc(slices.Clone(peers), func(i int) bool { return s.lags(i, mean) })
	share := 1 - s.capacityOf(others)/s.capacityOf(peers)
	// Multiples of the golden ratio spread the turns evenly, even if only every third copy can come here.
	_, turn := math.Modf(float64(s.view.Assigned%(1<<32)) * math.Phi)
	if !s.lags(best.node, mean) || turn < catchUp*share {
		return best
	}
	other := s.search(func(o *offer) bool {
		_, found := slices.BinarySearch(others, o.node)
		return found && passes(o)
	})
	if other.node == none {
		return best
	}
	return other
}

// peersOf returns the nodes that differ from that of an offer only in level, so that no higher goal suffers if
// they get the copy. If every zone gets a copy of the chain, only those of one zone compete for it.
func (s *subject) peersOf(best *offer) []int {
	spec := s.current.spec
	everyZone := spec.Desired >= s.zones && spec.Spread != placement.SpreadNone
	return slices.DeleteFunc(slices.Clone(s.open), func(i int) bool {
		if !s.takesCopy(i) || everyZone && s.nodes[i].zone != s.nodes[best.node].zone {
			return true
		}
		o := s.offer(i)
		return o.ranks != best.ranks || o.unpreferred != best.unpreferred
	})
}

// capacityOf returns the total load capacity of some nodes.
func (b *bound) capacityOf(nodes []int) (capacity float64) {
	for _, i := range nodes {
		capacity += 1 / b.nodes[i].gauges[resourceLoad].per
	}
	return capacity
}

// meanLoad returns the load per capacity of some nodes.
func (b *bound) meanLoad(nodes []int) float64 {
	load := 0.0
	for _, i := range nodes {
		load += float64(b.nodes[i].gauges[resourceLoad].use)
	}
	return load / b.capacityOf(nodes)
}

// lags reports whether node i has far less load per capacity than mean.
func (b *bound) lags(i int, mean float64) bool {
	g := &b.nodes[i].gauges[resourceLoad]
	share := mean / g.per
	return share-float64(g.use) > max(lagShare*share, lagCopies*b.r.AverageWeight())
}
