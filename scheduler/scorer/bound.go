package scorer

import (
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// bound is the scorer for one pass. Each call first updates it with the reservations made
// since the last one.
type bound struct {
	view   *placement.View
	r      *scheduler.Reservations
	facts  placement.Facts
	custom scheduler.Custom
	pushed scoring.Pushed

	nodes     []node // by id
	at        map[placement.NodeID]int
	open      []int // indexes of the nodes that may get copies
	maxWeight placement.Score
	adapters  bool                // some node has an adapter
	suspects  []placement.ChainID // that may take an overload with them
	domains
	levels

	version           int // of the reservations
	current           chainContext
	cachedPreferences map[wanted]*preferences
	rules             map[scheduler.Class]*classRules // for this version
	lastRules         *classRules
	spent             bool    // the budgets allow no more balance moves
	scratch           amounts // buffers of the prefilter
	scratchDemand     demand
}

// none is the index of no node.
const none = -1

// node is what a pass needs to know about a node.
type node struct {
	*placement.Node
	domain
	open   bool    // it may get copies, not considering room and budgets
	busy   bool    // its budget allows no more balance moves in
	gauges []gauge // by resource
	fullAt int64   // bytes beyond which its disk is full

	roomBytes, freeBytes int64 // of its sample, if that decides fullAt; else 0

	weight   float64 // relative to the largest of the open nodes
	readings relief.Readings
	health   float64              // 0..1; 1 if unknown
	slow     *placement.Condition // nil = it is not slow
	doubt    string               // the axis that is unknown for it, unlike for others; "" = none

	pushed scoring.Range // exact, unless rows name chains

	overloaded bool // it has that condition
	waits      bool // for the effect of a relief
	rests      bool // after a relief, so level does not refill it
	crawls     bool // its last large copy was much too slow
}

func newBound(view *placement.View, facts placement.Facts, r *scheduler.Reservations) *bound {
	count, zoned := view.Nodes.Len(), 0
	b := &bound{
		view: view, r: r, facts: facts, pushed: scoring.PushedIn(view, view.Now),
		nodes: make([]node, 0, count), at: make(map[placement.NodeID]int, count), open: make([]int, 0, count),
	}
	rangeOf := b.pushed.Ranges()
	view.Nodes.Ascend("", func(id placement.NodeID, p *placement.Node) bool {
		n := node{Node: p, open: p.Open(), slow: p.Slowness(), domain: b.domainOf(p.Zone, p.Rack), fullAt: math.MaxInt64}
		n.readings = relief.Sampled(p, facts)
		n.pushed = rangeOf(p)
		n.overloaded = p.Condition(placement.ConditionOverloaded) != nil
		n.crawls = view.Now < p.CrawlsUntil
		n.rests = view.Now < relief.RestsUntil(view, p)
		for _, a := range relief.Staying(view, p) {
			b.suspects = append(b.suspects, a.Chain)
		}
		if p.CapacityBytes > 0 {
			n.fullAt = int64(view.Config.FullAt() * float64(p.CapacityBytes))
		} else {
			n.readVolume(facts, view.Config.FullAt())
		}
		if n.open {
			b.open = append(b.open, len(b.nodes))
			b.maxWeight = max(b.maxWeight, p.Weight)
			zoned += min(n.zone, 1)
		}
		b.adapters = b.adapters || p.HasAdapter()
		b.at[id] = len(b.nodes)
		b.nodes = append(b.nodes, n)
		return true
	})
	b.zonedMost = 2*zoned > len(b.open)
	b.rateNodes()
	b.findResources()
	b.begin()
	return b
}

// index returns the index of a node, or none.
func (b *bound) index(id placement.NodeID) int {
	if i, known := b.at[id]; known {
		return i
	}
	return none
}

// rateNodes computes weights and health relative to those of the other nodes.
func (b *bound) rateNodes() {
	healthiest := relief.NoReadings()
	for _, i := range b.open {
		healthiest = healthiest.Least(b.nodes[i].readings)
	}
	_, anyHealth := healthiest.Health()
	anySize := slices.ContainsFunc(b.open, func(i int) bool { return b.nodes[i].CapacityBytes > 0 })
	for i := range b.nodes {
		n, known := &b.nodes[i], false
		n.weight = min(float64(n.Weight)/float64(max(b.maxWeight, 1)), 1)
		n.health, known = n.readings.Less(healthiest).Health()
		if anyHealth && !known {
			n.doubt = "health"
		} else if anySize && n.CapacityBytes <= 0 {
			n.doubt = "free"
		}
	}
}

// refresh updates the scorer with the reservations made since the last call.
func (b *bound) refresh() {
	if b.version == b.r.Version() {
		return
	}
	for _, id := range b.r.Touched(b.version) {
		if i, known := b.at[id]; known {
			b.measure(&b.nodes[i])
		}
	}
	b.begin()
}

// begin computes or forgets what depends on all reservations.
func (b *bound) begin() {
	b.average()
	b.version, b.current.Chain, b.rules, b.lastRules = b.r.Version(), nil, map[scheduler.Class]*classRules{}, nil
	b.spent = !b.view.Budget(placement.CauseBalance, "*", "*").OK() // no node has that id
}
