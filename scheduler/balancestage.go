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
	p.wakeAfterEvictionRounds()
	p.moveColocatedWithOpenMoves()
	p.moveToLargerNode()
	sources := newSourceNodes(p)
	p.makeRoomToSpread(sources)
	p.searchedKinds |= toLargerNode | spreadingCopies
	if p.evictFromNodes(sources) && len(p.decidedChains) == 0 && p.index.openMoveQueue.Len() == 0 && !p.hasDeferredMove &&
		p.equalShareDeltas() == nil {
		p.swapCopies()
		p.searchedKinds |= swapping
	}
}

// evictFromNodes evicts copies one at a time, each from the node that most urgently needs to give one up. It
// returns false if work remains for the next pass, or for hand-overs.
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
		if p.roomReservedOn[node] || waiting && !sources.hasUrgentMove(node) {
			continue // a move for even load could take the room that a more important move is waiting for
		}
		if p.handOversHelp(node) {
			complete = false
			if !p.usesAverages() {
				continue // no copy would pass [ruling.mayPrecedeHandOvers]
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
			return p.reservations.Load(id)
		})
	}
	return p.ownerBalancer.handOverHelps(node)
}

// evictFromNode evicts the first of a node's copies that passes the rule. The copies are sorted by gain, highest
// first. A copy returns to a node that it has left only if no other copy can move. The result is false if the stage
// has reached a limit and must end.
func (p *pass) evictFromNode(sources *sourceNodes, node placement.NodeID, copies copySeq) (more bool) {
	more = true
	var returning *placement.Chain
	for id, class := range copies {
		if sources.hasReachedLimit() {
			more = false
			break
		}
		sources.lastExamined = nodeCopy{node, id}
		sources.examinedCount++
		c := p.view.Chain(id)
		if p.decidedChains[id] || !p.isNextVictim(sources, c, class, node) {
			continue
		}
		r := p.rule(proposal{kind: evictingWorst, chain: c})
		if r.returnsToOldNode && r.isAllowedAfterWait() {
			returning = cmp.Or(returning, c)
		} else {
			r.evict()
		}
		if r.failedCheck == GateEvictShare && r.to == "" {
			break // the node has used up its evict_share; copies with higher-priority goals were tried first
		}
		if p.decidedChains[id] {
			p.moveColocated(c, node)
			return true
		}
	}
	if returning != nil && !p.isPlanFull() {
		r := p.rule(proposal{kind: evictingWorst, chain: returning})
		r.evict()
	}
	return more
}

// hasReachedLimit reports whether the pass may examine no more copies. If so, it saves the position in the cursor of
// the next pass.
func (sources *sourceNodes) hasReachedLimit() bool {
	p, all := sources.p, 0
	if p.Work > 0 && (sources.examinedCount >= p.Work || p.isOutOfTime(sources.examinedCount)) {
		all = sources.countCopies()
	}
	if !p.mustStop("", sources.examinedCount, all) {
		return false
	}
	p.plan.Next.BalanceNode, p.plan.Next.Balance = sources.lastExamined.node, sources.lastExamined.chain
	return true
}

// isNextVictim reports whether the chain's copy on node might move, and is the chain's worst copy. A worse copy
// elsewhere is examined when its own node has its turn.
func (p *pass) isNextVictim(sources *sourceNodes, c *placement.Chain, class *Class, node placement.NodeID) bool {
	if !sources.order.MayLeave(class, node, c) {
		return false
	}
	p.wakeAfterBackoffsAndBans(c) // the end of a backoff or return ban may change which copy is the worst
	if p.deferUntil(p.view.CoolingUntil(c)) {
		p.hasDeferredMove = true
		return false
	}
	if len(c.Holders) == 1 {
		return true
	}
	if p.goals != nil && !p.hasTarget(c, node) {
		return false
	}
	if p.goals == nil && !p.isBelowFloor(c, p.score(c, node)) {
		return false // avoid scoring the chain's other copies
	}
	victim, _ := p.pickVictim(c)
	return victim == node
}
