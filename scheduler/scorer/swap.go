package scorer

import (
	"cmp"
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A swap costs two moves, so it must be worth more than one.
const (
	swapPeakUseMin = 1.08 // the peakUse that the busier node must exceed
	swapLead       = 2    // how far that node must be above the other one, in units of leadMin
	swapSizeMin    = 0.02 // share of a node that changes sides
)

// swapWork limits the search, in pairs of copies. One hot node gets an eighth.
const swapWork = 80_000

// exchange is a swap between two nodes.
type exchange struct {
	out, in      swappable
	gain, excess float64 // how much the potential falls: in total, and per net size moved
}

// swappable is a copy that may be swapped.
type swappable struct {
	chain *placement.Chain
	on    *node
	takes amounts
}

// nodesAbove returns the open nodes whose peakUse is above limit, the busiest first.
func (b *passScores) nodesAbove(limit float64) []int {
	heat := func(i int) float64 { h, _ := b.peakUse(&b.nodes[i]); return h }
	list := slices.DeleteFunc(slices.Clone(b.open), func(i int) bool { return heat(i) <= limit })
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
	b.refresh()
	work := 0
	for _, hot := range b.nodesAbove(swapPeakUseMin) {
		found, spent := b.findSwaps(hot, copies)
		slices.SortStableFunc(found, func(x, y exchange) int { return cmp.Compare(y.gain, x.gain) })
		for _, x := range found {
			from, to, score := x.out.on.ID, x.in.on.ID, scoreOf(x.excess)
			if try(x.out.chain, x.in.chain, from, to, score) || try(x.in.chain, x.out.chain, to, from, score) {
				return
			}
		}
		if work += spent; work > swapWork {
			return
		}
	}
}

// findSwaps returns good swaps between a busy node and the least used nodes. Nodes in the same zone come first,
// because a copy of a chain with several copies can rarely leave its zone.
func (b *passScores) findSwaps(hot int, copies func(placement.NodeID) []*placement.Chain) (found []exchange, work int) {
	n := &b.nodes[hot]
	_, k := b.peakUse(n)
	partners := slices.DeleteFunc(slices.Clone(b.open), func(i int) bool {
		return b.nodes[i].gauges[k].perUnit == 0 || b.lead(n, &b.nodes[i], k, 0) < swapLead
	})
	order := func(i int) float64 {
		if b.nodes[i].zone == n.zone {
			return b.nodes[i].gauges[k].fill() - n.gauges[k].fill()
		}
		return b.nodes[i].gauges[k].fill()
	}
	slices.SortStableFunc(partners, func(i, j int) int { return cmp.Compare(order(i), order(j)) })
	mayGo := func(from, to int) (list []swappable) {
		for _, c := range copies(b.nodes[from].ID) {
			if work += 20; b.keepsGoals(c, from, to) {
				list = append(list, swappable{c, &b.nodes[from], slices.Clone(b.copyOn(from).uses)})
			}
		}
		return list
	}
	for work = len(b.open); len(partners) > 0 && work < swapWork/8; partners = partners[1:] {
		outs := mayGo(hot, partners[0])
		if len(outs) == 0 {
			continue
		}
		for _, in := range mayGo(partners[0], hot) {
			for _, out := range outs {
				if x := (exchange{out: out, in: in}); b.rateSwap(&x) {
					found = append(found, x)
				}
			}
			work += len(outs)
		}
	}
	return found, work
}

// rateSwap computes the gain of a swap. It reports whether the gain is large enough, and both nodes have room.
func (b *passScores) rateSwap(x *exchange) bool {
	size := 0.0
	for _, k := range b.balanced {
		net, share := float64(x.out.takes[k]-x.in.takes[k]), b.resources[k].share
		x.gain += net * share * (b.slope(x.out.on, k, -net) - b.slope(x.in.on, k, net))
		size += math.Abs(net) * share
	}
	if x.excess = x.gain / max(size, swapSizeMin); size < swapSizeMin || x.excess <= excessAt(b.view.Config.ScoreFloor) {
		return false
	}
	for k := range b.resources {
		net, n := x.out.takes[k]-x.in.takes[k], x.in.on
		if net < 0 {
			net, n = -net, x.out.on
		}
		if use := n.gauges[k].use + net; net > 0 && (use > n.gauges[k].limit || k == resourceBytes && use > n.fullAt) {
			return false
		}
	}
	return true
}

// keepsGoals reports whether the chain's copy can move between two nodes without harming a higher-priority goal
// than even load. It assumes that there is room.
func (b *passScores) keepsGoals(c *placement.Chain, from, to int) bool {
	b.setCurrent(c)
	s := b.copyOn(from)
	here, there := s.here, s.rateNode(to)
	here.ranks[rankRoom], there.ranks[rankRoom], here.ranks[rankOver], there.ranks[rankOver] = 0, 0, 0, 0
	return s.allows(to) && !b.nodes[to].resting && len(s.affinities.followers) == 0 &&
		there.ranks.compare(&here.ranks) <= 0 && there.unpreferred <= here.unpreferred
}

// Limits of the search for a larger node.
const (
	outsizedUse  = 1 + 2*band // a copy whose own peakUseOf exceeds this overloads its node
	outsizedWork = 16         // limits the source nodes, and the targets for each of them
)

// Outsized calls try with copies that alone overload their node, and larger nodes that they would not
// overload as much, until it returns true. No swap helps such a copy, because many must give way.
func (b *passScores) Outsized(
	copies func(placement.NodeID) []*placement.Chain,
	try func(c *placement.Chain, from, to placement.NodeID, score float64) bool,
) {
	b.refresh()
	largest := func(i int) (x swappable, peak float64) {
		for _, c := range copies(b.nodes[i].ID) {
			a := b.amountsOf(nil, c, b.view.WeightOn(c, b.nodes[i].ID), c.StoredBytes())
			if h := b.peakUseOf(a, &b.nodes[i]); h > peak {
				x, peak = swappable{c, &b.nodes[i], a}, h
			}
		}
		return x, peak
	}
	hot := b.nodesAbove(outsizedUse)
	for _, from := range hot[:min(len(hot), outsizedWork)] {
		x, peak := largest(from)
		if peak <= outsizedUse {
			continue
		}
		larger := slices.DeleteFunc(slices.Clone(b.open), func(i int) bool {
			return b.peakUseOf(x.takes, &b.nodes[i]) > min(peak-band, outsizedUse)
		})
		slices.SortStableFunc(larger, func(i, j int) int {
			return cmp.Compare(b.nodes[i].shareToFree(x.takes), b.nodes[j].shareToFree(x.takes))
		})
		for _, to := range larger[:min(len(larger), outsizedWork)] {
			own := b.peakUseOf(x.takes, &b.nodes[to])
			if _, other := largest(to); other < own/2 && b.keepsGoals(x.chain, from, to) &&
				try(x.chain, x.on.ID, b.nodes[to].ID, scoreOf((peak-own)/band)) {
				return
			}
		}
	}
}
