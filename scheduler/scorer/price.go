package scorer

import (
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// This file prices a copy on a node by how uneven the copy makes the cluster. A node's deviation in a resource is
// its distance from the cluster's mean, in bands of 10 %. Each deviation d has the penalty flatCurvature/2 × d².
// Beyond steepThreshold, steepCurvature/2 × (|d| − steepThreshold)² is added.
//
// The price of a copy on a node is how much the copy raises the sum of all penalties, divided by the copy's size.
// Every move to a lower price lowers that sum, so rebalancing cannot go in circles (docs/internals/rules.md#s22).
const (
	deviationBand  = 0.1 // the unit of deviations, as a fraction of resource.refUtilization
	flatCurvature  = 0.1 // small, so that a resource near its mean cannot offset one that is far off
	steepCurvature = 7.9
	steepThreshold = 0.3

	// useMarginMin is the margin, in bands, by which a copy's node must exceed the target after the target has got the
	// copy. With a smaller margin, uneven load does not put the copy below the default floor. Prices alone would
	// exaggerate small differences in a zone that is far from the mean.
	useMarginMin = 0.4

	// While measured loads vary, their averages are uncertain, so small differences must not move copies. The noise
	// threshold is noiseBandsAbove, plus noiseBandsPerVariation times the variation (1 = 100 %). A copy moves for load
	// only if its node is that many bands above the mean, or the target is noiseBelowFactor times as far below the
	// mean.
	noiseBandsAbove        = 0.55
	noiseBandsPerVariation = 0.5
	noiseBelowFactor       = 3

	// referenceFillMin is the lowest resource.refUtilization for bytes, so that differences between nearly empty disks
	// hardly count.
	referenceFillMin = 0.5
	// referenceWeightMin is a lower limit on the mean weight of a copy, in millionths. It applies to
	// resource.refUtilization when named resources are balanced too. Users cannot set a chain weight of 0, so they set
	// a tiny weight to say that only the named resources matter.
	referenceWeightMin = 1000

	// Small copies are priced as if they had twice the average size, but at most smallCopySizeMax of a node. Otherwise
	// a node would give up its smallest copies one by one, and each move would change next to nothing.
	smallCopySizeMax = 0.04
)

// Indexes of the resources that every cluster has. Named ones follow.
const (
	resourceLoad = iota
	resourceBytes
	resourceCopies
)

// resourceTable holds the cluster's resources, with the totals and means from which prices are computed.
type resourceTable struct {
	resources       []resource
	balancedIndexes []int   // indexes of the resources that are balanced
	copySizeMin     float64 // smaller copies are priced as if they had this size
	loadNoise       float64 // the noise threshold in bands, see noiseBandsAbove; 0 = loads are steady
}

// resource is something that copies use on nodes, such as load or bytes. Its totals cover the nodes that accept
// copies.
type resource struct {
	name          string
	isBalanced    bool
	use, capacity float64
	nodeCount     float64 // number of nodes that provide the resource

	meanUtilization float64 // use per capacity
	refUtilization  float64 // the mean, with a lower limit; deviations are relative to it
	toBands         float64 // converts use per capacity to bands
	toNodeShare     float64 // converts use to a fraction of an average node's reference use
}

// resourceGauge is one node's use and capacity of one resource.
type resourceGauge struct {
	use         int64   // the use after all open and planned moves
	limit       int64   // the highest use allowed
	invCapacity float64 // 1/capacity; 0 = the node has no such capacity
}

// utilization returns the use per capacity.
func (g *resourceGauge) utilization() float64 { return float64(g.use) * g.invCapacity }

// deviation returns how far a node's use per capacity is above the cluster's mean, in bands.
func (r *resource) deviation(g *resourceGauge) float64 {
	return (g.utilization() - r.meanUtilization) * r.toBands
}

// findResources lists the resources, and measures the nodes.
func (b *passScores) findResources() {
	names := []string{placement.ResourceLoad, placement.ResourceBytes, placement.ResourceCopies}
	open := make([]*placement.Node, 0, len(b.openNodes))
	sized := true
	for i := range b.nodes {
		n := &b.nodes[i]
		for _, r := range n.Resources {
			if !slices.Contains(names, r.Name) {
				names = append(names, r.Name)
			}
		}
		if n.acceptsCopies {
			open, sized = append(open, n.Node), sized && n.CapacityBytes > 0
		}
	}
	b.resources = make([]resource, len(names)+1) // the last entry stands for all resources that no node has
	for k, name := range names {
		b.resources[k].name = name
	}
	if variation := b.view.Loads.Variation; variation > 0 {
		b.loadNoise = noiseBandsAbove + noiseBandsPerVariation*float64(variation)/100
	}
	size := scheduler.LoadCapacities(open)
	gauges := make([]resourceGauge, len(b.nodes)*len(b.resources))
	for i := range b.nodes {
		n := &b.nodes[i]
		n.gauges, gauges = gauges[:len(b.resources)], gauges[len(b.resources):]
		b.setCapacity(n, resourceLoad, size(n.Node), math.MaxInt64)
		b.setCapacity(n, resourceCopies, size(n.Node), math.MaxInt64)
		b.setCapacity(n, resourceBytes, float64(n.CapacityBytes), n.CapacityBytes)
		if n.CapacityBytes <= 0 {
			n.gauges[resourceBytes].limit = math.MaxInt64
		}
		for _, r := range n.Resources {
			b.setCapacity(n, b.resourceIndex(r.Name), float64(r.Amount), int64(r.Amount))
		}
		b.updateNodeUse(n)
	}
	for k := range names {
		r := &b.resources[k]
		r.isBalanced = r.nodeCount > 0 && b.view.Config.Balances(r.name) && (sized || k != resourceBytes)
		if r.isBalanced {
			b.balancedIndexes = append(b.balancedIndexes, k)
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
	n.gauges[k] = resourceGauge{limit: limit, invCapacity: 1 / capacity}
	if n.acceptsCopies {
		l.resources[k].capacity += capacity
		l.resources[k].nodeCount++
	}
}

// updateNodeUse updates a node's use of each resource from the reservations, and adjusts the cluster's totals.
func (b *passScores) updateNodeUse(n *node) {
	h := b.reservations.Planned(n.ID)
	n.moveBudgetSpent = b.view.Usage(n.ID).MovesIn >= b.view.Config.NodeMovesInMax
	if n.Relief.ScoredBy != "" && b.reservations.Rests(n.ID) {
		n.refillPaused = true // this pass has moved enough copies back to the node
	}
	n.awaitsEvictionEffect = n.health < 1 && !b.reservations.MayRelieve(n.ID)
	others := int64(0) // total use of the resources that no node has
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
		if n.acceptsCopies && g.invCapacity > 0 {
			r.use += float64(g.use - was)
		}
	}
}

// updateMeans derives the means from the totals.
func (l *resourceTable) updateMeans() {
	size := 0.0
	for _, k := range l.balancedIndexes {
		r := &l.resources[k]
		r.meanUtilization = r.use / r.capacity
		r.refUtilization = max(r.use, 1) / r.capacity
		if k == resourceBytes {
			r.refUtilization = max(r.refUtilization, referenceFillMin)
		} else if k == resourceLoad && slices.Max(l.balancedIndexes) > resourceCopies {
			r.refUtilization = max(r.refUtilization, referenceWeightMin*l.resources[resourceCopies].use/r.capacity)
		}
		r.toBands = 1 / (r.refUtilization * deviationBand)
		r.toNodeShare = r.nodeCount / (r.refUtilization * r.capacity)
		size += r.use * r.toNodeShare / max(l.resources[resourceCopies].use, 1)
	}
	l.copySizeMin = min(2*size, smallCopySizeMax)
}

// resourceAmounts says how much of each resource some copies take.
type resourceAmounts []int64

// amountsOf returns the resources that a copy with the given weight and size uses. It reuses the slice a.
func (l *resourceTable) amountsOf(a resourceAmounts, c *placement.Chain, weight, bytes int64) resourceAmounts {
	a = append(a[:0], make(resourceAmounts, len(l.resources))...)
	l.addCopy(a, c, weight, bytes)
	return a
}

// addCopy adds the resources of a copy with the given weight and size to the amounts.
func (l *resourceTable) addCopy(a resourceAmounts, c *placement.Chain, weight, bytes int64) {
	a[resourceLoad] += weight
	a[resourceBytes] += bytes
	a[resourceCopies]++
	for _, r := range c.Spec.Uses {
		a[l.resourceIndex(r.Name)] += int64(r.Amount)
	}
}

// hasRoomFor reports whether the node has room for the amounts.
func (n *node) hasRoomFor(a resourceAmounts) bool {
	for k, g := range n.gauges {
		if a[k] > g.limit-g.use && (a[k] > 0 || k == resourceBytes) {
			return false
		}
	}
	return true
}

// shareToFree returns the fraction of its use that the node must free to fit the amounts, in the scarcest resource.
// The result is 1 or more if the node would be too small even when empty.
func (n *node) shareToFree(a resourceAmounts) float64 {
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
	byResource []resourceDemand
	size       float64 // the fractions of an average node that the copy uses, summed over resources
}

// resourceDemand is the demand for one resource.
type resourceDemand struct {
	resourceIndex int
	amount        float64
	priceShare    float64 // the resource's share of the price; a demand's shares sum to 1
}

// compute computes the demand for the amounts. An existing copy is scaled up to at least copySizeMin.
func (d *demand) compute(l *resourceTable, a resourceAmounts, exists bool) {
	d.byResource = d.byResource[:0]
	d.size = 0
	for _, k := range l.balancedIndexes {
		if a[k] > 0 {
			share := float64(a[k]) * l.resources[k].toNodeShare
			d.byResource = append(d.byResource, resourceDemand{k, float64(a[k]), share})
			d.size += share
		}
	}
	for i := range d.byResource {
		d.byResource[i].priceShare /= d.size
		if exists {
			d.byResource[i].amount *= max(l.copySizeMin/d.size, 1)
		}
	}
}

// price returns the price of a copy on a node. The sign is 1 if the node would get the copy, and -1 if the node
// already has it.
func (l *resourceTable) price(n *node, d *demand, sign float64) (price float64) {
	for _, x := range d.byResource {
		price += x.priceShare * l.penaltySlope(n, x.resourceIndex, sign*x.amount)
	}
	return price
}

// penaltySlope returns the mean slope of the node's penalty for resource k, over the given change in use.
func (l *resourceTable) penaltySlope(n *node, k int, change float64) float64 {
	r, g := &l.resources[k], &n.gauges[k]
	from := r.deviation(g)
	to := from + change*g.invCapacity*r.toBands
	a, b := beyondSteepThreshold(from), beyondSteepThreshold(to)
	if a*b > 0 || a == b {
		return (flatCurvature*(from+to) + steepCurvature*(a+b)) / 2
	}
	return (flatCurvature*(from+to) + steepCurvature*(b*b-a*a)/(to-from)) / 2
}

// beyondSteepThreshold returns the signed part of a deviation that lies outside ±steepThreshold.
func beyondSteepThreshold(deviation float64) float64 {
	switch {
	case deviation > steepThreshold:
		return deviation - steepThreshold
	case deviation < -steepThreshold:
		return deviation + steepThreshold
	}
	return 0
}

// useMargin returns how far the source node's use of resource k exceeds the target's, after adding an amount to the
// target. The unit is useMarginMin. A difference that may be mere noise in measured loads counts as 0.
func (l *resourceTable) useMargin(from, to *node, k int, amount float64) float64 {
	r, g := &l.resources[k], &to.gauges[k]
	high, low := r.deviation(&from.gauges[k]), r.deviation(g)
	if k == resourceLoad && l.loadNoise > 0 && high < l.loadNoise && low > -noiseBelowFactor*l.loadNoise {
		return 0
	}
	return (high - low - amount*g.invCapacity*r.toBands) / useMarginMin
}

// peakUse returns the node's highest use of any balanced resource, relative to resource.refUtilization, and that
// resource.
func (l *resourceTable) peakUse(n *node) (peak float64, resource int) {
	peak = math.Inf(-1)
	resource = noIndex
	for _, k := range l.balancedIndexes {
		if g := &n.gauges[k]; g.invCapacity > 0 && g.utilization()/l.resources[k].refUtilization > peak {
			peak = g.utilization() / l.resources[k].refUtilization
			resource = k
		}
	}
	return peak, resource
}

// peakUseOf returns the peakUse that the node would have if it held only the given amounts.
func (l *resourceTable) peakUseOf(a resourceAmounts, n *node) (peak float64) {
	for _, k := range l.balancedIndexes {
		if g := &n.gauges[k]; a[k] > g.limit {
			return math.Inf(1)
		} else if a[k] > 0 {
			peak = max(peak, float64(a[k])*g.invCapacity/l.resources[k].refUtilization)
		}
	}
	return peak
}

// scoreForPriceExcess converts the difference between a node's price and the best price into a score. A difference
// of 0 gives 1, a difference of 1 gives 0.5, and the score always stays above 0.1.
func scoreForPriceExcess(excess float64) float64 {
	if excess > 1.6 {
		return 0.1 + 0.16/excess
	}
	return 1 - max(excess, 0)/2
}

// priceExcessAt is the inverse of scoreForPriceExcess: it returns the price difference beyond which a node scores
// below floor.
func priceExcessAt(floor float64) float64 {
	switch {
	case floor <= 0.1:
		return math.Inf(1)
	case floor < 0.2:
		return 0.16 / (floor - 0.1)
	}
	return 2 * (1 - floor)
}
