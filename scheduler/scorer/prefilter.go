package scorer

import (
	"math"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// The prefilter lets the rebalancer skip copies that cannot move, without scoring their chains. A copy moves only
// to a node that has budget, and is either better on a higher-priority goal, or equal on those goals and
// sufficiently cheaper. The prefilter estimates both optimistically, so that it never skips a copy that could move.
// It ignores what only excludes targets: holders, bans, backoffs and isolation. It uses a node's lowest pushed
// score for the copies on that node, and the highest for copies that would move there.
//
// A difference of prices is a weighted mean of differences of slopes, and slopes rise with use. So
// it is enough to try the targets that no other one beats in every resource.

// classRules holds what the copies of one [scheduler.Class] require of their nodes.
type classRules struct {
	class       scheduler.Class
	preferences *preferences
	spread      spread
	floor, gap  placement.Score
	trigger     float64 // the excess price at which a copy is below the floor
	filters     []*filter
}

// filter holds the possible targets for the copies of a class. Source nodes with the same ranks share a filter.
type filter struct {
	*classRules
	ranks ranks // the source node's ranks, without colocation and anti-affinity
	bar   fitnessBar
	// pushed is at most the pushed score of the copy's node; see [relief.Warm].
	pushed placement.Score

	targets       []target           // nodes with budget, whose rank is at least as good
	zone          int                // the zone of all targets, or none if they differ
	worseCrowding scheduler.Crowding // where nodes may have more anti-affinity conflicts than a target
	ideal         target             // an imaginary node with the best value of any target in each respect
	frontier      []target           // caches the result of paretoFrontier; nil = not computed

	improvedGoal int     // the highest-priority goal on which a target is better, or rankLoad
	spreads      bool    // on some target, a copy would share no more zones or racks
	room         amounts // the most room on any target that is better on such a goal
}

// target is a possible target node, with its price surcharge for low fitness and missed preferences.
type target struct {
	*node
	surcharge, unpreferred float64
}

// roundingMargin covers the rounding of scores and prices.
const roundingMargin = 1e-5

// filterFor returns the filter for the copies of a class on node v, and that node as a target.
func (b *passScores) filterFor(class *scheduler.Class, v int) (*filter, target) {
	return b.filterAt(class, v, b.nodes[v].pushed.Held)
}

// filterAt is filterFor for the copies whose pushed score on node v is at least pushed.
func (b *passScores) filterAt(class *scheduler.Class, v int, pushed placement.Score) (*filter, target) {
	n := &b.nodes[v]
	c := b.rulesOf(class)
	fitness, missed := b.fitness(c.preferences, v, true, n.fitnessCap(true, pushed, c.floor)), c.preferences.missed(v)
	r, standard := c.spread.ranksOn(n), fitnessBar{c.floor, c.gap, min(millionths(fitness), c.floor)}
	r[rankOver], r[rankRoom], r[rankFitness] = n.overCapacityRank(nil), n.fullDiskRank(0), standard.rank(fitness)
	good := placement.Score(0) // nodes with a good score share a filter, and so do all others
	if relief.Paced(b.view) && pushed >= c.floor+c.gap {
		good = c.floor + c.gap
	}
	k := slices.IndexFunc(c.filters, func(f *filter) bool { return f.ranks == r && f.bar == standard && f.pushed == good })
	if k < 0 {
		k, c.filters = len(c.filters), append(c.filters, b.newFilter(c, r, standard, good))
	}
	return c.filters[k], target{n, surcharge(fitness, missed), missed}
}

// fitnessCap returns the lower of a pushed score and the node's health. It ignores whether a single chain may have
// caused an overload.
func (n *node) fitnessCap(held bool, pushed, floor placement.Score) float64 {
	return min(n.healthFor(held, false, floor), pushed.Float())
}

// rulesOf returns the rules of a class.
func (b *passScores) rulesOf(class *scheduler.Class) *classRules {
	if c := b.lastRules; c != nil && c.class == *class {
		return c
	}
	if b.lastRules = b.rules[*class]; b.lastRules != nil {
		return b.lastRules
	}
	spec := placement.Spec{Desired: class.Desired, Spread: class.Spread, MaxPerZone: class.MaxPerZone, Isolate: class.Isolate}
	if class.Lazy {
		spec.Policy = placement.PolicyLazy
	}
	if class.Floor >= 0 {
		spec.Floor = &class.Floor
	}
	if class.Gap >= 0 {
		spec.Gap = &class.Gap
	}
	c := &classRules{class: *class, floor: b.view.Config.FloorFor(&spec), gap: b.view.Config.GapFor(&spec)}
	c.trigger, c.preferences = excessAt(c.floor.Float())-roundingMargin,
		b.preferencesOf(preferenceKey{class.Require, class.Prefer, class.Near, class.Adapter})
	if c.spread.set(&b.domains, &spec, b.otherDomains(class)); class.Racks == "" {
		c.spread.others = nil // the other copies' racks are unknown, but this copy shares none of them
	}
	b.rules[*class], b.lastRules = c, c
	return c
}

// otherDomains returns where the other copies of a class are.
func (b *passScores) otherDomains(class *scheduler.Class) (list []domain) {
	text := class.Racks
	if text == "" {
		text = class.Zones
	}
	for line := range strings.Lines(text) {
		zone, rack, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		list = append(list, b.domainOf(zone, rack))
	}
	return list
}

// newFilter finds the nodes whose ranks are at least as good as limit.
func (b *passScores) newFilter(c *classRules, limit ranks, standard fitnessBar, pushed placement.Score) *filter {
	f := &filter{
		classRules: c, ranks: limit, bar: standard, zone: none, improvedGoal: rankLoad,
		targets: make([]target, 0, len(b.open)/max(b.zones, 1)),
	}
	f.pushed = pushed
	f.ideal = target{
		&node{gauges: slices.Repeat([]gauge{{perUnit: math.Inf(1), use: 1}}, len(b.resources))}, math.Inf(1), 1,
	}
	f.room = slices.Repeat(amounts{-1}, len(b.resources))
	for _, i := range b.open {
		n := &b.nodes[i]
		if limit[rankOver] == 0 && f.spread.inZone[n.zone] > limit[rankZone] || n.busy || c.floor == 0 || !f.preferences.suits(i) {
			continue
		}
		r, fitness := f.spread.ranksOn(n), b.fitness(f.preferences, i, false, n.fitnessCap(false, n.pushed.New, c.floor))
		if r[rankRoom], r[rankFitness] = n.fullDiskRank(0), f.bar.rank(fitness); r.compare(&limit) > 0 {
			continue
		}
		warm := !c.class.Colocate && !c.class.Apart && !n.pushed.Omitted &&
			relief.Warm(b.view, n.pushed.New, pushed, c.floor, c.gap)
		if (n.resting || warm) && r == limit {
			continue
		}
		t := target{n, surcharge(fitness, f.preferences.missed(i)), f.preferences.missed(i)}
		if f.targets = append(f.targets, t); len(f.targets) == 1 {
			f.zone = n.zone
		} else if f.zone != n.zone {
			f.zone = none
		}
		f.ideal.surcharge, f.ideal.unpreferred = min(f.ideal.surcharge, t.surcharge), min(f.ideal.unpreferred, t.unpreferred)
		_, worse := b.reserved.Crowding(n.ID)
		f.worseCrowding = max(f.worseCrowding, worse)
		k := r.firstDifference(&limit)
		f.improvedGoal, f.spreads = min(f.improvedGoal, k),
			f.spreads || slices.Compare(r[rankZone:rankRoom], limit[rankZone:rankRoom]) <= 0
		for x, g := range n.gauges {
			if best := &f.ideal.gauges[x]; g.perUnit > 0 && g.fill() < best.fill() {
				*best = g
			}
			if x == resourceBytes && k == rankRoom && limit[rankFitness] == 0 {
				g.limit = n.fullAt
			}
			if k != rankLoad {
				f.room[x] = max(f.room[x], g.limit-g.use)
			}
		}
	}
	return f
}

// paretoFrontier returns the targets that no other target beats in every respect.
func (f *filter) paretoFrontier(l *resourceTable) []target {
	beats := func(x, y *target) bool {
		return x.surcharge <= y.surcharge && x.unpreferred <= y.unpreferred && !slices.ContainsFunc(l.balanced, func(k int) bool {
			g, h := &x.gauges[k], &y.gauges[k]
			return h.perUnit > 0 && (g.perUnit == 0 || g.perUnit > h.perUnit || g.fill() > h.fill())
		})
	}
	if f.frontier == nil {
		for _, t := range f.targets {
			if !slices.ContainsFunc(f.frontier, func(o target) bool { return beats(&o, &t) }) {
				f.frontier = append(slices.DeleteFunc(f.frontier, func(o target) bool { return beats(&t, &o) }), t)
			}
		}
	}
	return f.frontier
}

// Movable implements [scheduler.Scores] by means of a prefilter.
func (b *passScores) Movable(class *scheduler.Class, id placement.NodeID) bool {
	b.refresh()
	v := b.index(id)
	if v == none || b.nodes[v].Draining() || b.nodes[v].State != placement.NodeAlive || b.budgetSpent {
		return false
	}
	if b.custom.Score != nil {
		return true
	}
	f, here := b.filterFor(class, v)
	if len(f.targets) == 0 {
		return false
	}
	if f.improvedGoal != rankLoad || class.Colocate || class.Apart && b.mayReduceConflicts(f, here.node) {
		return true
	}
	excess, lead := 0.0, 0.0 // a copy may take nothing that is balanced
	for _, k := range b.balanced {
		if f.ideal.gauges[k].perUnit < math.Inf(1) {
			excess = max(excess, b.slope(here.node, k, 0)-b.slope(f.ideal.node, k, 0))
			lead = max(lead, b.lead(here.node, f.ideal.node, k, 0))
		}
	}
	return excess+here.surcharge-f.ideal.surcharge > f.trigger && (lead > f.trigger || here.unpreferred > f.ideal.unpreferred)
}

// mayReduceConflicts reports whether a target may have fewer anti-affinity conflicts than the given node.
func (b *passScores) mayReduceConflicts(f *filter, n *node) bool {
	better, _ := b.reserved.Crowding(n.ID)
	return min(better, f.worseCrowding) >= f.crowdingNeeded(n)
}

// crowdingNeeded returns the lowest [scheduler.Crowding] at which one of the filter's targets might be better than
// the given node.
func (f *filter) crowdingNeeded(n *node) scheduler.Crowding {
	if f.zone == n.zone {
		return scheduler.CrowdedInZone
	}
	return scheduler.CrowdedAcrossZones
}

// Urgency returns the highest use of a resource on the node, and more if a higher goal may improve.
func (b *passScores) Urgency(class *scheduler.Class, id placement.NodeID) float64 {
	b.refresh()
	f, here := b.filterFor(class, b.indexOf[id])
	peak, _ := b.peakUse(here.node)
	return max(peak, 0) + scheduler.Urgent*float64(rankLoad-f.improvedGoal)
}

// Gain estimates how much more even the cluster gets if a copy like the chain's moves to the best target. It adds a
// multiple of [scheduler.Urgent] if a higher-priority goal may improve. ok is false if no such copy can move.
func (b *passScores) Gain(
	class *scheduler.Class, id placement.NodeID, c *placement.Chain, equal bool,
) (gain float64, ok bool) {
	b.refresh()
	f, here := b.filterFor(class, b.indexOf[id])
	slack := scheduler.Similarity
	if equal {
		slack = 1
	}
	gain, ok = b.estimateGain(f, here, c, slack)
	return gain, ok || b.custom.Score != nil || b.reserved.Colocates(id) ||
		class.Apart && b.mayReduceConflicts(f, here.node)
}

// MayLeave reports whether the copy of c on a node might move.
func (b *passScores) MayLeave(class *scheduler.Class, id placement.NodeID, c *placement.Chain) bool {
	b.refresh()
	v := b.indexOf[id]
	pushed := b.nodes[v].pushed.Held
	if b.pushed.Specific() {
		pushed = b.pushed.For(c).Of(b.nodes[v].Node, true).Score
	}
	f, here := b.filterAt(class, v, pushed)
	if _, ok := b.estimateGain(f, here, c, 1); ok || b.custom.Score != nil {
		return true
	}
	b.setCurrent(c)
	if class.Apart && b.mayReduceConflicts(f, here.node) &&
		slices.ContainsFunc(b.current.apart, func(p scheduler.Peers) bool {
			return p.Crowding(id) >= f.crowdingNeeded(here.node)
		}) {
		return true
	}
	if len(b.current.together) == 0 {
		return false
	}
	s := b.copyOn(v)
	return s.here.ranks[rankColocate] > 0 ||
		len(s.affinities.followers) > 0 && (s.here.ranks[rankApart] > 0 || b.mayMoveForLoad(f, here, &s.demand, 1))
}

// By price alone, the best copy to move is one that halves the difference between two nodes, but then both nodes
// need another move. It takes fewer moves to pick the smallest copy that brings one node close to the mean, so such
// a copy gets a bonus. There is no bonus on a node with few copies, where no other copies could finish the job.
const (
	evennessBonus = 1e4
	fewCopies     = 20
)

// evennessGain returns how much closer to the mean two nodes get if the amounts move between them, as a fraction of
// a node. Progress very near the mean counts only a tenth.
func (l *resourceTable) evennessGain(from, to *node, a amounts) (gain float64) {
	closer := func(r *resource, g *gauge, change int64) float64 {
		away := func(deviation float64) float64 { return max(math.Abs(deviation)-0.35, 0) + math.Abs(deviation)/10 }
		was := r.deviation(g)
		return (away(was) - away(was+float64(change)*g.perUnit*r.scale)) * r.share / (g.perUnit * r.scale)
	}
	for _, k := range l.balanced {
		if from.gauges[k].perUnit > 0 && to.gauges[k].perUnit > 0 {
			gain += closer(&l.resources[k], &from.gauges[k], -a[k]) + closer(&l.resources[k], &to.gauges[k], a[k])
		}
	}
	return math.Round(gain*1e9) / 1e9 // so that it is 0 if both stay on the same side
}

// estimateGain is Gain without colocation and anti-affinity. It covers all copies whose resources differ from the
// chain's by at most the factor slack.
func (b *passScores) estimateGain(f *filter, here target, c *placement.Chain, slack float64) (gain float64, ok bool) {
	a, d := b.amountsOf(b.scratch, c, b.view.WeightOn(c, here.ID), c.StoredBytes()), &b.scratchDemand
	b.scratch = a
	d.set(&b.resourceTable, a, true)
	improves := f.improvedGoal != rankLoad
	for k := range a {
		improves = improves && (float64(a[k])/slack <= float64(f.room[k]) || a[k] == 0)
	}
	if !improves && !b.mayMoveForLoad(f, here, d, slack) {
		return 0, false
	}
	price, to := math.Inf(1), here.node
	for _, t := range f.paretoFrontier(&b.resourceTable) {
		if p := b.price(t.node, d, 1) + t.surcharge; p < price {
			price, to = p, t.node
		}
	}
	gain = (b.price(here.node, d, -1) + here.surcharge - price) * d.size
	if evens := b.evennessGain(here.node, to, a); evens > 0 && here.gauges[resourceCopies].use > fewCopies {
		gain += (evens - d.size/10) * evennessBonus
	}
	if improves && (f.improvedGoal == rankOver || f.improvedGoal == rankRoom) {
		// Prefer copies that keep their spread, and free the most room, so that few moves are needed.
		gain = float64(boolToInt(f.spreads)) * evennessBonus
		for k, g := range here.gauges {
			if g.use > g.limit || k == resourceBytes && g.use > here.fullAt {
				gain += float64(a[k]) / float64(g.use)
			}
		}
	}
	if improves {
		gain += scheduler.Urgent * float64(rankLoad-f.improvedGoal)
	}
	return gain, true
}

// mayMoveForLoad reports whether uneven load might put a copy below the floor. It covers all copies that differ
// from the demand by at most the factor slack.
func (b *passScores) mayMoveForLoad(f *filter, here target, d *demand, slack float64) bool {
	less := slack
	if d.size/slack < b.copySizeMin { // a copy that is larger in one resource is scaled up less
		less *= slack
	}
	return slices.ContainsFunc(f.paretoFrontier(&b.resourceTable), func(t target) bool {
		rest := here.surcharge - t.surcharge - f.trigger
		sum, leads := 0.0, here.unpreferred > t.unpreferred
		for _, x := range d.needs {
			if t.gauges[x.index].perUnit == 0 {
				return false
			}
			amount := x.amount / less
			excess := x.weight * (b.slope(here.node, x.index, -amount) - b.slope(t.node, x.index, amount) + rest)
			sum += max(excess*slack, excess/slack)
			leads = leads || b.lead(here.node, t.node, x.index, amount) > f.trigger
		}
		return leads && (sum > 0 || len(d.needs) == 0 && rest > 0)
	})
}
