package fsm

import (
	"slices"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/placement"
)

// nodeIndex has the chains and their totals per node. It is derived from the chains and
// never encoded.
type nodeIndex struct {
	nodes   *btree.Map[placement.NodeID, *nodeEntry]
	viewGen uint64 // grows with each view; an entry with a lower viewGen is shared with a view
}

// nodeEntry is what one node holds.
type nodeEntry struct {
	viewGen        uint64
	chainsWritable bool // the chains tree is not shared with a view
	usage          placement.Usage
	resourceUse    placement.Resources // total of the chains' Spec.Uses
	chains         *btree.Map[placement.ChainID, struct{}]
}

// snapshot returns an immutable copy.
func (s *nodeIndex) snapshot() nodeIndex {
	s.viewGen++
	return nodeIndex{nodes: s.nodes.Copy(), viewGen: s.viewGen}
}

// writable returns the entry of a node for writing, and creates it if needed.
func (s *nodeIndex) writable(node placement.NodeID) *nodeEntry {
	old, ok := s.nodes.Get(node)
	if ok && old.viewGen == s.viewGen {
		return old
	}
	n := &nodeEntry{viewGen: s.viewGen}
	if ok {
		n.usage, n.resourceUse, n.chains = old.usage, old.resourceUse, old.chains
	} else {
		n.chainsWritable, n.chains = true, new(btree.Map[placement.ChainID, struct{}])
	}
	s.nodes.Set(node, n)
	return n
}

// addUsage adds u to a node's totals.
func (s *nodeIndex) addUsage(node placement.NodeID, u placement.Usage) {
	s.update(node, s.writable(node), u)
}

// addUses adds (sign +1) or subtracts (-1) the named resources of a copy.
func (s *nodeIndex) addUses(node placement.NodeID, uses placement.Resources, sign int64) {
	if len(uses) > 0 {
		n := s.writable(node)
		n.resourceUse = n.resourceUse.Add(uses, sign)
	}
}

// update adds u to an entry, and deletes the entry if the node holds nothing.
func (s *nodeIndex) update(node placement.NodeID, n *nodeEntry, u placement.Usage) {
	n.usage = n.usage.Add(u)
	if n.usage == (placement.Usage{}) && n.chains.Len() == 0 {
		s.nodes.Delete(node)
	}
}

// setChain adds or removes a chain on a node, and adds u to the node's totals.
func (s *nodeIndex) setChain(node placement.NodeID, chain placement.ChainID, holds bool, u placement.Usage) {
	n := s.writable(node)
	if !n.chainsWritable {
		n.chainsWritable, n.chains = true, forkTree(n.chains)
	}
	if holds {
		n.chains.Set(chain, struct{}{})
	} else {
		n.chains.Delete(chain)
	}
	s.update(node, n, u)
}

// reindexChain updates the per-node index and the other derived totals after a chain has changed. The
// arguments are the chain before and after the change; nil means that it does not exist.
func (s *state) reindexChain(before, after *placement.Chain) {
	var none placement.Chain
	if before == nil {
		before = &none
	}
	if after == nil {
		after = &none
	} else {
		s.timersUntil = max(s.timersUntil, lastTimerEnd(after, &s.config))
	}
	if before.Spec != after.Spec {
		s.chainMemory += memoryOfChain(after.ID, after.Spec) - memoryOfChain(before.ID, before.Spec)
	}
	old, now := before.Holders, after.Holders
	for len(old) > 0 || len(now) > 0 { // both are in node order
		switch {
		case len(now) == 0 || len(old) > 0 && old[0].Node < now[0].Node:
			s.byNode.addUses(old[0].Node, before.Spec.Uses, -1)
			s.byNode.setChain(old[0].Node, before.ID, false, holderUsage(before, &old[0]).Neg())
			old = old[1:]
		case len(old) == 0 || now[0].Node < old[0].Node:
			s.byNode.addUses(now[0].Node, after.Spec.Uses, +1)
			s.byNode.setChain(now[0].Node, after.ID, true, holderUsage(after, &now[0]))
			now = now[1:]
		default:
			if more := holderUsage(after, &now[0]).Add(holderUsage(before, &old[0]).Neg()); more != (placement.Usage{}) {
				s.byNode.addUsage(now[0].Node, more)
			}
			if before.Spec != after.Spec && !slices.Equal(before.Spec.Uses, after.Spec.Uses) {
				s.byNode.addUses(now[0].Node, before.Spec.Uses, -1)
				s.byNode.addUses(now[0].Node, after.Spec.Uses, +1)
			}
			old, now = old[1:], now[1:]
		}
	}
	if !slices.Equal(before.Moves, after.Moves) {
		s.countMoves(before, -1)
		s.countMoves(after, +1)
	}
}

// countMoves adds (sign +1) or removes (-1) a chain's open moves in the deadline index and in the counts of
// concurrent moves.
func (s *state) countMoves(c *placement.Chain, sign int) {
	for i := range c.Moves {
		m := &c.Moves[i]
		s.indexDeadline(c, m, sign)
		if !Booked(m) {
			continue
		}
		s.openMoves.Total += sign
		switch m.Cause {
		case placement.CauseBalance:
			s.openMoves.Balance += sign
		case placement.CauseDrain:
			s.openMoves.Drain += sign
		default: // other causes have no budget of their own
		}
		if m.From == "" {
			s.openMoves.Repair += sign
			s.byNode.addUsage(m.To, placement.Usage{RepairsIn: sign})
			continue
		}
		s.byNode.addUsage(m.To, placement.Usage{MovesIn: sign})
		s.byNode.addUsage(m.From, placement.Usage{MovesOut: sign})
	}
}

// usageOf returns a node's totals.
func (s *nodeIndex) usageOf(node placement.NodeID) placement.Usage {
	n, ok := s.nodes.Get(node)
	if !ok {
		return placement.Usage{}
	}
	return n.usage
}

// chainCount returns how many chains are listed on a node.
func (s *nodeIndex) chainCount(node placement.NodeID) int {
	n, ok := s.nodes.Get(node)
	if !ok {
		return 0
	}
	return n.chains.Len()
}

// usageTable implements placement.Table for the totals.
type usageTable struct{ nodeIndex }

func (t usageTable) Get(node placement.NodeID) (placement.Usage, bool) {
	n, ok := t.nodes.Get(node)
	if !ok {
		return placement.Usage{}, false
	}
	return n.usage, true
}

func (t usageTable) Len() int { return t.nodes.Len() }

func (t usageTable) Ascend(pivot placement.NodeID, visit func(placement.NodeID, placement.Usage) bool) {
	t.nodes.Ascend(pivot, func(node placement.NodeID, n *nodeEntry) bool { return visit(node, n.usage) })
}

// resourceUseTable implements placement.Table for the totals of named resources.
type resourceUseTable struct {
	nodes *btree.Map[placement.NodeID, *nodeEntry] // the only field, so that an interface holds it without allocating
}

func (t resourceUseTable) Get(node placement.NodeID) (placement.Resources, bool) {
	n, ok := t.nodes.Get(node)
	if !ok {
		return nil, false
	}
	return n.resourceUse, true
}

func (t resourceUseTable) Len() int { return t.nodes.Len() }

func (t resourceUseTable) Ascend(pivot placement.NodeID, visit func(placement.NodeID, placement.Resources) bool) {
	t.nodes.Ascend(pivot, func(node placement.NodeID, n *nodeEntry) bool { return visit(node, n.resourceUse) })
}

// chainsByNodeTable implements placement.Table for the lists of chains.
type chainsByNodeTable struct{ nodeIndex }

func (t chainsByNodeTable) Get(node placement.NodeID) (placement.ChainSet, bool) {
	n, ok := t.nodes.Get(node)
	if !ok {
		return nil, false
	}
	return n.chains, true
}

func (t chainsByNodeTable) Len() int { return t.nodes.Len() }

func (t chainsByNodeTable) Ascend(pivot placement.NodeID, visit func(placement.NodeID, placement.ChainSet) bool) {
	t.nodes.Ascend(pivot, func(node placement.NodeID, n *nodeEntry) bool { return visit(node, n.chains) })
}
