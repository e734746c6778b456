package scheduler

import "github.com/holdfast-cluster/holdfast/placement"

// colocatedChecksMax limits how many colocated chains are examined after a chain has moved.
const colocatedChecksMax = 64

// moveColocatedWithOpenMoves calls moveColocated for each chain that the rebalancer is already moving.
func (p *pass) moveColocatedWithOpenMoves() {
	if len(p.index.colocations.groups) == 0 {
		return
	}
	p.index.openMoveQueue.Scan(func(id placement.ChainID) bool {
		c := p.view.Chain(id)
		if m := c.Rebalance(); m != nil && m.Cause == placement.CauseBalance {
			p.moveColocated(c, m.From)
		}
		return !p.isPlanFull()
	})
}

// moveColocated moves the chains that are colocated with c off the node that c leaves. A chain that must wait for a
// budget or its cooldown counts as moved for the rest of the pass. Otherwise the node would still look overloaded,
// and would lose more groups of chains than necessary.
func (p *pass) moveColocated(c *placement.Chain, from placement.NodeID) {
	if p.goals == nil {
		return
	}
	looked := 0
	for _, group := range p.reservations.Together(c, nil) {
		for id := range group.Namers() {
			if looked++; looked > colocatedChecksMax || p.isPlanFull() {
				return
			}
			f := p.view.Chain(id)
			if h := f.Holder(from); p.decidedChains[id] || h == nil || !isReady(h) || len(f.Moves) > 0 ||
				!p.goals.Outranked(id, from, from) {
				continue
			}
			if victim, _ := p.pickVictim(f); victim == from && !p.roomReservedOn[from] {
				p.waiveWait(f, from)
				p.wakeAfterBackoffsAndBans(f)
				if r := p.rule(proposal{kind: followingPartner, chain: f}); !r.returnsToOldNode {
					r.evict()
				}
			}
			to, _, ok := p.bestTarget(f, targetQuery{
				cause: placement.CauseBalance, from: from, alreadyBudgeted: true, ignoreRoom: true,
			}, placement.NoScore)
			if ok && !p.decidedChains[id] && f.Spec.Policy != placement.PolicyPinned && p.unreplicatedData(f) == "" {
				p.countAsMoved(f, from, to)
			}
		}
	}
}

// countAsMoved makes the rest of the pass treat a copy as moved, although its move cannot be opened yet.
func (p *pass) countAsMoved(c *placement.Chain, from, to placement.NodeID) {
	p.reservations.moveCopy(c, from, to, 1)
	p.reservations.addUsage(to, placement.Usage{MovesIn: 1})
	// Use up the source's budget for incoming moves, because the room that this copy would free is not certain.
	p.reservations.addUsage(from, placement.Usage{MovesIn: p.view.Config.NodeMovesInMax + 1})
	p.decidedChains[c.ID], p.roomReservedOn[to] = true, true
}
