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
	view         *placement.View
	reservations *scheduler.Reservations
	telemetry    placement.Facts
	custom       scheduler.Custom
	pushedScores scoring.Pushed

	nodes            []node // by id
	indexOf          map[placement.NodeID]int
	openNodes        []int // indexes of the nodes that may get copies
	maxWeight        placement.Score
	hasAdapters      bool                // some node has an adapter
	overloadSuspects []placement.ChainID // chains that may overload whichever node holds them
	domains
	resourceTable

	reservationsVersion int // the Reservations.Version that the scores reflect
	currentChain        chainContext
	cachedPreferences   map[preferenceKey]*preferences
	rulesByClass        map[scheduler.Class]*classRules // a cache, cleared when the reservations change
	lastRules           *classRules
	budgetSpent         bool            // the budgets allow no more balance moves
	scratchAmounts      resourceAmounts // buffers of the prefilter
	scratchDemand       demand
}

// noIndex is the index that stands for "no node".
const noIndex = -1

// node is what a pass needs to know about a node.
type node struct {
	*placement.Node
	domain
	acceptsCopies   bool            // the node may get copies, room and budgets aside
	moveBudgetSpent bool            // the node's budget allows no more incoming moves
	gauges          []resourceGauge // by resource
	fullAtBytes     int64           // the disk counts as full above this many bytes

	roomBytes, freeBytes int64 // the volume's space from telemetry; 0 if the node declares a capacity

	weight           float64 // node weight, divided by maxWeight
	healthReadings   relief.Readings
	health           float64              // 0..1; 1 if unknown
	slowCondition    *placement.Condition // nil unless the node is slow
	unknownComponent string               // a score component that other nodes report, but not this one

	pushedRange scoring.Range // bounds of the node's pushed scores; exact unless they differ by chain

	overloaded           bool // the node has placement.ConditionOverloaded
	awaitsEvictionEffect bool // the node has given up copies for its health, and waits for the effect
	refillPaused         bool // the node has recently given up copies, so load balancing must not refill it
	copiesSlowly         bool // the node's last large copy was much too slow
}

func newPassScores(view *placement.View, facts placement.Facts, r *scheduler.Reservations) *passScores {
	count, zoned := view.Nodes.Len(), 0
	b := &passScores{
		view: view, reservations: r, telemetry: facts, pushedScores: scoring.PushedIn(view, view.Now),
		nodes: make([]node, 0, count), indexOf: make(map[placement.NodeID]int, count), openNodes: make([]int, 0, count),
	}
	rangeOf := b.pushedScores.Ranges()
	view.Nodes.Ascend("", func(id placement.NodeID, p *placement.Node) bool {
		n := node{
			Node:          p,
			acceptsCopies: p.Open(),
			slowCondition: p.Slowness(),
			domain: b.domainOf(p.Zone,
				p.Rack),
			fullAtBytes: math.MaxInt64,
		}
		n.healthReadings = relief.Sampled(p, facts)
		n.pushedRange = rangeOf(p)
		n.overloaded = p.Condition(placement.ConditionOverloaded) != nil
		n.copiesSlowly = view.Now < p.CrawlsUntil
		n.refillPaused = view.Now < relief.RestsUntil(view, p)
		for _, a := range relief.Staying(view, p) {
			b.overloadSuspects = append(b.overloadSuspects, a.Chain)
		}
		if p.CapacityBytes > 0 {
			n.fullAtBytes = int64(view.Config.FullAt() * float64(p.CapacityBytes))
		} else {
			n.readVolume(facts, view.Config.FullAt())
		}
		if n.acceptsCopies {
			b.openNodes = append(b.openNodes, len(b.nodes))
			b.maxWeight = max(b.maxWeight, p.Weight)
			zoned += min(n.zone, 1)
		}
		b.hasAdapters = b.hasAdapters || p.HasAdapter()
		b.indexOf[id] = len(b.nodes)
		b.nodes = append(b.nodes, n)
		return true
	})
	b.mostHaveZone = 2*zoned > len(b.openNodes)
	b.rateNodes()
	b.findResources()
	b.resetDerived()
	return b
}

// nodeIndex returns the index of a node, or noIndex.
func (b *passScores) nodeIndex(id placement.NodeID) int {
	if i, known := b.indexOf[id]; known {
		return i
	}
	return noIndex
}

// rateNodes computes weights and health relative to those of the other nodes.
func (b *passScores) rateNodes() {
	healthiest := relief.NoReadings()
	for _, i := range b.openNodes {
		healthiest = healthiest.Least(b.nodes[i].healthReadings)
	}
	_, anyHealth := healthiest.Health()
	anySize := slices.ContainsFunc(b.openNodes, func(i int) bool { return b.nodes[i].CapacityBytes > 0 })
	for i := range b.nodes {
		n, known := &b.nodes[i], false
		n.weight = min(float64(n.Weight)/float64(max(b.maxWeight, 1)), 1)
		n.health, known = n.healthReadings.Less(healthiest).Health()
		if anyHealth && !known {
			n.unknownComponent = "health"
		} else if anySize && n.CapacityBytes <= 0 {
			n.unknownComponent = "free"
		}
	}
}

// syncReservations updates the scorer with the reservations made since the last call.
func (b *passScores) syncReservations() {
	if b.reservationsVersion == b.reservations.Version() {
		return
	}
	for _, id := range b.reservations.Touched(b.reservationsVersion) {
		if i, known := b.indexOf[id]; known {
			b.updateNodeUse(&b.nodes[i])
		}
	}
	b.resetDerived()
}

// resetDerived recomputes the cluster's means, and clears the caches that depend on the reservations.
func (b *passScores) resetDerived() {
	b.updateMeans()
	b.reservationsVersion = b.reservations.Version()
	b.currentChain.Chain = nil
	b.rulesByClass = map[scheduler.Class]*classRules{}
	b.lastRules = nil
	b.budgetSpent = !b.view.Budget(placement.CauseBalance, "*", "*").OK() // no node has that id
}
