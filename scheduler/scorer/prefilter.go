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
// A copy's price on a node rises with the node's use of each resource (see price.go). So the prefilter can skip any
// target that another target beats in every resource.

// classRules holds what the copies of one [scheduler.Class] require of their nodes.
type classRules struct {
	class         scheduler.Class
	preferences   *preferences
	spread        spread
	floor, gap    placement.Score
	excessAtFloor float64 // a copy is below the floor if its price exceeds the best by more than this
	filters       []*targetFilter
}

// targetFilter holds the possible targets for the copies of a class. Source nodes with the same ranks share a filter.
type targetFilter struct {
	*classRules
	sourceRanks       ranks // the source node's ranks, without colocation and anti-affinity
	fitnessThresholds fitnessThresholds
	// sourcePushedMin is a lower bound of the source node's pushed score; see [relief.Warm].
	sourcePushedMin placement.Score

	targets       []target           // nodes with budget that rank no worse than the source
	targetZone    int                // the zone of all targets, or noIndex if they differ
	worseCrowding scheduler.Crowding // where nodes may have more conflicts than a target
	idealTarget   target             // an imaginary node with the best values of all targets
	frontierCache []target           // caches the result of paretoFrontier; nil = not computed

	improvedGoal int             // the highest-priority goal on which a target is better, or rankLoad
	keepsSpread  bool            // some target spreads the chain over zones and racks at least as well
	largestRoom  resourceAmounts // the most room on any target that improves a higher-priority goal
}

// target is a possible target node, with its price surcharge for low fitness and missed preferences.
type target struct {
	*node
	surcharge, missedPreferences float64
}

// roundingMargin covers the rounding of scores and prices.
const roundingMargin = 1e-5

// filterFor returns the filter for the copies of a class on node v. It also returns node v in the form of a target,
// for comparing prices.
func (b *passScores) filterFor(class *scheduler.Class, v int) (*targetFilter, target) {
	return b.filterForScore(class, v, b.nodes[v].pushedRange.Held)
}

// filterForScore is like filterFor, but takes the lower bound of the copies' pushed scores as an argument.
func (b *passScores) filterForScore(class *scheduler.Class, v int, pushed placement.Score) (*targetFilter, target) {
	n := &b.nodes[v]
	c := b.rulesOf(class)
	fitness := b.fitness(c.preferences, v, true, n.fitnessCap(true, pushed, c.floor))
	missed := c.preferences.missedShare(v)
	r := c.spread.ranksOn(n)
	standard := fitnessThresholds{c.floor, c.gap, min(toScore(fitness), c.floor)}
	r[rankOverCapacity] = n.overCapacityRank(nil)
	r[rankFullDisk] = n.fullDiskRank(0)
	r[rankFitness] = standard.rank(fitness)
	good := placement.Score(0) // round down to one of two values, so that more nodes share a filter
	if relief.Paced(b.view) && pushed >= c.floor+c.gap {
		good = c.floor + c.gap
	}
	k := slices.IndexFunc(c.filters, func(f *targetFilter) bool {
		return f.sourceRanks == r && f.fitnessThresholds == standard && f.sourcePushedMin == good
	})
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

// rulesOf returns what the copies of a class require of their nodes, and caches the result.
func (b *passScores) rulesOf(class *scheduler.Class) *classRules {
	if c := b.lastRules; c != nil && c.class == *class {
		return c
	}
	b.lastRules = b.rulesByClass[*class]
	if b.lastRules != nil {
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
	c.excessAtFloor = priceExcessAt(c.floor.Float()) - roundingMargin
	c.preferences = b.preferencesOf(preferenceKey{class.Require, class.Prefer, class.Near, class.Adapter})
	c.spread.compute(&b.domains, &spec, b.otherDomains(class))
	if class.Racks == "" {
		c.spread.otherDomains = nil // the other copies' racks are unknown, but this copy shares none of them
	}
	b.rulesByClass[*class] = c
	b.lastRules = c
	return c
}

// otherDomains returns the zones and racks of the chain's other copies, as recorded in the class.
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
func (b *passScores) newFilter(
	c *classRules, limit ranks, standard fitnessThresholds, pushed placement.Score,
) *targetFilter {
	f := &targetFilter{
		classRules: c, sourceRanks: limit, fitnessThresholds: standard, targetZone: noIndex, improvedGoal: rankLoad,
		targets: make([]target, 0, len(b.openNodes)/max(b.zoneCount, 1)),
	}
	f.sourcePushedMin = pushed
	f.idealTarget = target{
		&node{gauges: slices.Repeat([]resourceGauge{{invCapacity: math.Inf(1), use: 1}}, len(b.resources))}, math.Inf(1), 1,
	}
	f.largestRoom = slices.Repeat(resourceAmounts{-1}, len(b.resources))
	for _, i := range b.openNodes {
		n := &b.nodes[i]
		if limit[rankOverCapacity] == 0 && f.spread.excessInZone[n.zone] > limit[rankZone] || n.moveBudgetSpent ||
			c.floor == 0 || !f.preferences.suits(i) {
			continue
		}
		r := f.spread.ranksOn(n)
		fitness := b.fitness(f.preferences, i, false, n.fitnessCap(false, n.pushedRange.New, c.floor))
		r[rankFullDisk] = n.fullDiskRank(0)
		r[rankFitness] = f.fitnessThresholds.rank(fitness)
		if r.compare(&limit) > 0 {
			continue
		}
		warm := !c.class.Colocate && !c.class.Apart && !n.pushedRange.Omitted &&
			relief.Warm(b.view, n.pushedRange.New, pushed, c.floor, c.gap)
		if (n.refillPaused || warm) && r == limit {
			continue
		}
		t := target{n, surcharge(fitness, f.preferences.missedShare(i)), f.preferences.missedShare(i)}
		if f.targets = append(f.targets, t); len(f.targets) == 1 {
			f.targetZone = n.zone
		} else if f.targetZone != n.zone {
			f.targetZone = noIndex
		}
		f.idealTarget.surcharge = min(f.idealTarget.surcharge, t.surcharge)
		f.idealTarget.missedPreferences = min(f.idealTarget.missedPreferences, t.missedPreferences)
		_, worse := b.reservations.Crowding(n.ID)
		f.worseCrowding = max(f.worseCrowding, worse)
		k := r.firstDifference(&limit)
		f.improvedGoal = min(f.improvedGoal, k)
		f.keepsSpread = f.keepsSpread || slices.Compare(r[rankZone:rankFullDisk], limit[rankZone:rankFullDisk]) <= 0
		for x, g := range n.gauges {
			if best := &f.idealTarget.gauges[x]; g.invCapacity > 0 && g.utilization() < best.utilization() {
				*best = g
			}
			if x == resourceBytes && k == rankFullDisk && limit[rankFitness] == 0 {
				g.limit = n.fullAtBytes
			}
			if k != rankLoad {
				f.largestRoom[x] = max(f.largestRoom[x], g.limit-g.use)
			}
		}
	}
	return f
}

// paretoFrontier returns the targets that no other target beats in every respect.
func (f *targetFilter) paretoFrontier(l *resourceTable) []target {
	beats := func(x, y *target) bool {
		return x.surcharge <= y.surcharge && x.missedPreferences <= y.missedPreferences &&
			!slices.ContainsFunc(l.balancedIndexes, func(k int) bool {
				g, h := &x.gauges[k], &y.gauges[k]
				return h.invCapacity > 0 && (g.invCapacity == 0 || g.invCapacity > h.invCapacity ||
					g.utilization() > h.utilization())
			})
	}
	if f.frontierCache == nil {
		for _, t := range f.targets {
			if !slices.ContainsFunc(f.frontierCache, func(o target) bool { return beats(&o, &t) }) {
				f.frontierCache = append(slices.DeleteFunc(f.frontierCache, func(o target) bool { return beats(&t, &o) }), t)
			}
		}
	}
	return f.frontierCache
}

// Movable implements [scheduler.Scores] by means of a prefilter.
func (b *passScores) Movable(class *scheduler.Class, id placement.NodeID) bool {
	b.syncReservations()
	v := b.nodeIndex(id)
	if v == noIndex || b.nodes[v].Draining() || b.nodes[v].State != placement.NodeAlive || b.budgetSpent {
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
	excess, lead := 0.0, 0.0 // start at 0, because a copy may use none of the balanced resources
	for _, k := range b.balancedIndexes {
		if f.idealTarget.gauges[k].invCapacity < math.Inf(1) {
			excess = max(excess, b.penaltySlope(here.node, k, 0)-b.penaltySlope(f.idealTarget.node, k, 0))
			lead = max(lead, b.useMargin(here.node, f.idealTarget.node, k, 0))
		}
	}
	return excess+here.surcharge-f.idealTarget.surcharge > f.excessAtFloor &&
		(lead > f.excessAtFloor || here.missedPreferences > f.idealTarget.missedPreferences)
}

// mayReduceConflicts reports whether a target may have fewer anti-affinity conflicts than the given node.
func (b *passScores) mayReduceConflicts(f *targetFilter, n *node) bool {
	better, _ := b.reservations.Crowding(n.ID)
	return min(better, f.worseCrowding) >= f.crowdingNeeded(n)
}

// crowdingNeeded returns the lowest [scheduler.Crowding] at which one of the filter's targets might be better than
// the given node.
func (f *targetFilter) crowdingNeeded(n *node) scheduler.Crowding {
	if f.targetZone == n.zone {
		return scheduler.CrowdedInZone
	}
	return scheduler.CrowdedAcrossZones
}

// Urgency returns the node's highest use of any resource. It adds a multiple of [scheduler.Urgent] if a move may
// improve a higher-priority goal than even load.
func (b *passScores) Urgency(class *scheduler.Class, id placement.NodeID) float64 {
	b.syncReservations()
	f, here := b.filterFor(class, b.indexOf[id])
	peak, _ := b.peakUse(here.node)
	return max(peak, 0) + scheduler.Urgent*float64(rankLoad-f.improvedGoal)
}

// Gain estimates how much more even the cluster gets if a copy like the chain's moves to the best target. It adds a
// multiple of [scheduler.Urgent] if a higher-priority goal may improve. ok is false if no such copy can move.
func (b *passScores) Gain(
	class *scheduler.Class, id placement.NodeID, c *placement.Chain, equal bool,
) (gain float64, ok bool) {
	b.syncReservations()
	f, here := b.filterFor(class, b.indexOf[id])
	slack := scheduler.Similarity
	if equal {
		slack = 1
	}
	gain, ok = b.estimateGain(f, here, c, slack)
	return gain, ok || b.custom.Score != nil || b.reservations.Colocates(id) ||
		class.Apart && b.mayReduceConflicts(f, here.node)
}

// MayLeave reports whether the copy of c on a node might move.
func (b *passScores) MayLeave(class *scheduler.Class, id placement.NodeID, c *placement.Chain) bool {
	b.syncReservations()
	v := b.indexOf[id]
	pushed := b.nodes[v].pushedRange.Held
	if b.pushedScores.Specific() {
		pushed = b.pushedScores.For(c).Of(b.nodes[v].Node, true).Score
	}
	f, here := b.filterForScore(class, v, pushed)
	if _, ok := b.estimateGain(f, here, c, 1); ok || b.custom.Score != nil {
		return true
	}
	b.setCurrentChain(c)
	if class.Apart && b.mayReduceConflicts(f, here.node) &&
		slices.ContainsFunc(b.currentChain.antiAffinities, func(p scheduler.Peers) bool {
			return p.Crowding(id) >= f.crowdingNeeded(here.node)
		}) {
		return true
	}
	if len(b.currentChain.colocations) == 0 {
		return false
	}
	s := b.copyOn(v)
	return s.ownRating.ranks[rankColocate] > 0 ||
		len(s.affinities.followers) > 0 &&
			(s.ownRating.ranks[rankAntiAffinity] > 0 || b.mayMoveForLoad(f, here, &s.demand, 1))
}

// By price alone, the best copy to move is one that halves the difference between two nodes, but then both nodes
// need another move. It takes fewer moves to pick the smallest copy that brings one node close to the mean, so such
// a copy gets a bonus. There is no bonus on a node with few copies, where no other copies could finish the job.
const (
	evennessBonus        = 1e4
	bonusCopiesThreshold = 20
)

// evennessGain returns how much closer to the mean two nodes get if the amounts move between them, as a fraction of
// a node. Progress very near the mean counts only a tenth.
func (l *resourceTable) evennessGain(from, to *node, a resourceAmounts) (gain float64) {
	closer := func(r *resource, g *resourceGauge, change int64) float64 {
		away := func(deviation float64) float64 { return max(math.Abs(deviation)-0.35, 0) + math.Abs(deviation)/10 }
		was := r.deviation(g)
		return (away(was) - away(was+float64(change)*g.invCapacity*r.toBands)) * r.toNodeShare / (g.invCapacity * r.toBands)
	}
	for _, k := range l.balancedIndexes {
		if from.gauges[k].invCapacity > 0 && to.gauges[k].invCapacity > 0 {
			gain += closer(&l.resources[k], &from.gauges[k], -a[k]) + closer(&l.resources[k], &to.gauges[k], a[k])
		}
	}
	return math.Round(gain*1e9) / 1e9 // remove rounding errors, so that changes that cancel out give exactly 0
}

// estimateGain is Gain without colocation and anti-affinity. It covers all copies whose resources differ from the
// chain's by at most the factor slack.
func (b *passScores) estimateGain(
	f *targetFilter, here target, c *placement.Chain, slack float64,
) (gain float64, ok bool) {
	a := b.amountsOf(b.scratchAmounts, c, b.view.WeightOn(c, here.ID), c.StoredBytes())
	d := &b.scratchDemand
	b.scratchAmounts = a
	d.compute(&b.resourceTable, a, true)
	improves := f.improvedGoal != rankLoad
	for k := range a {
		improves = improves && (float64(a[k])/slack <= float64(f.largestRoom[k]) || a[k] == 0)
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
	if evens := b.evennessGain(here.node, to, a); evens > 0 && here.gauges[resourceCopies].use > bonusCopiesThreshold {
		gain += (evens - d.size/10) * evennessBonus
	}
	if improves && (f.improvedGoal == rankOverCapacity || f.improvedGoal == rankFullDisk) {
		// Prefer copies that keep their spread, and free the most room, so that few moves are needed.
		gain = float64(boolToInt(f.keepsSpread)) * evennessBonus
		for k, g := range here.gauges {
			if g.use > g.limit || k == resourceBytes && g.use > here.fullAtBytes {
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
func (b *passScores) mayMoveForLoad(f *targetFilter, here target, d *demand, slack float64) bool {
	less := slack
	if d.size/slack < b.copySizeMin { // small copies are scaled up to copySizeMin, which adds uncertainty
		less *= slack
	}
	return slices.ContainsFunc(f.paretoFrontier(&b.resourceTable), func(t target) bool {
		rest := here.surcharge - t.surcharge - f.excessAtFloor
		sum := 0.0
		leads := here.missedPreferences > t.missedPreferences
		for _, x := range d.byResource {
			if t.gauges[x.resourceIndex].invCapacity == 0 {
				return false
			}
			amount := x.amount / less
			excess := x.priceShare * (b.penaltySlope(here.node, x.resourceIndex, -amount) -
				b.penaltySlope(t.node, x.resourceIndex, amount) + rest)
			sum += max(excess*slack, excess/slack)
			leads = leads || b.useMargin(here.node, t.node, x.resourceIndex, amount) > f.excessAtFloor
		}
		return leads && (sum > 0 || len(d.byResource) == 0 && rest > 0)
	})
}
