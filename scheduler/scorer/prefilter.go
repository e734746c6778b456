package scorer

import (
	"math"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// A copy moves only to a node with budget that has a better rank, or the same rank and a price that
// is lower by enough. The prefilter bounds both without looking at the chain, so it ignores what only
// excludes targets: holders, bans, backoffs and isolation. Of the pushed scores of a node, it takes the
// lowest for the copies that are there, and the highest for those that would come.
//
// A difference of prices is a weighted mean of differences of slopes, and slopes rise with use. So
// it is enough to try the targets that no other one beats in every resource.

// classRules has what a class asks of nodes.
type classRules struct {
	class       scheduler.Class
	preferences *preferences
	spread      spread
	floor, gap  placement.Score
	trigger     float64 // the excess price at which a copy is below the floor
	filters     []*filter
}

// filter has the possible targets for the copies of a class on nodes of one rank.
type filter struct {
	*classRules
	ranks ranks // of the copy's node, without wishes
	bar   bar
	// pushed is at most the pushed score of the copy's node; see [relief.Warm].
	pushed placement.Score

	targets  []target           // nodes with budget, whose rank is at least as good
	zone     int                // that all of them are in, or none
	relief   scheduler.Crowding // the highest of the nodes that are worse than one of them
	ideal    target             // as good as the best of them in every respect
	frontier []target           // those of them that no other one beats in every respect; nil = not found yet

	improves int     // the highest rank that some of them improve, or rankLevel
	spreads  bool    // a copy would share no more zones or racks on one of them
	room     amounts // the most room that any of these has
}

// target is a node, and what it adds to every price.
type target struct {
	*node
	surcharge, unpreferred float64
}

// margin covers the rounding of scores and prices.
const margin = 1e-5

// filterFor returns the filter for the copies of a class on node v, and that node as a target.
func (b *bound) filterFor(class *scheduler.Class, v int) (*filter, target) {
	return b.filterAt(class, v, b.nodes[v].pushed.Held)
}

// filterAt is filterFor for the copies whose pushed score on node v is at least pushed.
func (b *bound) filterAt(class *scheduler.Class, v int, pushed placement.Score) (*filter, target) {
	n := &b.nodes[v]
	c := b.rulesOf(class)
	fitness, missed := b.fitness(c.preferences, v, true, n.atMost(true, pushed, c.floor)), c.preferences.missed(v)
	r, standard := c.spread.on(n), bar{c.floor, c.gap, min(millionths(fitness), c.floor)}
	r[rankOver], r[rankRoom], r[rankFitness] = n.over(nil), n.full(0), standard.rank(fitness)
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

// atMost returns the lower of a pushed score and the health of n, as that counts for a class.
func (n *node) atMost(held bool, pushed, floor placement.Score) float64 {
	return min(n.healthFor(held, false, floor), pushed.Float())
}

// rulesOf returns the rules of a class.
func (b *bound) rulesOf(class *scheduler.Class) *classRules {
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
	c.trigger, c.preferences = excessAt(c.floor.Float())-margin, b.preferencesOf(wanted{class.Require, class.Prefer, class.Near, class.Adapter})
	if c.spread.set(&b.domains, &spec, b.otherDomains(class)); class.Racks == "" {
		c.spread.others = nil // they are not known, but the copy shares none
	}
	b.rules[*class], b.lastRules = c, c
	return c
}

// otherDomains returns where the other copies of a class are.
func (b *bound) otherDomains(class *scheduler.Class) (list []domain) {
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
func (b *bound) newFilter(c *classRules, limit ranks, standard bar, pushed placement.Score) *filter {
	f := &filter{classRules: c, ranks: limit, bar: standard, zone: none, improves: rankLevel, targets: make([]target, 0, len(b.open)/max(b.zones, 1))}
	f.pushed = pushed
	f.ideal = target{&node{gauges: slices.Repeat([]gauge{{per: math.Inf(1), use: 1}}, len(b.resources))}, math.Inf(1), 1}
	f.room = slices.Repeat(amounts{-1}, len(b.resources))
	for _, i := range b.open {
		n := &b.nodes[i]
		if limit[rankOver] == 0 && f.spread.inZone[n.zone] > limit[rankZone] || n.busy || c.floor == 0 || !f.preferences.suits(i) {
			continue
		}
		r, fitness := f.spread.on(n), b.fitness(f.preferences, i, false, n.atMost(false, n.pushed.New, c.floor))
		if r[rankRoom], r[rankFitness] = n.full(0), f.bar.rank(fitness); r.compare(&limit) > 0 {
			continue
		}
		warm := !c.class.Colocate && !c.class.Apart && !n.pushed.Omitted &&
			relief.Warm(b.view, n.pushed.New, pushed, c.floor, c.gap)
		if (n.rests || warm) && r == limit {
			continue
		}
		t := target{n, surcharge(fitness, f.preferences.missed(i)), f.preferences.missed(i)}
		if f.targets = append(f.targets, t); len(f.targets) == 1 {
			f.zone = n.zone
		} else if f.zone != n.zone {
			f.zone = none
		}
		f.ideal.surcharge, f.ideal.unpreferred = min(f.ideal.surcharge, t.surcharge), min(f.ideal.unpreferred, t.unpreferred)
		_, worse := b.r.Crowding(n.ID)
		f.relief = max(f.relief, worse)
		k := r.differs(&limit)
		f.improves, f.spreads = min(f.improves, k), f.spreads || slices.Compare(r[rankZone:rankRoom], limit[rankZone:rankRoom]) <= 0
		for x, g := range n.gauges {
			if best := &f.ideal.gauges[x]; g.per > 0 && g.fill() < best.fill() {
				*best = g
			}
			if x == resourceBytes && k == rankRoom && limit[rankFitness] == 0 {
				g.limit = n.fullAt
			}
			if k != rankLevel {
				f.room[x] = max(f.room[x], g.limit-g.use)
			}
		}
	}
	return f
}

// unbeaten returns the frontier.
func (f *filter) unbeaten(l *levels) []target {
	beats := func(x, y *target) bool {
		return x.surcharge <= y.surcharge && x.unpreferred <= y.unpreferred && !slices.ContainsFunc(l.balanced, func(k int) bool {
			g, h := &x.gauges[k], &y.gauges[k]
			return h.per > 0 && (g.per == 0 || g.per > h.per || g.fill() > h.fill())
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
func (b *bound) Movable(class *scheduler.Class, id placement.NodeID) bool {
	b.refresh()
	v := b.index(id)
	if v == none || b.nodes[v].Draining() || b.nodes[v].State != placement.NodeAlive || b.spent {
		return false
	}
	if b.custom.Score != nil {
		return true
	}
	f, here := b.filterFor(class, v)
	if len(f.targets) == 0 {
		return false
	}
	if f.improves != rankLevel || class.Colocate || class.Apart && b.crowded(f, here.node) {
		return true
	}
	excess, lead := 0.0, 0.0 // a copy may take nothing that is levelled
	for _, k := range b.balanced {
		if f.ideal.gauges[k].per < math.Inf(1) {
			excess = max(excess, b.slope(here.node, k, 0)-b.slope(f.ideal.node, k, 0))
			lead = max(lead, b.lead(here.node, f.ideal.node, k, 0))
		}
	}
	return excess+here.surcharge-f.ideal.surcharge > f.trigger && (lead > f.trigger || here.unpreferred > f.ideal.unpreferred)
}

// crowded reports whether a target may have fewer copies to keep away from than n.
func (b *bound) crowded(f *filter, n *node) bool {
	better, _ := b.r.Crowding(n.ID)
	return min(better, f.relief) >= f.crowding(n)
}

// crowding returns the crowding from which on a copy on n might find a better node.
func (f *filter) crowding(n *node) scheduler.Crowding {
	if f.zone == n.zone {
		return scheduler.CrowdedInZone
	}
	return scheduler.CrowdedAcrossZones
}

// Urgency returns the highest use of a resource on the node, and more if a higher goal may improve.
func (b *bound) Urgency(class *scheduler.Class, id placement.NodeID) float64 {
	b.refresh()
	f, here := b.filterFor(class, b.at[id])
	heat, _ := b.heat(here.node)
	return max(heat, 0) + scheduler.Urgent*float64(rankLevel-f.improves)
}

// Gain returns by how much the potential falls if a copy like that of c takes the best target, and
// more if a higher goal may improve. ok is false if no such copy can move.
func (b *bound) Gain(class *scheduler.Class, id placement.NodeID, c *placement.Chain, equal bool) (gain float64, ok bool) {
	b.refresh()
	f, here := b.filterFor(class, b.at[id])
	slack := scheduler.Similarity
	if equal {
		slack = 1
	}
	gain, ok = b.prospect(f, here, c, slack)
	return gain, ok || b.custom.Score != nil || b.r.Colocates(id) || class.Apart && b.crowded(f, here.node)
}

// MayLeave reports whether the copy of c on a node might move.
func (b *bound) MayLeave(class *scheduler.Class, id placement.NodeID, c *placement.Chain) bool {
	b.refresh()
	v := b.at[id]
	pushed := b.nodes[v].pushed.Held
	if b.pushed.Specific() {
		pushed = b.pushed.For(c).Of(b.nodes[v].Node, true).Score
	}
	f, here := b.filterAt(class, v, pushed)
	if _, ok := b.prospect(f, here, c, 1); ok || b.custom.Score != nil {
		return true
	}
	b.choose(c)
	if class.Apart && b.crowded(f, here.node) && slices.ContainsFunc(b.current.apart, func(p scheduler.Peers) bool { return p.Crowding(id) >= f.crowding(here.node) }) {
		return true
	}
	if len(b.current.together) == 0 {
		return false
	}
	s := b.copyOn(v)
	return s.here.ranks[rankColocate] > 0 || len(s.wishes.followers) > 0 && (s.here.ranks[rankApart] > 0 || b.mayLevel(f, here, &s.demand, 1))
}

// The copy that lowers the potential most halves the difference between two nodes, and then both need
// another move. Fewer moves are needed if it is the smallest that brings one of them close to the mean.
// But on a node with few copies, no others could do the rest.
const (
	evensFirst = 1e4
	fewCopies  = 20
)

// evens returns how much closer to the mean a move of a brings two nodes, in shares of a node. The
// last bit of the way counts a tenth.
func (l *levels) evens(from, to *node, a amounts) (gain float64) {
	closer := func(r *resource, g *gauge, change int64) float64 {
		away := func(level float64) float64 { return max(math.Abs(level)-0.35, 0) + math.Abs(level)/10 }
		was := r.level(g)
		return (away(was) - away(was+float64(change)*g.per*r.scale)) * r.share / (g.per * r.scale)
	}
	for _, k := range l.balanced {
		if from.gauges[k].per > 0 && to.gauges[k].per > 0 {
			gain += closer(&l.resources[k], &from.gauges[k], -a[k]) + closer(&l.resources[k], &to.gauges[k], a[k])
		}
	}
	return math.Round(gain*1e9) / 1e9 // so that it is 0 if both stay on the same side
}

// prospect is Gain without wishes, for copies that take up to slack times more or less than that of c.
func (b *bound) prospect(f *filter, here target, c *placement.Chain, slack float64) (gain float64, ok bool) {
	a, d := b.amountsOf(b.scratch, c, b.view.WeightOn(c, here.ID), c.StoredBytes()), &b.scratchDemand
	b.scratch = a
	d.set(&b.levels, a, true)
	improves := f.improves != rankLevel
	for k := range a {
		improves = improves && (float64(a[k])/slack <= float64(f.room[k]) || a[k] == 0)
	}
	if !improves && !b.mayLevel(f, here, d, slack) {
		return 0, false
	}
	price, to := math.Inf(1), here.node
	for _, t := range f.unbeaten(&b.levels) {
		if p := b.price(t.node, d, 1) + t.surcharge; p < price {
			price, to = p, t.node
		}
	}
	gain = (b.price(here.node, d, -1) + here.surcharge - price) * d.size
	if evens := b.evens(here.node, to, a); evens > 0 && here.gauges[resourceCopies].use > fewCopies {
		gain += (evens - d.size/10) * evensFirst
	}
	if improves && (f.improves == rankOver || f.improves == rankRoom) { // the fewest moves that make room, and keep the zones
		gain = float64(number(f.spreads)) * evensFirst
		for k, g := range here.gauges {
			if g.use > g.limit || k == resourceBytes && g.use > here.fullAt {
				gain += float64(a[k]) / float64(g.use)
			}
		}
	}
	if improves {
		gain += scheduler.Urgent * float64(rankLevel-f.improves)
	}
	return gain, true
}

// mayLevel reports whether a copy that takes up to slack times more or less than d might be below
// the floor because of the price.
func (b *bound) mayLevel(f *filter, here target, d *demand, slack float64) bool {
	less := slack
	if d.size/slack < b.light { // a copy that is larger in one resource is scaled up less
		less *= slack
	}
	return slices.ContainsFunc(f.unbeaten(&b.levels), func(t target) bool {
		rest := here.surcharge - t.surcharge - f.trigger
		sum, leads := 0.0, here.unpreferred > t.unpreferred
		for _, x := range d.needs {
			if t.gauges[x.k].per == 0 {
				return false
			}
			amount := x.amount / less
			excess := x.weight * (b.slope(here.node, x.k, -amount) - b.slope(t.node, x.k, amount) + rest)
			sum += max(excess*slack, excess/slack)
			leads = leads || b.lead(here.node, t.node, x.k, amount) > f.trigger
		}
		return leads && (sum > 0 || len(d.needs) == 0 && rest > 0)
	})
}
