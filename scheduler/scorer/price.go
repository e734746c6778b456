package scorer

import (
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// This file prices a copy on a node by how uneven the copy makes the cluster. A node's deviation in a resource is
// its distance from the cluster's mean, in bands of 10 %. Each deviation d has a penalty, its potential: flat/2 ×
// d², plus steep/2 × (|d| − hinge)² beyond the hinge. The price of a copy on a node is how much the copy raises the
// sum of all potentials, relative to its own size. Every move to a lower price lowers that sum, so rebalancing
// cannot go in circles (docs/internals/rules.md#s22).
const (
	band  = 0.1 // the unit of deviations, as a fraction of resource.reference
	flat  = 0.1 // near the mean a resource hardly counts, so that it does not offset one that is far off
	steep = 7.9
	hinge = 0.3

	// leadMin is the margin, in bands, by which a copy's node must exceed the target after the target has got the
	// copy. With a smaller margin, uneven load does not put the copy below the default floor. Prices alone would
	// exaggerate small differences in a zone that is far from the mean.
	leadMin = 0.4

	// While measured loads vary, their averages are uncertain, and the last few per cent are not worth a copy.
	// A copy then moves for load only off a node that is noiseAbove bands above the mean, or to a node that is
	// noiseBelow times as far below it. A variation of 100 % adds noiseMore bands, a smaller one less.
	noiseAbove = 0.55
	noiseMore  = 0.5
	noiseBelow = 3

	// fillMin is the lowest resource.reference for bytes, so that differences between nearly empty disks hardly count.
	fillMin = 0.5
	// weightMin is the lowest weight per copy, in millionths, that resource.reference assumes for load when named
	// resources are balanced too. A chain weight cannot be 0, so a tiny one means that only the named resources
	// matter.
	weightMin = 1000

	// Small copies are priced as if they had twice the average size, but at most lightMax of a node. Otherwise a node
	// would give up its smallest copies one by one, and each move would change next to nothing.
	lightMax = 0.04
)

// Indexes of the resources that every cluster has. Named ones follow.
const (
	resourceLoad = iota
	resourceBytes
	resourceCopies
)

// resourceTable holds the cluster's resources, with the totals and means from which prices are computed.
type resourceTable struct {
	resources   []resource
	balanced    []int   // indexes of the resources that are balanced
	copySizeMin float64 // smaller copies are priced as if they had this size
	loadNoise   float64 // in bands, see noiseAbove; 0 = the loads are steady
}

// resource is something that copies use on nodes, such as load or bytes. Its totals cover the nodes that accept
// copies.
type resource struct {
	name          string
	balanced      bool
	use, capacity float64
	nodes         float64 // number of nodes that provide the resource

	mean      float64 // use per capacity
	reference float64 // the mean, with a lower limit; deviations are relative to it
	scale     float64 // converts use per capacity to bands
	share     float64 // converts use to a fraction of an average node's reference use
}

// gauge is one node's use and capacity of one resource.
type gauge struct {
	use     int64   // when all open and planned moves have ended
	limit   int64   // the highest use allowed
	perUnit float64 // 1/capacity; 0 = the node has no such capacity
}

// fill returns the use per capacity.
func (g *gauge) fill() float64 { return float64(g.use) * g.perUnit }

// deviation returns how far a node's use per capacity is above the cluster's mean, in bands.
func (r *resource) deviation(g *gauge) float64 { return (g.fill() - r.mean) * r.scale }

// findResources lists the resources, and measures the nodes.
func (b *passScores) findResources() {
	names := []string{placement.ResourceLoad, placement.ResourceBytes, placement.ResourceCopies}
	open, sized := make([]*placement.Node, 0, len(b.open)), true
	for i := range b.nodes {
		n := &b.nodes[i]
		for _, r := range n.Resources {
			if !slices.Contains(names, r.Name) {
				names = append(names, r.Name)
			}
		}
		if n.open {
			open, sized = append(open, n.Node), sized && n.CapacityBytes > 0
		}
	}
	b.resources = make([]resource, len(names)+1) // the last stands for those that no node has
	for k, name := range names {
		b.resources[k].name = name
	}
	if variation := b.view.Loads.Variation; variation > 0 {
		b.loadNoise = noiseAbove + noiseMore*float64(variation)/100
	}
	size, gauges := scheduler.LoadCapacities(open), make([]gauge, len(b.nodes)*len(b.resources))
	for i := range b.nodes {
		n := &b.nodes[i]
		n.gauges, gauges = gauges[:len(b.resources)], gauges[len(b.resources):]
		b.setCapacity(n, resourceLoad, size(n.Node), math.MaxInt64)
		b.setCapacity(n, resourceCopies, size(n.Node), math.MaxInt64)
		if b.setCapacity(n, resourceBytes, float64(n.CapacityBytes), n.CapacityBytes); n.CapacityBytes <= 0 {
			n.gauges[resourceBytes].limit = math.MaxInt64
		}
		for _, r := range n.Resources {
			b.setCapacity(n, b.resourceIndex(r.Name), float64(r.Amount), int64(r.Amount))
		}
		b.measure(n)
	}
	for k := range names {
		r := &b.resources[k]
		if r.balanced = r.nodes > 0 && b.view.Config.Balances(r.name) && (sized || k != resourceBytes); r.balanced {
			b.balanced = append(b.balanced, k)
		}
	}
}

// resourceIndex returns the index of a named resource.
func (l *resourceTable) resourceIndex(name string) int {
	k := resourceCopies + 1
	for k < len(l.resources)-1 && l.resources[k].name != name {
		k++
	}
	return k
}

// setCapacity sets a node's capacity for resource k, and adds it to the totals if the node accepts copies.
func (l *resourceTable) setCapacity(n *node, k int, capacity float64, limit int64) {
	if capacity <= 0 {
		return
	}
	if n.gauges[k] = (gauge{limit: limit, perUnit: 1 / capacity}); n.open {
		l.resources[k].capacity += capacity
		l.resources[k].nodes++
	}
}

// measure updates what n uses, and the totals.
func (b *passScores) measure(n *node) {
	h := b.reserved.Planned(n.ID)
	n.busy = b.view.Usage(n.ID).MovesIn >= b.view.Config.NodeMovesInMax
	if n.Relief.ScoredBy != "" && b.reserved.Rests(n.ID) {
		n.resting = true // this pass has refilled it enough
	}
	n.awaitsRelief = n.health < 1 && !b.reserved.MayRelieve(n.ID)
	others := int64(0) // of resources that no node has
	for _, r := range h.Uses {
		others += int64(r.Amount)
	}
	for k := range n.gauges {
		g, r := &n.gauges[k], &b.resources[k]
		was := g.use
		switch k {
		case resourceLoad:
			g.use = h.Load
		case resourceBytes:
			g.use = h.Bytes
		case resourceCopies:
			g.use = h.Copies
		case len(n.gauges) - 1:
			g.use = others
		default:
			g.use = int64(h.Uses.Get(r.name))
			others -= g.use
		}
		if n.open && g.perUnit > 0 {
			r.use += float64(g.use - was)
		}
	}
}

// updateMeans derives the means from the totals.
func (l *resourceTable) updateMeans() {
	size := 0.0
	for _, k := range l.balanced {
		r := &l.resources[k]
		r.mean, r.reference = r.use/r.capacity, max(r.use, 1)/r.capacity
		if k == resourceBytes {
			r.reference = max(r.reference, fillMin)
		} else if k == resourceLoad && slices.Max(l.balanced) > resourceCopies {
			r.reference = max(r.reference, weightMin*l.resources[resourceCopies].use/r.capacity)
		}
		r.scale, r.share = 1/(r.reference*band), r.nodes/(r.reference*r.capacity)
		size += r.use * r.share / max(l.resources[resourceCopies].use, 1)
	}
	l.copySizeMin = min(2*size, lightMax)
}

// amounts says how much of each resource some copies take.
type amounts []int64

// amountsOf returns the resources that a copy with the given weight and size uses. It reuses the slice a.
func (l *resourceTable) amountsOf(a amounts, c *placement.Chain, weight, bytes int64) amounts {
	a = append(a[:0], make(amounts, len(l.resources))...)
	l.addCopy(a, c, weight, bytes)
	return a
}

// addCopy adds the resources of a copy with the given weight and size to the amounts.
func (l *resourceTable) addCopy(a amounts, c *placement.Chain, weight, bytes int64) {
	a[resourceLoad] += weight
	a[resourceBytes] += bytes
	a[resourceCopies]++
	for _, r := range c.Spec.Uses {
		a[l.resourceIndex(r.Name)] += int64(r.Amount)
	}
}

// fits reports whether the node has room for the amounts.
func (n *node) fits(a amounts) bool {
	for k, g := range n.gauges {
		if a[k] > g.limit-g.use && (a[k] > 0 || k == resourceBytes) {
			return false
		}
	}
	return true
}

// shareToFree returns the fraction of its use that the node must free to fit the amounts, in the scarcest resource.
// The result is 1 or more if the node would be too small even when empty.
func (n *node) shareToFree(a amounts) float64 {
	most := 0.0
	for k, g := range n.gauges {
		if a[k] > g.limit {
			return 1
		} else if a[k] > 0 && a[k] > g.limit-g.use {
			most = max(most, float64(a[k]+g.use-g.limit)/float64(g.use+1))
		}
	}
	return most
}

// demand is what a copy uses of the resources that are balanced.
type demand struct {
	needs []need
	size  float64 // the sum of its shares of an average node
}

// need is the demand for one resource.
type need struct {
	index  int
	amount float64
	weight float64 // the resource's share of the price; a demand's weights sum to 1
}

// set computes the demand for the amounts. An existing copy is scaled up to at least copySizeMin.
func (d *demand) set(l *resourceTable, a amounts, exists bool) {
	d.needs, d.size = d.needs[:0], 0
	for _, k := range l.balanced {
		if a[k] > 0 {
			share := float64(a[k]) * l.resources[k].share
			d.needs, d.size = append(d.needs, need{k, float64(a[k]), share}), d.size+share
		}
	}
	for i := range d.needs {
		if d.needs[i].weight /= d.size; exists {
			d.needs[i].amount *= max(l.copySizeMin/d.size, 1)
		}
	}
}

// price returns the price of a copy on n, which gets it (sign 1) or has it (-1).
func (l *resourceTable) price(n *node, d *demand, sign float64) (price float64) {
	for _, x := range d.needs {
		price += x.weight * l.slope(n, x.index, sign*x.amount)
	}
	return price
}

// slope returns the mean slope of the potential of a resource, while its use on n changes.
func (l *resourceTable) slope(n *node, k int, change float64) float64 {
	r, g := &l.resources[k], &n.gauges[k]
	from := r.deviation(g)
	to := from + change*g.perUnit*r.scale
	a, b := beyondHinge(from), beyondHinge(to)
	if a*b > 0 || a == b {
		return (flat*(from+to) + steep*(a+b)) / 2
	}
	return (flat*(from+to) + steep*(b*b-a*a)/(to-from)) / 2
}

// beyondHinge returns how far a deviation is above the hinge, or below its negative.
func beyondHinge(deviation float64) float64 {
	switch {
	case deviation > hinge:
		return deviation - hinge
	case deviation < -hinge:
		return deviation + hinge
	}
	return 0
}

// lead returns how far the source node's use of resource k exceeds the target's, after adding an amount to the
// target. The unit is leadMin. A difference that may be mere noise in measured loads counts as 0.
func (l *resourceTable) lead(from, to *node, k int, amount float64) float64 {
	r, g := &l.resources[k], &to.gauges[k]
	high, low := r.deviation(&from.gauges[k]), r.deviation(g)
	if k == resourceLoad && l.loadNoise > 0 && high < l.loadNoise && low > -noiseBelow*l.loadNoise {
		return 0
	}
	return (high - low - amount*g.perUnit*r.scale) / leadMin
}

// peakUse returns the node's highest use of any balanced resource, relative to resource.reference, and that
// resource.
func (l *resourceTable) peakUse(n *node) (peak float64, resource int) {
	peak, resource = math.Inf(-1), none
	for _, k := range l.balanced {
		if g := &n.gauges[k]; g.perUnit > 0 && g.fill()/l.resources[k].reference > peak {
			peak, resource = g.fill()/l.resources[k].reference, k
		}
	}
	return peak, resource
}

// peakUseOf returns the peakUse that the node would have if it held only the given amounts.
func (l *resourceTable) peakUseOf(a amounts, n *node) (peak float64) {
	for _, k := range l.balanced {
		if g := &n.gauges[k]; a[k] > g.limit {
			return math.Inf(1)
		} else if a[k] > 0 {
			peak = max(peak, float64(a[k])*g.perUnit/l.resources[k].reference)
		}
	}
	return peak
}

// scoreOf returns the score of a node whose price is that much above the best: 0.5 at 1, and
// always more than 0.1.
func scoreOf(excess float64) float64 {
	if excess > 1.6 {
		return 0.1 + 0.16/excess
	}
	return 1 - max(excess, 0)/2
}

// excessAt is the inverse of scoreOf: it returns the price difference beyond which a node scores below floor.
func excessAt(floor float64) float64 {
	switch {
	case floor <= 0.1:
		return math.Inf(1)
	case floor < 0.2:
		return 0.16 / (floor - 0.1)
	}
	return 2 * (1 - floor)
}
