package scheduler

import (
	"cmp"
	"iter"
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// sourceNodes holds the nodes from which the rebalancer might move copies, the most urgent first.
type sourceNodes struct {
	p     *pass
	order evictionOrder
	nodes []sourceNode

	lastExamined  nodeCopy // the copy that the stage examined last
	examinedCount int

	sizes *copySizes // nil until it is needed
}

// sourceNode is a node with its urgency when the stage began.
type sourceNode struct {
	id      placement.NodeID
	urgency float64
}

// nodeCopy is a copy on a node.
type nodeCopy struct {
	node  placement.NodeID
	chain placement.ChainID
}

// copySeq iterates over the copies on one node, and yields the chain and the class of each.
type copySeq = iter.Seq2[placement.ChainID, *Class]

func newSourceNodes(p *pass) *sourceNodes {
	sources := &sourceNodes{p: p, lastExamined: nodeCopy{p.Cursor.BalanceNode, p.Cursor.Balance}}
	if p.goals != nil {
		sources.order = p.goals.evictionOrder
	} else {
		sources.order = newWeightOrder(p)
	}
	for _, id := range p.index.nodes.ids {
		if urgency, ok := sources.urgency(id); ok {
			sources.nodes = append(sources.nodes, sourceNode{id, urgency})
		}
	}
	slices.SortStableFunc(sources.nodes, func(a, b sourceNode) int { return cmp.Compare(b.urgency, a.urgency) })
	return sources
}

// movableClasses returns the classes on node that have copies that might move.
func (sources *sourceNodes) movableClasses(node placement.NodeID) iter.Seq[*classCopies] {
	return func(yield func(*classCopies) bool) {
		if s := sources.p.index.copiesOn[node]; s != nil {
			for _, c := range s.classes {
				if sources.p.scores.Movable(&c.class, node) && !yield(c) {
					return
				}
			}
		}
	}
}

// urgency returns the highest urgency of the movable classes on node, if there are any.
func (sources *sourceNodes) urgency(node placement.NodeID) (most float64, ok bool) {
	most = math.Inf(-1)
	for c := range sources.movableClasses(node) {
		most, ok = max(most, sources.order.Urgency(&c.class, node)), true
	}
	return most, ok
}

// resumeAfter yields the nodes with their movable copies. It starts after the given copy, and wraps around. A node
// that has given up a copy is queued again, ahead of all less urgent nodes. Otherwise the less urgent nodes could
// fill the room that the urgent node's heavy copies need.
func (sources *sourceNodes) resumeAfter(
	node placement.NodeID, chain placement.ChainID,
) iter.Seq2[placement.NodeID, copySeq] {
	at := slices.IndexFunc(sources.nodes, func(n sourceNode) bool { return n.id == node })
	if at < 0 {
		at, chain = 0, ""
	}
	return func(yield func(placement.NodeID, copySeq) bool) {
		queue, after := slices.Concat(sources.nodes[at:], sources.nodes[:at]), chain
		for len(queue) > 0 {
			id, before := queue[0].id, len(sources.p.decidedChains)
			if !yield(id, copiesAfter(sources.movableCopies(id), after)) {
				return
			}
			if queue, after = queue[1:], ""; len(sources.p.decidedChains) == before {
				continue
			}
			if now, ok := sources.urgency(id); ok {
				i := slices.IndexFunc(append(queue, sourceNode{urgency: math.Inf(-1)}), func(n sourceNode) bool {
					return n.urgency < now
				})
				queue = slices.Insert(queue, i, sourceNode{id, now})
			}
		}
		if chain != "" {
			yield(node, copiesUpTo(sources.movableCopies(node), chain))
		}
	}
}

// copiesAfter skips the copies up to and including that of the given chain. With "", it skips none.
func copiesAfter(copies copySeq, chain placement.ChainID) copySeq {
	return func(yield func(placement.ChainID, *Class) bool) {
		found := chain == ""
		for id, class := range copies {
			if found && !yield(id, class) {
				return
			}
			found = found || id == chain
		}
	}
}

// copiesUpTo ends the sequence after the copy of the given chain.
func copiesUpTo(copies copySeq, chain placement.ChainID) copySeq {
	return func(yield func(placement.ChainID, *Class) bool) {
		for id, class := range copies {
			if !yield(id, class) || id == chain {
				return
			}
		}
	}
}

// hasUrgentMove reports whether node may have a copy to move for a higher-priority goal than even load.
func (sources *sourceNodes) hasUrgentMove(node placement.NodeID) bool {
	urgency, _ := sources.urgency(node)
	return sources.p.goals != nil && urgency >= Urgent &&
		slices.ContainsFunc(sources.movableGroups(node), func(x movableGroup) bool { return x.gain >= Urgent/2 })
}

// blockedGroups returns the groups of copies on a node that could meet a higher-priority goal than even load
// elsewhere, if the better nodes had room.
func (sources *sourceNodes) blockedGroups(node placement.NodeID) []*similarCopies {
	var list []*similarCopies
	for c := range sources.movableClasses(node) {
		if sources.order.Urgency(&c.class, node) < Urgent {
			continue
		}
		for _, s := range c.groups {
			first, equal := s.sample(sources.p.view, node)
			if gain, _ := sources.order.Gain(&c.class, node, first, equal); gain < Urgent/2 {
				list = append(list, s)
			}
		}
	}
	slices.SortFunc(list, func(a, b *similarCopies) int { return cmp.Compare(a.firstChain.ID, b.firstChain.ID) })
	return list
}

// movableGroup is a group of similar copies that might move.
type movableGroup struct {
	*similarCopies
	class *Class
	gain  float64
}

// movableGroups returns the groups of copies on node that might move.
func (sources *sourceNodes) movableGroups(node placement.NodeID) []movableGroup {
	var list []movableGroup
	for c := range sources.movableClasses(node) {
		for _, s := range c.groups {
			first, equal := s.sample(sources.p.view, node)
			if gain, ok := sources.order.Gain(&c.class, node, first, equal); ok {
				list = append(list, movableGroup{s, &c.class, gain})
			}
		}
	}
	return list
}

// scatterGroupSizeMin is the size at which a group of unequal copies is tried in scattered order, to avoid a bias
// by chain id. Smaller groups are tried in id order, because the gain was estimated for their first copy.
const scatterGroupSizeMin = 8

// movableCopies returns the chains with a movable copy on node, those that gain most first.
func (sources *sourceNodes) movableCopies(node placement.NodeID) copySeq {
	return func(yield func(placement.ChainID, *Class) bool) {
		list := sources.movableGroups(node)
		sources.sortGroups(node, list)
		for _, x := range list {
			order := x.chains.Scatter
			equal := x.totalWeight == sources.p.view.WeightOn(x.firstChain, node)*int64(x.chains.Len())
			if !equal && x.chains.Len() < scatterGroupSizeMin {
				order = x.chains.Scan
			}
			for id := range order {
				if !yield(id, x.class) {
					return
				}
			}
		}
	}
}

// countCopies returns the number of movable copies.
func (sources *sourceNodes) countCopies() int {
	n := 0
	for _, node := range sources.nodes {
		n += countCopiesOf(sources.movableGroups(node.id))
	}
	return n
}

// weightOrder orders evictions for scorers other than the built-in one: the most loaded nodes first, and on each
// node the copies whose move evens out the load best.
type weightOrder struct {
	p              *pass
	capacityOf     func(placement.NodeID) float64
	meanLoad       float64 // load per capacity
	largestDeficit float64 // how much weight the least loaded node is below its fair share
}

func newWeightOrder(p *pass) *weightOrder {
	open := p.index.nodes.openNodes
	o := &weightOrder{p: p, capacityOf: relativeCapacities(p.view, open)}
	for _, id := range open {
		o.meanLoad += float64(p.reservations.Load(id)) / float64(len(open))
	}
	for _, id := range open {
		o.largestDeficit = max(o.largestDeficit, o.meanLoad*o.capacityOf(id)-float64(p.reservations.Load(id)))
	}
	return o
}

func (o *weightOrder) Urgency(_ *Class, node placement.NodeID) float64 {
	return float64(o.p.reservations.Load(node)) / o.capacityOf(node)
}

// evenTolerance is the fraction by which a node's load may differ from its fair share, and still count as even.
const evenTolerance = 0.05

// Gain is higher the closer the move brings this node and the least loaded node to their fair shares. A distance
// within evenTolerance counts only a tenth, because one move that gets both nodes close is better than several
// moves that make them exactly even.
func (o *weightOrder) Gain(_ *Class, node placement.NodeID, c *placement.Chain, _ bool) (float64, bool) {
	fair, w := o.meanLoad*o.capacityOf(node), float64(o.p.view.WeightOn(c, node))
	away := func(x float64) float64 { return max(math.Abs(x)-evenTolerance*fair, 0) + math.Abs(x)/10 }
	return -away(float64(o.p.reservations.Load(node))-w-fair) - away(o.largestDeficit-w), true
}

func (*weightOrder) MayLeave(*Class, placement.NodeID, *placement.Chain) bool { return true }
