package scheduler

import (
	"cmp"

	"github.com/holdfast-cluster/holdfast/placement"
)

// balanceStage applies the rebalancer's rule, [pass.rule], to the copies that the scorer considers movable. With
// the built-in scorer, it also looks for moves that help only in combination, such as swaps.
func (p *pass) balanceStage() {
	if p.isBudgetSpent(placement.CauseBalance) {
		return
	}
	if p.goals == nil {
		p.evictFromNodes(newSourceNodes(p))
		return
	}
	p.wakeAfterRounds()
	p.followOpenMoves()
	p.moveToLargerNode()
	sources := newSourceNodes(p)
	p.makeRoomToSpread(sources)
	p.searched |= toLargerNode | spreading
	if p.evictFromNodes(sources) && len(p.decided) == 0 && p.index.moveOpen.Len() == 0 && !p.deferredMove &&
		p.equalShareDeltas() == nil {
		p.swap()
		p.searched |= swapping
	}
}

// evictFromNodes evicts copies from the source nodes. After each eviction, it continues with the node that is most
// urgent then. It returns false if it has left work for the next pass, or for hand-overs.
func (p *pass) evictFromNodes(sources *sourceNodes) (complete bool) {
	complete = true
	waiting := false
	for node, copies := range sources.resumeAfter(p.Cursor.BalanceNode, p.Cursor.Balance) {
		if p.isBudgetSpent(placement.CauseBalance) {
			return false
		}
		if !p.view.Budget(placement.CauseBalance, node, "").OK() {
			waiting = waiting || sources.hasUrgentMove(node)
			continue
		}
		if p.roomHeld[node] || waiting && !sources.hasUrgentMove(node) {
			continue // a move for even load could take the room that a more important move is waiting for
		}
		if p.handOversHelp(node) {
			complete = false
			if !p.usesAverages() {
				continue // no copy would pass [ruling.precedesHandOvers]
			}
		}
		if !p.evictFromNode(sources, node, copies) {
			return false
		}
	}
	return complete
}

// handOversHelp reports whether handing over an owned chain would lower a node's high load. It uses the loads as of
// its first call in the pass.
func (p *pass) handOversHelp(node placement.NodeID) bool {
	if p.view.Loads.Chains == nil || !p.view.NodesOwn() {
		return false
	}
	if p.ownerBalancer == nil {
		p.ownerBalancer = newOwnerBalancer(p, func(id placement.NodeID) int64 {
			if p.Down.On(p.view.Node(id)) {
				return -1
			}
			return p.reserved.Load(id)
		})
	}
	return p.ownerBalancer.helps(node)
}

// evictFromNode evicts the first of a node's copies that passes the rule. The copies are sorted by gain, highest
// first. A copy returns to a node that it has left only if no other copy can move. The result is false if the stage
// has reached a limit and must end.
func (p *pass) evictFromNode(sources *sourceNodes, node placement.NodeID, copies copySeq) (more bool) {
	more = true
	var returning *placement.Chain
	for id, class := range copies {
		if sources.isExhausted() {
			more = false
			break
		}
		sources.last = nodeCopy{node, id}
		sources.examined++
		c := p.view.Chain(id)
		if p.decided[id] || !p.isNextVictim(sources, c, class, node) {
			continue
		}
		r := p.rule(proposal{kind: evicting, chain: c})
		if r.isReturn && r.isAllowedAfterWait() {
			returning = cmp.Or(returning, c)
		} else {
			r.evict()
		}
		if r.failed == GateEvictShare && r.to == "" {
			break // the node has used up its evict_share; copies with higher-priority goals were tried first
		}
		if p.decided[id] {
			p.moveColocated(c, node)
			return true
		}
	}
	if returning != nil && !p.isPlanFull() {
		r := p.rule(proposal{kind: evicting, chain: returning})
		r.evict()
	}
	return more
}

// isExhausted reports whether the pass may examine no more copies. If so, it saves the position in the cursor of
// the next pass.
func (sources *sourceNodes) isExhausted() bool {
	p, all := sources.p, 0
	if p.Work > 0 && (sources.examined >= p.Work || p.isOutOfTime(sources.examined)) {
		all = sources.countCopies()
	}
	if !p.mustStop("", sources.examined, all) {
		return false
	}
	p.plan.Next.BalanceNode, p.plan.Next.Balance = sources.last.node, sources.last.chain
	return true
}

// isNextVictim reports whether the chain's copy on node might move, and is the chain's worst copy. A worse copy
// elsewhere is examined when its own node has its turn.
func (p *pass) isNextVictim(sources *sourceNodes, c *placement.Chain, class *Class, node placement.NodeID) bool {
	if !sources.order.MayLeave(class, node, c) {
		return false
	}
	p.wakeTimers(c) // the end of a backoff or return ban may change which copy is the worst
	if p.deferUntil(p.view.CoolingUntil(c)) {
		p.deferredMove = true
		return false
	}
	if len(c.Holders) == 1 {
		return true
	}
	if p.goals != nil && !p.hasTarget(c, node) {
		return false
	}
	if p.goals == nil && !p.belowFloor(c, p.score(c, node)) {
		return false // without asking about the other copies
	}
	victim, _ := p.victim(c)
	return victim == node
}
