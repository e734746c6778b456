package scheduler

import (
	"cmp"

	"github.com/holdfast-cluster/holdfast/placement"
)

// balanceStage applies the rebalancer's rule, see [pass.rule], to the copies that the scorer calls movable.
// Ranked scores add moves that pay only together with others.
func (p *pass) balanceStage() {
	if p.spent(placement.CauseBalance) {
		return
	}
	if p.ranker == nil {
		p.shedAll(newDonors(p))
		return
	}
	p.wakeReliefs()
	p.followOpenMoves()
	p.upsize()
	g := newDonors(p)
	p.unblock(g)
	p.searched |= upsizing | unblocking
	if p.shedAll(g) && len(p.touched) == 0 && p.index.ending.Len() == 0 && !p.cooled && p.shares() == nil {
		p.swap()
		p.searched |= swapping
	}
}

// shedAll moves copies off nodes, starting with the most urgent one, and goes on to the next node when a copy
// has gone and that one is more urgent. It reports whether it has left nothing to the next pass, or to
// hand-overs.
func (p *pass) shedAll(g *donors) (complete bool) {
	complete = true
	waiting := false
	for node, copies := range g.from(p.Cursor.BalanceNode, p.Cursor.Balance) {
		if p.spent(placement.CauseBalance) {
			return false
		}
		if !p.view.Budget(placement.CauseBalance, node, "").OK() {
			waiting = waiting || g.outranks(node)
			continue
		}
		if p.holding[node] || waiting && !g.outranks(node) {
			continue // level would fill the nodes that a higher goal needs in a moment
		}
		if p.handOversHelp(node) {
			complete = false
			if !p.averaged() {
				continue // no copy would pass [ruling.precedesHandOvers]
			}
		}
		if !p.shed(g, node, copies) {
			return false
		}
	}
	return complete
}

// handOversHelp reports whether a hand-over would lower the load of a node. The loads are those at the first call.
func (p *pass) handOversHelp(node placement.NodeID) bool {
	if p.view.Loads.Chains == nil || !p.view.NodesOwn() {
		return false
	}
	if p.levels == nil {
		p.levels = newOwnerLevels(p, func(id placement.NodeID) int64 {
			if p.Down.On(p.view.Node(id)) {
				return -1
			}
			return p.r.Load(id)
		})
	}
	return p.levels.helps(node)
}

// shed moves one of the copies off node; they come with the highest gain first. A copy returns to a node that it
// has left only if no other copy can go. going is false if the stage must end.
func (p *pass) shed(g *donors, node placement.NodeID, copies copySeq) (going bool) {
	going = true
	var returning *placement.Chain
	for id, class := range copies {
		if g.exhausted() {
			going = false
			break
		}
		g.last = nodeCopy{node, id}
		g.examined++
		c := p.view.Chain(id)
		if p.touched[id] || !p.leavesFirst(g, c, class, node) {
			continue
		}
		r := p.rule(proposal{kind: evicting, chain: c})
		if r.returns && r.due() {
			returning = cmp.Or(returning, c)
		} else {
			r.evict()
		}
		if r.failed == GateEvictShare && r.to == "" {
			break // the whole node waits, and the copies that have a higher goal to meet have come first
		}
		if p.touched[id] {
			p.follow(c, node)
			return true
		}
	}
	if returning != nil && !p.filled() {
		r := p.rule(proposal{kind: evicting, chain: returning})
		r.evict()
	}
	return going
}

// exhausted reports whether the pass may examine no more copies. The next one then continues after the last.
func (g *donors) exhausted() bool {
	p, all := g.p, 0
	if p.Work > 0 && (g.examined >= p.Work || p.overtime(g.examined)) {
		all = g.length()
	}
	if !p.stop("", g.examined, all) {
		return false
	}
	p.plan.Next.BalanceNode, p.plan.Next.Balance = g.last.node, g.last.chain
	return true
}

// leavesFirst reports whether the copy on node might move, and is the worst one of c. If another is
// worse, that is examined on its own node.
func (p *pass) leavesFirst(g *donors, c *placement.Chain, class *Class, node placement.NodeID) bool {
	if !g.order.MayLeave(class, node, c) {
		return false
	}
	p.wakeTimers(c) // which copy is the worst may depend on these
	if p.cooling(p.view.CoolingUntil(c)) {
		p.cooled = true
		return false
	}
	if len(c.Holders) == 1 {
		return true
	}
	if p.ranker != nil && !p.hasTarget(c, node) {
		return false
	}
	if p.ranker == nil && !p.belowFloor(c, p.score(c, node)) {
		return false // without asking about the other copies
	}
	victim, _ := p.victim(c)
	return victim == node
}
