package scorer

import (
	"cmp"
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A swap costs two moves, so it must be worth more than one.
const (
	swapHeat    = 1.08 // of the hot node
	swapLead    = 2    // guards by which it exceeds the other
	swapSizeMin = 0.02 // share of a node that changes sides
)

// swapWork limits the search, in pairs of copies. One hot node gets an eighth.
const swapWork = 80_000

// exchange is a swap between two nodes.
type exchange struct {
	out, in      swappable
	fall, excess float64 // of the potential: in all, and relative to what changes sides
}

// swappable is a copy that may be swapped.
type swappable struct {
	chain *placement.Chain
	on    *node
	takes amounts
}

// hotter returns the open nodes whose heat is above limit, the hottest first.
func (b *bound) hotter(limit float64) []int {
	heat := func(i int) float64 { h, _ := b.heat(&b.nodes[i]); return h }
	list := slices.DeleteFunc(slices.Clone(b.open), func(i int) bool { return heat(i) <= limit })
	slices.SortStableFunc(list, func(i, j int) int { return cmp.Compare(heat(j), heat(i)) })
	return list
}

// Swaps calls try with the exchanges that lower the potential and cost no higher goal: those of the
// hottest node first, and then the best. Either copy may be the one that has room to go first.
func (b *bound) Swaps(copies func(placement.NodeID) []*placement.Chain, try func(first, second *placement.Chain, from, to placement.NodeID, score float64) bool) {
	b.refresh()
	work := 0
	for _, hot := range b.hotter(swapHeat) {
		found, spent := b.exchanges(hot, copies)
		slices.SortStableFunc(found, func(x, y exchange) int { return cmp.Compare(y.fall, x.fall) })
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

// exchanges returns good exchanges between hot and the coldest nodes. Copies of a chain that has
// several can rarely leave their zone, so nodes in it come first.
func (b *bound) exchanges(hot int, copies func(placement.NodeID) []*placement.Chain) (found []exchange, work int) {
	n := &b.nodes[hot]
	_, k := b.heat(n)
	partners := slices.DeleteFunc(slices.Clone(b.open), func(i int) bool {
		return b.nodes[i].gauges[k].per == 0 || b.lead(n, &b.nodes[i], k, 0) < swapLead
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
				list = append(list, swappable{c, &b.nodes[from], slices.Clone(b.copyOn(from).takes)})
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
				if x := (exchange{out: out, in: in}); b.rate(&x) {
					found = append(found, x)
				}
			}
			work += len(outs)
		}
	}
	return found, work
}

// rate fills in what an exchange gains, and reports whether that is enough, and fills no node.
func (b *bound) rate(x *exchange) bool {
	size := 0.0
	for _, k := range b.balanced {
		net, share := float64(x.out.takes[k]-x.in.takes[k]), b.resources[k].share
		x.fall += net * share * (b.slope(x.out.on, k, -net) - b.slope(x.in.on, k, net))
		size += math.Abs(net) * share
	}
	if x.excess = x.fall / max(size, swapSizeMin); size < swapSizeMin || x.excess <= excessAt(b.view.Config.ScoreFloor) {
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

// keepsGoals reports whether the copy of c on from may go to another node at no cost to a goal
// above level, if there is room.
func (b *bound) keepsGoals(c *placement.Chain, from, to int) bool {
	b.choose(c)
	s := b.copyOn(from)
	here, there := s.here, s.offer(to)
	here.ranks[rankRoom], there.ranks[rankRoom], here.ranks[rankOver], there.ranks[rankOver] = 0, 0, 0, 0
	return s.allows(to) && !b.nodes[to].rests && len(s.wishes.followers) == 0 &&
		there.ranks.compare(&here.ranks) <= 0 && there.unpreferred <= here.unpreferred
}

// Limits of the search for a larger node.
const (
	outsized     = 1 + 2*band // the heat that a copy alone gives its node
	outsizedWork = 16         // nodes whose copies are looked at, of each kind
)

// Outsized calls try with copies that alone overload their node, and larger nodes that they would not
// overload as much, until it returns true. No swap helps such a copy, because many must give way.
func (b *bound) Outsized(copies func(placement.NodeID) []*placement.Chain, try func(c *placement.Chain, from, to placement.NodeID, score float64) bool) {
	b.refresh()
	largest := func(i int) (x swappable, heat float64) {
		for _, c := range copies(b.nodes[i].ID) {
			a := b.amountsOf(nil, c, b.view.WeightOn(c, b.nodes[i].ID), c.StoredBytes())
			if h := b.heatOf(a, &b.nodes[i]); h > heat {
				x, heat = swappable{c, &b.nodes[i], a}, h
			}
		}
		return x, heat
	}
	hot := b.hotter(outsized)
	for _, from := range hot[:min(len(hot), outsizedWork)] {
		x, heat := largest(from)
		if heat <= outsized {
			continue
		}
		larger := slices.DeleteFunc(slices.Clone(b.open), func(i int) bool { return b.heatOf(x.takes, &b.nodes[i]) > min(heat-band, outsized) })
		slices.SortStableFunc(larger, func(i, j int) int { return cmp.Compare(b.nodes[i].lacks(x.takes), b.nodes[j].lacks(x.takes)) })
		for _, to := range larger[:min(len(larger), outsizedWork)] {
			own := b.heatOf(x.takes, &b.nodes[to])
			if _, other := largest(to); other < own/2 && b.keepsGoals(x.chain, from, to) && try(x.chain, x.on.ID, b.nodes[to].ID, scoreOf((heat-own)/band)) {
				return
			}
		}
	}
}
