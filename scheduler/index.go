package scheduler

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/chainset"
	"github.com/holdfast-cluster/holdfast/placement"
)

// chainSet is a set of chains in id order.
type chainSet = chainset.Set

// workIndex has a queue of chains for each stage. A chain's queues depend on the chain, on its holders and, if it
// needs a target, on which nodes accept copies. They never depend on time, load, budgets or configuration, so they
// stay correct while the chain and the nodes do not change.
type workIndex struct {
	view   placement.View // the indexed state; its Nodes are the node index
	nodes  *nodeIndex
	refuse refuseFunc // the scorer's Traits.Refuse; nil = nothing is refused

	moveOpen         chainSet                           // chains with an open move
	refill           chainSet                           // chains whose evict-first move still needs its new copy
	awaited          chainSet                           // repairs that a client waits for; not in the queues below
	repair           [repairKinds][liveMax + 1]chainSet // by kind and number of live copies
	drain            chainSet
	constraint       chainSet
	excess           chainSet
	unplaceable      chainSet // chains that need a new copy, which no node can take
	constrainedCount int      // chains for which needsSpecialNode is true
	customFloorCount int      // number of owned chains with a floor of their own
	copiesOn         map[placement.NodeID]*copyIndex

	pendingChanges
}

// liveMax is the maximum number of live copies of a chain that lacks copies: one less than
// desired, plus the victim of its open move.
const liveMax = placement.DesiredMax

func newWorkIndex(v *placement.View, r *nodeIndex) *workIndex {
	x := &workIndex{nodes: r, copiesOn: map[placement.NodeID]*copyIndex{}, pendingChanges: newPendingChanges()}
	x.setView(v, r)
	return x
}

// setView sets the indexed state and its nodes.
func (x *workIndex) setView(v *placement.View, r *nodeIndex) {
	x.view, x.nodes = *v, r
	x.view.Nodes = r
}

// queues says in which queues a chain is.
type queues struct {
	moveOpen, refill, repair, drain, constraint, excess, unplaceable bool
	balanceable                                                      bool // only the rebalancer may move the chain
	live                                                             int
	kind                                                             repairKind
	awaited                                                          bool // a client waits for the repair
}

// queuesOf returns the queues of c. nodes are the nodes of its holders.
func (x *workIndex) queuesOf(c *placement.Chain, nodes []*placement.Node) queues {
	q := queues{moveOpen: len(c.Moves) > 0, kind: x.kindOf(c)}
	for i, n := range nodes {
		if placement.LiveOn(c, &c.Holders[i], n) {
			q.live++
		}
	}
	missing := x.view.Missing(c)
	lacks, room := missing > 0, c.HasRoom(q.live, x.view.PullingCount(c))
	drain, constraint := x.mustMoveFrom(c, nodes)
	q.refill = lacks && refillMove(c) != nil
	q.repair = lacks && !q.refill && room && c.HasSource(q.live)
	if room && q.live > 0 && c.Rebalance() == nil {
		q.drain, q.constraint = drain, constraint
	}
	q.awaited = q.repair && c.AwaitsContent
	if (q.repair || q.drain || q.constraint) && x.refuse == nil && !x.nodes.hasTargetFor(c) {
		q.unplaceable, q.repair, q.awaited, q.drain, q.constraint = true, false, false, false, false
	}
	q.excess = !q.moveOpen && hasSurplus(c, q.live)
	q.balanceable = c.BalanceBlocker(q.live, missing) == placement.Accepted && room && !drain && !constraint
	return q
}

// update adds a chain to its queues (sign 1), or removes it (-1). For a removal, the chain and its nodes must be as
// they were when it was added.
func (x *workIndex) update(c *placement.Chain, sign int) {
	var buffer [nodeBufferSize]*placement.Node
	nodes := nodesOf(x.nodes, c, buffer[:0])
	q := x.queuesOf(c, nodes)
	for _, s := range x.sets(q) {
		updateSet(s, c.ID, sign)
	}
	if q.needsSpecialNode(c) {
		x.constrainedCount += sign
	}
	if c.Spec.Owned && c.Spec.Floor != nil {
		x.customFloorCount += sign
	}
	if q.balanceable {
		x.indexCopies(c, nodes, sign > 0)
	}
	x.add(&x.view, c, int64(sign))
}

// needsSpecialNode reports whether the chain needs a target, and has constraints or is a database.
func (q *queues) needsSpecialNode(c *placement.Chain) bool {
	return (len(c.Spec.Require) > 0 || c.Spec.Acks != nil) && (q.unplaceable || q.repair || q.drain || q.constraint)
}

// sets returns the chain sets of the given queues.
func (x *workIndex) sets(q queues) []*chainSet {
	if q == (queues{balanceable: q.balanceable, live: q.live, kind: q.kind}) {
		return nil // the case of nearly every chain
	}
	var list []*chainSet
	for _, x := range []struct {
		in  bool
		set *chainSet
	}{
		{q.moveOpen, &x.moveOpen},
		{q.refill, &x.refill},
		{q.awaited, &x.awaited},
		{q.repair && !q.awaited, &x.repair[q.kind][min(q.live, liveMax)]},
		{q.drain, &x.drain},
		{q.constraint, &x.constraint},
		{q.excess, &x.excess},
		{q.unplaceable, &x.unplaceable},
	} {
		if x.in {
			list = append(list, x.set)
		}
	}
	return list
}

// repairKind says which budget limits the repair of a chain.
type repairKind int

const (
	repairLarge repairKind = iota // the budgets for moves
	repairSmall                   // a budget in bytes, for small copies
	repairEmpty                   // none, because the copy is ready at once
	repairKinds
)

func (x *workIndex) kindOf(c *placement.Chain) repairKind {
	switch {
	case x.view.IsSmall(c):
		return repairSmall
	case c.Content == nil && x.nodes.emptyReady:
		return repairEmpty
	}
	return repairLarge
}

// repairCount returns the number of chains in the repair queues of a kind.
func (x *workIndex) repairCount(kind repairKind) int {
	n := 0
	for i := range x.repair[kind] {
		n += x.repair[kind][i].Len()
	}
	return n
}

// chainsNeedingTarget returns the chains whose queues depend on which nodes are open.
func (x *workIndex) chainsNeedingTarget() []placement.ChainID {
	sets := []*chainSet{&x.unplaceable, &x.awaited, &x.drain, &x.constraint}
	for kind := range x.repair {
		for i := range x.repair[kind] {
			sets = append(sets, &x.repair[kind][i])
		}
	}
	var list []placement.ChainID
	for _, s := range sets {
		s.Scan(func(id placement.ChainID) bool {
			list = append(list, id)
			return true
		})
	}
	return list
}

// mustMove reports whether a copy of c should leave its node because the node is draining
// (drain), or because it may not hold the chain (constraint).
func (x *workIndex) mustMove(c *placement.Chain) (drain, constraint bool) {
	return x.mustMoveFrom(c, nodesOf(x.nodes, c, nil))
}

// mustMoveFrom is mustMove for a caller that has the nodes of the holders.
func (x *workIndex) mustMoveFrom(c *placement.Chain, nodes []*placement.Node) (drain, constraint bool) {
	for i, n := range nodes {
		h := &c.Holders[i]
		switch {
		case h.Phase != placement.Ready || h.Lost:
		case n.Draining():
			drain = true
		case n != nil && x.nodes.admitsAll(c) && x.refuse == nil: // it may hold the chain
		default:
			_, ok := mayHold(&x.view, x.refuse, c, h.Node)
			constraint = constraint || !ok
		}
	}
	return drain, constraint
}

// mayHold reports whether the state and the scorer allow node to hold c. If not, reason
// says why.
func mayHold(v *placement.View, refuse refuseFunc, c *placement.Chain, node placement.NodeID) (reason string, ok bool) {
	if reason, ok := v.EligibleHolder(c, node); !ok || refuse == nil {
		return reason, ok
	}
	reason = refuse(c, v.Node(node))
	return reason, reason == ""
}

// hasSurplus reports whether c has more live copies than desired, or a lost copy that has been
// replaced.
func hasSurplus(c *placement.Chain, live int) bool {
	return live > c.Spec.Desired || live == c.Spec.Desired && slices.ContainsFunc(c.Holders, isReplaceable)
}

// isReplaceable reports whether a copy is lost, and should be dropped once enough other copies are live.
func isReplaceable(h placement.Holder) bool { return h.Lost && h.Phase != placement.Dropping }
