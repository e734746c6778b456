package scheduler

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/chainset"
	"github.com/holdfast-cluster/holdfast/placement"
)

// chainSet is a set of chains in id order.
type chainSet = chainset.Set

// workIndex has a queue of chains for each stage. In which queues a chain is depends on the
// chain, on the nodes that hold it and, if it needs a target, on which nodes are open. It
// never depends on time, load, budgets or configuration, so the queues stay correct for
// chains that do not change.
type workIndex struct {
	view   placement.View // the indexed state; its Nodes are the node index
	nodes  *nodeIndex
	refuse refuseFunc // of the scorer, nil = nothing is refused

	ending     chainSet
	refill     chainSet
	awaited    chainSet                           // chains to repair for which a client waits; they are not in repair
	repair     [repairKinds][liveMax + 1]chainSet // by kind and number of live copies
	drain      chainSet
	constraint chainSet
	excess     chainSet
	hopeless   chainSet // chains to repair, drain or constrain for which no node is open
	requiring  int      // number of chains that need a target and have required expressions
	ownFloors  int      // number of owned chains with a floor of their own
	copiesOn   map[placement.NodeID]*copyIndex

	pendingChanges
}

// liveMax is the maximum number of live copies of a chain that lacks copies: one less than
// desired, plus the victim of its open move.
const liveMax = placement.DesiredMax

func newWorkIndex(v *placement.View, r *nodeIndex) *workIndex {
	a := &workIndex{nodes: r, copiesOn: map[placement.NodeID]*copyIndex{}, pendingChanges: newPendingChanges()}
	a.show(v, r)
	return a
}

// show sets the indexed state and its nodes.
func (a *workIndex) show(v *placement.View, r *nodeIndex) {
	a.view, a.nodes = *v, r
	a.view.Nodes = r
}

// queues says in which queues a chain is.
type queues struct {
	ending, refill, repair, drain, constraint, excess, hopeless bool
	balanced                                                    bool // only balance may move the chain
	live                                                        int
	kind                                                        repairKind
	awaited                                                     bool // a client waits for the repair
}

// queuesOf returns the queues of c. nodes are the nodes of its holders.
func (a *workIndex) queuesOf(c *placement.Chain, nodes []*placement.Node) queues {
	f := queues{ending: len(c.Moves) > 0, kind: a.kindOf(c)}
	for i, n := range nodes {
		if placement.LiveOn(c, &c.Holders[i], n) {
			f.live++
		}
	}
	missing := a.view.Missing(c)
	lacks, room := missing > 0, c.HasRoom(f.live, a.view.PullingCount(c))
	drain, constraint := a.leaving(c, nodes)
	f.refill = lacks && refillMove(c) != nil
	f.repair = lacks && !f.refill && room && c.HasSource(f.live)
	if room && f.live > 0 && c.Rebalance() == nil {
		f.drain, f.constraint = drain, constraint
	}
	f.awaited = f.repair && c.AwaitsContent
	if (f.repair || f.drain || f.constraint) && a.refuse == nil && !a.nodes.offers(c) {
		f.hopeless, f.repair, f.awaited, f.drain, f.constraint = true, false, false, false, false
	}
	f.excess = !f.ending && surplus(c, f.live)
	f.balanced = c.BalanceBlocker(f.live, missing) == placement.Accepted && room && !drain && !constraint
	return f
}

// update adds c to its queues (sign 1), or removes it (-1). For that, c and its nodes must be as they were when it
// was added.
func (a *workIndex) update(c *placement.Chain, sign int) {
	var buffer [nodesUsual]*placement.Node
	nodes := nodesOf(a.nodes, c, buffer[:0])
	f := a.queuesOf(c, nodes)
	for _, s := range a.sets(f) {
		include(s, c.ID, sign)
	}
	if f.requiring(c) {
		a.requiring += sign
	}
	if c.Spec.Owned && c.Spec.Floor != nil {
		a.ownFloors += sign
	}
	if f.balanced {
		a.indexCopies(c, nodes, sign > 0)
	}
	a.add(&a.view, c, int64(sign))
}

// requiring reports whether the chain needs a target and has required expressions or acks.
func (f *queues) requiring(c *placement.Chain) bool {
	return (len(c.Spec.Require) > 0 || c.Spec.Acks != nil) && (f.hopeless || f.repair || f.drain || f.constraint)
}

// sets returns the sets that belong to f.
func (a *workIndex) sets(f queues) []*chainSet {
	if f == (queues{balanced: f.balanced, live: f.live, kind: f.kind}) {
		return nil // the case of nearly every chain
	}
	var list []*chainSet
	for _, x := range []struct {
		in  bool
		set *chainSet
	}{
		{f.ending, &a.ending},
		{f.refill, &a.refill},
		{f.awaited, &a.awaited},
		{f.repair && !f.awaited, &a.repair[f.kind][min(f.live, liveMax)]},
		{f.drain, &a.drain},
		{f.constraint, &a.constraint},
		{f.excess, &a.excess},
		{f.hopeless, &a.hopeless},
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

func (a *workIndex) kindOf(c *placement.Chain) repairKind {
	switch {
	case a.view.IsSmall(c):
		return repairSmall
	case c.Content == nil && a.nodes.emptyReady:
		return repairEmpty
	}
	return repairLarge
}

// repairCount returns the number of chains in the repair queues of a kind.
func (a *workIndex) repairCount(kind repairKind) int {
	n := 0
	for i := range a.repair[kind] {
		n += a.repair[kind][i].Len()
	}
	return n
}

// seekingTarget returns the chains whose queues depend on which nodes are open.
func (a *workIndex) seekingTarget() []placement.ChainID {
	sets := []*chainSet{&a.hopeless, &a.awaited, &a.drain, &a.constraint}
	for kind := range a.repair {
		for i := range a.repair[kind] {
			sets = append(sets, &a.repair[kind][i])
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
func (a *workIndex) mustMove(c *placement.Chain) (drain, constraint bool) {
	return a.leaving(c, nodesOf(a.nodes, c, nil))
}

// leaving is mustMove for a caller that has the nodes of the holders.
func (a *workIndex) leaving(c *placement.Chain, nodes []*placement.Node) (drain, constraint bool) {
	for i, n := range nodes {
		h := &c.Holders[i]
		switch {
		case h.Phase != placement.Ready || h.Lost:
		case n.Draining():
			drain = true
		case n != nil && a.nodes.admitsAll(c) && a.refuse == nil: // it may hold the chain
		default:
			_, ok := mayHold(&a.view, a.refuse, c, h.Node)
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

// surplus reports whether c has more live copies than desired, or a lost copy that has been
// replaced.
func surplus(c *placement.Chain, live int) bool {
	return live > c.Spec.Desired || live == c.Spec.Desired && slices.ContainsFunc(c.Holders, replaced)
}

// replaced reports whether a holder is dropped once enough other copies are live.
func replaced(h placement.Holder) bool { return h.Lost && h.Phase != placement.Dropping }
