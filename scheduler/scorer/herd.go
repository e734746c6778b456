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

// takeTurns returns the offer that gets a copy of a new chain: best, unless its node lags and it is another's turn.
func (s *subject) takeTurns(best offer, passes func(*offer) bool) offer {
	lagging := s.skipsTurn(&best)
	if lagging == nil {
		return best
	}
	other := s.search(func(o *offer) bool { return !slices.Contains(lagging, o.node) && passes(o) })
	if other.node == none || other.ranks != best.ranks || other.unpreferred != best.unpreferred {
		return best
	}
	return other
}

// skipsTurn returns the nodes that leave a copy of a new chain to others this time, or nil. best is the offer
// that would get it. Only nodes that are as good above level are compared, so no higher goal suffers.
func (s *subject) skipsTurn(best *offer) (lagging []int) {
	if load := &s.resources[resourceLoad]; !s.lags(best.node, load.use/load.capacity) {
		return nil
	}
	peers := slices.DeleteFunc(slices.Clone(s.open), func(i int) bool {
		if !s.takesCopy(i) {
			return true
		}
		o := s.offer(i)
		return o.ranks != best.ranks || o.unpreferred != best.unpreferred
	})
	lags := s.lagsAmong(peers)
	lagging = slices.DeleteFunc(slices.Clone(peers), func(i int) bool { return !lags(i) })
	// Multiples of the golden ratio spread the turns evenly, even if only every third copy can come here.
	_, turn := math.Modf(float64(s.view.Assigned%(1<<32)) * math.Phi)
	if !lags(best.node) || turn < catchUp*s.capacityOf(lagging)/s.capacityOf(peers) {
		return nil
	}
	return lagging
}

// capacityOf returns the total load capacity of some nodes.
func (b *bound) capacityOf(nodes []int) (capacity float64) {
	for _, i := range nodes {
		capacity += 1 / b.nodes[i].gauges[resourceLoad].per
	}
	return capacity
}

// lagsAmong returns a function that reports whether a node has far less load than its share among some nodes.
func (b *bound) lagsAmong(nodes []int) func(int) bool {
	load := 0.0
	for _, i := range nodes {
		load += float64(b.nodes[i].gauges[resourceLoad].use)
	}
	mean := load / b.capacityOf(nodes)
	return func(i int) bool { return b.lags(i, mean) }
}

// lags reports whether node i has far less load per capacity than mean.
func (b *bound) lags(i int, mean float64) bool {
	g := &b.nodes[i].gauges[resourceLoad]
	share := mean / g.per
	return share-float64(g.use) > max(lagShare*share, lagCopies*b.r.AverageWeight())
}
