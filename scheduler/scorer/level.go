package scorer

import (
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// The level of a node in a resource is its distance from the cluster's mean, in bands. Every node
// and resource has a potential: flat/2 × level², plus steep/2 × (level − hinge)² beyond the hinge.
// The price of a copy on a node is how much it raises their sum, relative to its own size. So every
// move to a lower price lowers the sum, and balance comes to rest (docs/internals/rules.md#s22).
const (
	band  = 0.1 // of the reference: the cluster's use per capacity
	flat  = 0.1 // near the mean a resource hardly counts, so that it does not offset one that is far off
	steep = 7.9
	hinge = 0.3

	// A copy is below the default floor only if its node stands that many bands above the better
	// one, with the copy there. In a zone that is far from the mean, less would look like much.
	guard = 0.4

	// While measured loads vary, their averages are uncertain, and the last few per cent are not worth a copy.
	// Load then moves one only off a node that is doubtAbove bands above the mean, or to a node that is
	// doubtBelow times as far below it. A variation of 100 % adds doubtMore bands, a smaller one less.
	doubtAbove = 0.55
	doubtMore  = 0.5
	doubtBelow = 3

	// The reference of bytes is at least this share of the disks, so nearly empty ones hardly count.
	fillMin = 0.5
	// Beside named resources, that of load is at least this weight per copy, in millionths. A weight
	// cannot be 0, so a tiny one says that only the named resources matter.
	weightMin = 1000

	// A lighter copy counts as twice the average one, but at most as this share of a node. Else a
	// node would shed its lightest copies one by one, and each changes next to nothing.
	lightMax = 0.04
)

// Indexes of the resources that every cluster has. Named ones follow.
const (
	resourceLoad = iota
	resourceBytes
	resourceCopies
)

// levels has the resources of a cluster.
type levels struct {
	resources []resource
	balanced  []int   // indexes of the resources that are levelled
	light     float64 // the size that lighter copies count as
	doubt     float64 // in bands, see doubtAbove; 0 = the loads are steady
}

// resource is something that copies take of nodes. Totals are those of the open nodes.
type resource struct {
	name          string
	balanced      bool
	use, capacity float64
	nodes         float64 // that have any

	mean      float64 // use per capacity
	reference float64
	scale     float64 // bands per use per capacity
	share     float64 // of the reference of an average node, per unit of use
}

// gauge is a resource of one node.
type gauge struct {
	use   int64   // when all open and planned moves have ended
	limit int64   // of use
	per   float64 // 1/capacity; 0 = it has none
}

// fill returns the use per capacity.
func (g *gauge) fill() float64 { return float64(g.use) * g.per }

// level returns the level of a node in bands.
func (r *resource) level(g *gauge) float64 { return (g.fill() - r.mean) * r.scale }

// findResources lists the resources, and measures the nodes.
func (b *bound) findResources() {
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
		b.doubt = doubtAbove + doubtMore*float64(variation)/100
	}
	size, gauges := scheduler.LoadCapacities(open), make([]gauge, len(b.nodes)*len(b.resources))
	for i := range b.nodes {
		n := &b.nodes[i]
		n.gauges, gauges = gauges[:len(b.resources)], gauges[len(b.resources):]
		b.provide(n, resourceLoad, size(n.Node), math.MaxInt64)
		b.provide(n, resourceCopies, size(n.Node), math.MaxInt64)
		if b.provide(n, resourceBytes, float64(n.CapacityBytes), n.CapacityBytes); n.CapacityBytes <= 0 {
			n.gauges[resourceBytes].limit = math.MaxInt64
		}
		for _, r := range n.Resources {
			b.provide(n, b.named(r.Name), float64(r.Amount), int64(r.Amount))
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

// named returns the index of a named resource.
func (l *levels) named(name string) int {
	k := resourceCopies + 1
	for k < len(l.resources)-1 && l.resources[k].name != name {
		k++
	}
	return k
}

// provide gives a node a capacity.
func (l *levels) provide(n *node, k int, capacity float64, limit int64) {
	if capacity <= 0 {
		return
	}
	if n.gauges[k] = (gauge{limit: limit, per: 1 / capacity}); n.open {
		l.resources[k].capacity += capacity
		l.resources[k].nodes++
	}
}

// measure updates what n uses, and the totals.
func (b *bound) measure(n *node) {
	h := b.r.Planned(n.ID)
	n.busy = b.view.Usage(n.ID).MovesIn >= b.view.Config.NodeMovesInMax
	if n.Relief.ScoredBy != "" && b.r.Rests(n.ID) {
		n.rests = true // this pass has refilled it enough
	}
	n.waits = n.health < 1 && !b.r.MayRelieve(n.ID)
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
		if n.open && g.per > 0 {
			r.use += float64(g.use - was)
		}
	}
}

// average derives the means from the totals.
func (l *levels) average() {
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
	l.light = min(2*size, lightMax)
}

// amounts says how much of each resource some copies take.
type amounts []int64

// amountsOf returns what a copy of c with that weight and size takes. It reuses a.
func (l *levels) amountsOf(a amounts, c *placement.Chain, weight, bytes int64) amounts {
	a = append(a[:0], make(amounts, len(l.resources))...)
	l.addCopy(a, c, weight, bytes)
	return a
}

// addCopy adds a copy of c with that weight and size to a.
func (l *levels) addCopy(a amounts, c *placement.Chain, weight, bytes int64) {
	a[resourceLoad] += weight
	a[resourceBytes] += bytes
	a[resourceCopies]++
	for _, r := range c.Spec.Uses {
		a[l.named(r.Name)] += int64(r.Amount)
	}
}

// fits reports whether n has room for a.
func (n *node) fits(a amounts) bool {
	for k, g := range n.gauges {
		if a[k] > g.limit-g.use && (a[k] > 0 || k == resourceBytes) {
			return false
		}
	}
	return true
}

// lacks returns the largest share of its copies that n must give up to have room for a. It is 1 or
// more if n would be too small even when it is empty.
func (n *node) lacks(a amounts) float64 {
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

// demand is what a copy takes of the levelled resources.
type demand struct {
	needs []need
	size  float64 // the sum of its shares of an average node
}

// need is the demand for one resource.
type need struct {
	k      int
	amount float64
	weight float64 // of the resource in the price; their sum is 1
}

// set computes the demand of a. A copy that exists counts as at least light.
func (d *demand) set(l *levels, a amounts, exists bool) {
	d.needs, d.size = d.needs[:0], 0
	for _, k := range l.balanced {
		if a[k] > 0 {
			share := float64(a[k]) * l.resources[k].share
			d.needs, d.size = append(d.needs, need{k, float64(a[k]), share}), d.size+share
		}
	}
	for i := range d.needs {
		if d.needs[i].weight /= d.size; exists {
			d.needs[i].amount *= max(l.light/d.size, 1)
		}
	}
}

// price returns the price of a copy on n, which gets it (sign 1) or has it (-1).
func (l *levels) price(n *node, d *demand, sign float64) (price float64) {
	for _, x := range d.needs {
		price += x.weight * l.slope(n, x.k, sign*x.amount)
	}
	return price
}

// slope returns the mean slope of the potential of a resource, while its use on n changes.
func (l *levels) slope(n *node, k int, change float64) float64 {
	r, g := &l.resources[k], &n.gauges[k]
	from := r.level(g)
	to := from + change*g.per*r.scale
	a, b := beyondHinge(from), beyondHinge(to)
	if a*b > 0 || a == b {
		return (flat*(from+to) + steep*(a+b)) / 2
	}
	return (flat*(from+to) + steep*(b*b-a*a)/(to-from)) / 2
}

// beyondHinge returns how far a level is above the hinge, or below its negative.
func beyondHinge(level float64) float64 {
	switch {
	case level > hinge:
		return level - hinge
	case level < -hinge:
		return level + hinge
	}
	return 0
}

// lead returns by how many guards the use of a resource on from exceeds that on to, after adding
// an amount there. A lead that the variation of loads makes doubtful is none.
func (l *levels) lead(from, to *node, k int, amount float64) float64 {
	r, g := &l.resources[k], &to.gauges[k]
	high, low := r.level(&from.gauges[k]), r.level(g)
	if k == resourceLoad && l.doubt > 0 && high < l.doubt && low > -doubtBelow*l.doubt {
		return 0
	}
	return (high - low - amount*g.per*r.scale) / guard
}

// heat returns the highest use of any resource on n, relative to the reference.
func (l *levels) heat(n *node) (heat float64, resource int) {
	heat, resource = math.Inf(-1), none
	for _, k := range l.balanced {
		if g := &n.gauges[k]; g.per > 0 && g.fill()/l.resources[k].reference > heat {
			heat, resource = g.fill()/l.resources[k].reference, k
		}
	}
	return heat, resource
}

// heatOf returns the heat of n if it held nothing but a.
func (l *levels) heatOf(a amounts, n *node) (heat float64) {
	for _, k := range l.balanced {
		if g := &n.gauges[k]; a[k] > g.limit {
			return math.Inf(1)
		} else if a[k] > 0 {
			heat = max(heat, float64(a[k])*g.per/l.resources[k].reference)
		}
	}
	return heat
}

// scoreOf returns the score of a node whose price is that much above the best: 0.5 at 1, and
// always more than 0.1.
func scoreOf(excess float64) float64 {
	if excess > 1.6 {
		return 0.1 + 0.16/excess
	}
	return 1 - max(excess, 0)/2
}

// excessAt returns the excess beyond which a node scores below floor.
func excessAt(floor float64) float64 {
	switch {
	case floor <= 0.1:
		return math.Inf(1)
	case floor < 0.2:
		return 0.16 / (floor - 0.1)
	}
	return 2 * (1 - floor)
}
