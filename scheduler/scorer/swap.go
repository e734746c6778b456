package scorer

import (
	"cmp"
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Thresholds for a swap. A swap costs two moves, so it must gain more than a single move must.
const (
	swapPeakUseMin = 1.08 // the peakUse that the busier node must exceed
	swapMarginMin  = 2    // how far that node must be above the other one, in units of useMarginMin
	swapSizeMin    = 0.02 // the least net amount to exchange, as a fraction of a node
)

// swapEffortMax limits how many pairs of copies the search for swaps compares. Each overloaded node may use an
// eighth of the limit.
const swapEffortMax = 80_000

// copySwap is a swap between two nodes.
type copySwap struct {
	outgoing, incoming swappableCopy
	gain, gainPerSize  float64 // how much the penalty for uneven load falls: in total, and per net size moved
}

// swappableCopy is a copy that may be swapped.
type swappableCopy struct {
	chain         *placement.Chain
	node          *node
	resourcesUsed resourceAmounts
}

// nodesBusierThan returns the open nodes whose peakUse is above limit, the busiest first.
func (b *passScores) nodesBusierThan(limit float64) []int {
	heat := func(i int) float64 { h, _ := b.peakUse(&b.nodes[i]); return h }
	list := slices.DeleteFunc(slices.Clone(b.openNodes), func(i int) bool { return heat(i) <= limit })
	slices.SortStableFunc(list, func(i, j int) int { return cmp.Compare(heat(j), heat(i)) })
	return list
}

// Swaps calls try with the swaps that make the load more even, and harm no higher-priority goal. It begins with the
// busiest node, and with that node's best swap. Each swap is tried in both orders, because perhaps only one of the
// copies has room to go first.
func (b *passScores) Swaps(
	copies func(placement.NodeID) []*placement.Chain,
	try func(first, second *placement.Chain, from, to placement.NodeID, score float64) bool,
) {
	b.syncReservations()
	work := 0
	for _, hot := range b.nodesBusierThan(swapPeakUseMin) {
		found, spent := b.findSwaps(hot, copies)
		slices.SortStableFunc(found, func(x, y copySwap) int { return cmp.Compare(y.gain, x.gain) })
		for _, x := range found {
			from := x.outgoing.node.ID
			to := x.incoming.node.ID
			score := scoreForPriceExcess(x.gainPerSize)
			if try(x.outgoing.chain, x.incoming.chain, from, to, score) ||
				try(x.incoming.chain, x.outgoing.chain, to, from, score) {
				return
			}
		}
		work += spent
		if work > swapEffortMax {
			return
		}
	}
}

// findSwaps returns good swaps between a busy node and the least used nodes. Nodes in the same zone come first,
// because a copy of a chain with several copies can rarely leave its zone.
func (b *passScores) findSwaps(hot int, copies func(placement.NodeID) []*placement.Chain) (found []copySwap, work int) {
	n := &b.nodes[hot]
	_, k := b.peakUse(n)
	partners := slices.DeleteFunc(slices.Clone(b.openNodes), func(i int) bool {
		return b.nodes[i].gauges[k].invCapacity == 0 || b.useMargin(n, &b.nodes[i], k, 0) < swapMarginMin
	})
	order := func(i int) float64 {
		if b.nodes[i].zone == n.zone {
			return b.nodes[i].gauges[k].utilization() - n.gauges[k].utilization()
		}
		return b.nodes[i].gauges[k].utilization()
	}
	slices.SortStableFunc(partners, func(i, j int) int { return cmp.Compare(order(i), order(j)) })
	mayGo := func(from, to int) (list []swappableCopy) {
		for _, c := range copies(b.nodes[from].ID) {
			work += 20
			if b.moveKeepsGoals(c, from, to) {
				list = append(list, swappableCopy{c, &b.nodes[from], slices.Clone(b.copyOn(from).resourcesUsed)})
			}
		}
		return list
	}
	for work = len(b.openNodes); len(partners) > 0 && work < swapEffortMax/8; partners = partners[1:] {
		outs := mayGo(hot, partners[0])
		if len(outs) == 0 {
			continue
		}
		for _, in := range mayGo(partners[0], hot) {
			for _, out := range outs {
				if x := (copySwap{outgoing: out, incoming: in}); b.rateSwap(&x) {
					found = append(found, x)
				}
			}
			work += len(outs)
		}
	}
	return found, work
}

// rateSwap computes the gain of a swap. It reports whether the gain is large enough, and both nodes have room.
func (b *passScores) rateSwap(x *copySwap) bool {
	size := 0.0
	for _, k := range b.balancedIndexes {
		net := float64(x.outgoing.resourcesUsed[k] - x.incoming.resourcesUsed[k])
		share := b.resources[k].toNodeShare
		x.gain += net * share * (b.penaltySlope(x.outgoing.node, k, -net) - b.penaltySlope(x.incoming.node, k, net))
		size += math.Abs(net) * share
	}
	x.gainPerSize = x.gain / max(size, swapSizeMin)
	if size < swapSizeMin ||
		x.gainPerSize <= priceExcessAt(b.view.Config.ScoreFloor) {
		return false
	}
	for k := range b.resources {
		net := x.outgoing.resourcesUsed[k] - x.incoming.resourcesUsed[k]
		n := x.incoming.node
		if net < 0 {
			net = -net
			n = x.outgoing.node
		}
		if use := n.gauges[k].use + net; net > 0 && (use > n.gauges[k].limit || k == resourceBytes && use > n.fullAtBytes) {
			return false
		}
	}
	return true
}

// moveKeepsGoals reports whether the chain's copy can move between two nodes without harming a higher-priority goal
// than even load. It assumes that there is room.
func (b *passScores) moveKeepsGoals(c *placement.Chain, from, to int) bool {
	b.setCurrentChain(c)
	s := b.copyOn(from)
	here := s.ownRating
	there := s.rateNode(to)
	here.ranks[rankFullDisk] = 0
	there.ranks[rankFullDisk] = 0
	here.ranks[rankOverCapacity] = 0
	there.ranks[rankOverCapacity] = 0
	return s.rulesAllow(to) && !b.nodes[to].refillPaused && len(s.affinities.followers) == 0 &&
		there.ranks.compare(&here.ranks) <= 0 && there.missedPreferences <= here.missedPreferences
}

// Limits of the search for a larger node.
const (
	overloadPeakUse    = 1 + 2*deviationBand // a copy whose own peakUseOf exceeds this overloads its node
	largerNodeTriesMax = 16                  // limits the source nodes, and the targets for each of them
)

// Outsized finds copies that overload their node all by themselves. It calls try with each such copy and a larger
// node, until try returns true. A swap cannot help here, because many copies must leave the larger node in
// exchange.
func (b *passScores) Outsized(
	copies func(placement.NodeID) []*placement.Chain,
	try func(c *placement.Chain, from, to placement.NodeID, score float64) bool,
) {
	b.syncReservations()
	largest := func(i int) (x swappableCopy, peak float64) {
		for _, c := range copies(b.nodes[i].ID) {
			a := b.amountsOf(nil, c, b.view.WeightOn(c, b.nodes[i].ID), c.StoredBytes())
			if h := b.peakUseOf(a, &b.nodes[i]); h > peak {
				x = swappableCopy{c, &b.nodes[i], a}
				peak = h
			}
		}
		return x, peak
	}
	hot := b.nodesBusierThan(overloadPeakUse)
	for _, from := range hot[:min(len(hot), largerNodeTriesMax)] {
		x, peak := largest(from)
		if peak <= overloadPeakUse {
			continue
		}
		larger := slices.DeleteFunc(slices.Clone(b.openNodes), func(i int) bool {
			return b.peakUseOf(x.resourcesUsed, &b.nodes[i]) > min(peak-deviationBand, overloadPeakUse)
		})
		slices.SortStableFunc(larger, func(i, j int) int {
			return cmp.Compare(b.nodes[i].shareToFree(x.resourcesUsed), b.nodes[j].shareToFree(x.resourcesUsed))
		})
		for _, to := range larger[:min(len(larger), largerNodeTriesMax)] {
			own := b.peakUseOf(x.resourcesUsed, &b.nodes[to])
			if _, other := largest(to); other < own/2 && b.moveKeepsGoals(x.chain, from, to) &&
				try(x.chain, x.node.ID, b.nodes[to].ID, scoreForPriceExcess((peak-own)/deviationBand)) {
				return
			}
		}
	}
}
