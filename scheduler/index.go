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
	view   placement.View // the indexed state; view.Nodes is the nodes field below
	nodes  *nodeIndex
	refuse refuseFunc // the scorer's Traits.Refuse; nil = nothing is refused

	openMoveQueue      chainSet                                       // chains with an open move
	refillQueue        chainSet                                       // evict-first moves that still need their new copy
	awaitedRepairQueue chainSet                                       // repairs that a client waits for
	repairQueues       [repairKinds][repairLiveCopiesMax + 1]chainSet // other repairs, by kind and number of live copies
	drainQueue         chainSet
	constraintQueue    chainSet
	excessQueue        chainSet
	unplaceable        chainSet // chains that need a new copy, which no node can take
	constrainedCount   int      // chains for which needsSpecialNode is true
	customFloorCount   int      // number of owned chains with a floor of their own
	copiesOn           map[placement.NodeID]*copyIndex

	pendingChanges
}

// repairLiveCopiesMax is the most live copies that a chain can have while it needs a repair. Such a chain has at
// most one copy fewer than desired, plus the victim of an open move.
const repairLiveCopiesMax = placement.DesiredMax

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

// queueMembership says in which queues a chain is.
type queueMembership struct {
	hasOpenMove, needsRefill, needsRepair, needsDrain, breaksConstraint, hasExcess, unplaceable bool

	balanceable bool // the chain needs no other work, so the rebalancer may move it
	liveCopies  int
	kind        repairKind
	clientWaits bool // a client waits for the repair
}

// queuesOf returns the queues of c. nodes are the nodes of its holders.
func (x *workIndex) queuesOf(c *placement.Chain, nodes []*placement.Node) queueMembership {
	q := queueMembership{hasOpenMove: len(c.Moves) > 0, kind: x.repairKindOf(c)}
	for i, n := range nodes {
		if placement.LiveOn(c, &c.Holders[i], n) {
			q.liveCopies++
		}
	}
	missing := x.view.Missing(c)
	lacks, room := missing > 0, c.HasRoom(q.liveCopies, x.view.PullingCount(c))
	drain, constraint := x.mustMoveFrom(c, nodes)
	q.needsRefill = lacks && refillMove(c) != nil
	q.needsRepair = lacks && !q.needsRefill && room && c.HasSource(q.liveCopies)
	if room && q.liveCopies > 0 && c.Rebalance() == nil {
		q.needsDrain, q.breaksConstraint = drain, constraint
	}
	q.clientWaits = q.needsRepair && c.AwaitsContent
	if (q.needsRepair || q.needsDrain || q.breaksConstraint) && x.refuse == nil && !x.nodes.hasTargetFor(c) {
		q.unplaceable, q.needsRepair, q.clientWaits, q.needsDrain, q.breaksConstraint = true, false, false, false, false
	}
	q.hasExcess = !q.hasOpenMove && hasSurplus(c, q.liveCopies)
	q.balanceable = c.BalanceBlocker(q.liveCopies, missing) == placement.Accepted && room && !drain && !constraint
	return q
}

// updateChain adds a chain to its queues (sign 1), or removes it (-1). For a removal, the chain and its nodes must
// be as they were when it was added.
func (x *workIndex) updateChain(c *placement.Chain, sign int) {
	var buffer [nodeBufferSize]*placement.Node
	nodes := holderNodes(x.nodes, c, buffer[:0])
	q := x.queuesOf(c, nodes)
	for _, s := range x.chainSetsOf(q) {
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
func (q *queueMembership) needsSpecialNode(c *placement.Chain) bool {
	return (len(c.Spec.Require) > 0 || c.Spec.Acks != nil) &&
		(q.unplaceable || q.needsRepair || q.needsDrain || q.breaksConstraint)
}

// chainSetsOf returns the chain sets of the given queues.
func (x *workIndex) chainSetsOf(q queueMembership) []*chainSet {
	if q == (queueMembership{balanceable: q.balanceable, liveCopies: q.liveCopies, kind: q.kind}) {
		return nil // fast path: nearly all chains are in no queue
	}
	var list []*chainSet
	for _, x := range []struct {
		in  bool
		set *chainSet
	}{
		{q.hasOpenMove, &x.openMoveQueue},
		{q.needsRefill, &x.refillQueue},
		{q.clientWaits, &x.awaitedRepairQueue},
		{q.needsRepair && !q.clientWaits, &x.repairQueues[q.kind][min(q.liveCopies, repairLiveCopiesMax)]},
		{q.needsDrain, &x.drainQueue},
		{q.breaksConstraint, &x.constraintQueue},
		{q.hasExcess, &x.excessQueue},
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
	repairEmpty                   // no budget, because an empty copy is ready at once
	repairKinds
)

func (x *workIndex) repairKindOf(c *placement.Chain) repairKind {
	switch {
	case x.view.IsSmall(c):
		return repairSmall
	case c.Content == nil && x.nodes.hasEmptyReadyNode:
		return repairEmpty
	}
	return repairLarge
}

// repairCount returns the number of chains in the repair queues of a kind.
func (x *workIndex) repairCount(kind repairKind) int {
	n := 0
	for i := range x.repairQueues[kind] {
		n += x.repairQueues[kind][i].Len()
	}
	return n
}

// chainsNeedingTarget returns the chains whose queues depend on which nodes are open.
func (x *workIndex) chainsNeedingTarget() []placement.ChainID {
	sets := []*chainSet{&x.unplaceable, &x.awaitedRepairQueue, &x.drainQueue, &x.constraintQueue}
	for kind := range x.repairQueues {
		for i := range x.repairQueues[kind] {
			sets = append(sets, &x.repairQueues[kind][i])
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

// mustMove reports whether the chain has a copy on a draining node, and whether it has a copy on a node that
// violates its constraints.
func (x *workIndex) mustMove(c *placement.Chain) (drain, constraint bool) {
	return x.mustMoveFrom(c, holderNodes(x.nodes, c, nil))
}

// mustMoveFrom is mustMove for a caller that has the nodes of the holders.
func (x *workIndex) mustMoveFrom(c *placement.Chain, nodes []*placement.Node) (drain, constraint bool) {
	for i, n := range nodes {
		h := &c.Holders[i]
		switch {
		case h.Phase != placement.Ready || h.Lost:
		case n.Draining():
			drain = true
		case n != nil && x.nodes.allNodesSuit(c) && x.refuse == nil: // fast path: every node may hold the chain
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
