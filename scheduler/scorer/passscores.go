package scorer

import (
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// passScores implements [scheduler.Scores] for one pass. Each call first catches up with the reservations that the
// pass has made since the previous call.
type passScores struct {
	view      *placement.View
	reserved  *scheduler.Reservations
	telemetry placement.Facts
	custom    scheduler.Custom
	pushed    scoring.Pushed

	nodes       []node // by id
	indexOf     map[placement.NodeID]int
	open        []int // indexes of the nodes that may get copies
	maxWeight   placement.Score
	hasAdapters bool                // some node has an adapter
	suspects    []placement.ChainID // chains that may overload whichever node holds them
	domains
	resourceTable

	version           int // the Reservations.Version that the scores reflect
	current           chainContext
	cachedPreferences map[preferenceKey]*preferences
	rules             map[scheduler.Class]*classRules // a cache, cleared when the reservations change
	lastRules         *classRules
	budgetSpent       bool    // the budgets allow no more balance moves
	scratch           amounts // buffers of the prefilter
	scratchDemand     demand
}

// none is the index that stands for "no node".
const none = -1

// node is what a pass needs to know about a node.
type node struct {
	*placement.Node
	domain
	open   bool    // it may get copies, not considering room and budgets
	busy   bool    // its budget allows no more balance moves in
	gauges []gauge // by resource
	fullAt int64   // bytes beyond which its disk is full

	roomBytes, freeBytes int64 // the volume's space from telemetry; 0 unless it decides fullAt

	weight           float64 // relative to the largest of the open nodes
	readings         relief.Readings
	health           float64              // 0..1; 1 if unknown
	slow             *placement.Condition // nil = it is not slow
	unknownComponent string               // a score component that other nodes report, but not this one

	pushed scoring.Range // bounds of the node's pushed scores; exact unless they differ by chain

	overloaded   bool // the node has placement.ConditionOverloaded
	awaitsRelief bool // it has given up copies for its health, and waits for the effect
	resting      bool // it has recently given up copies, so load balancing must not refill it
	copiesSlowly bool // its last large copy was much too slow
}

func newPassScores(view *placement.View, facts placement.Facts, r *scheduler.Reservations) *passScores {
	count, zoned := view.Nodes.Len(), 0
	b := &passScores{
		view: view, reserved: r, telemetry: facts, pushed: scoring.PushedIn(view, view.Now),
		nodes: make([]node, 0, count), indexOf: make(map[placement.NodeID]int, count), open: make([]int, 0, count),
	}
	rangeOf := b.pushed.Ranges()
	view.Nodes.Ascend("", func(id placement.NodeID, p *placement.Node) bool {
		n := node{Node: p, open: p.Open(), slow: p.Slowness(), domain: b.domainOf(p.Zone, p.Rack), fullAt: math.MaxInt64}
		n.readings = relief.Sampled(p, facts)
		n.pushed = rangeOf(p)
		n.overloaded = p.Condition(placement.ConditionOverloaded) != nil
		n.copiesSlowly = view.Now < p.CrawlsUntil
		n.resting = view.Now < relief.RestsUntil(view, p)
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
		b.hasAdapters = b.hasAdapters || p.HasAdapter()
		b.indexOf[id] = len(b.nodes)
		b.nodes = append(b.nodes, n)
		return true
	})
	b.mostHaveZone = 2*zoned > len(b.open)
	b.rateNodes()
	b.findResources()
	b.resetDerived()
	return b
}

// index returns the index of a node, or none.
func (b *passScores) index(id placement.NodeID) int {
	if i, known := b.indexOf[id]; known {
		return i
	}
	return none
}

// rateNodes computes weights and health relative to those of the other nodes.
func (b *passScores) rateNodes() {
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
			n.unknownComponent = "health"
		} else if anySize && n.CapacityBytes <= 0 {
			n.unknownComponent = "free"
		}
	}
}

// refresh updates the scorer with the reservations made since the last call.
func (b *passScores) refresh() {
	if b.version == b.reserved.Version() {
		return
	}
	for _, id := range b.reserved.Touched(b.version) {
		if i, known := b.indexOf[id]; known {
			b.measure(&b.nodes[i])
		}
	}
	b.resetDerived()
}

// resetDerived recomputes the cluster's means, and clears the caches that depend on the reservations.
func (b *passScores) resetDerived() {
	b.updateMeans()
	b.version, b.current.Chain, b.rules, b.lastRules = b.reserved.Version(), nil, map[scheduler.Class]*classRules{}, nil
	b.budgetSpent = !b.view.Budget(placement.CauseBalance, "*", "*").OK() // no node has that id
}
