package scheduler

import "github.com/holdfast-cluster/holdfast/placement"

// followsMax limits the chains that are examined after one has moved.
const followsMax = 64

// followOpenMoves calls follow for the chains that balance is moving.
func (p *pass) followOpenMoves() {
	if len(p.index.together.groups) == 0 {
		return
	}
	p.index.ending.Scan(func(id placement.ChainID) bool {
		c := p.view.Chain(id)
		if m := c.Rebalance(); m != nil && m.Cause == placement.CauseBalance {
			p.follow(c, m.From)
		}
		return !p.filled()
	})
}

// follow moves the chains that want to be with c off the node that c leaves. One that must wait for
// its budget or cooldown counts as moved for the rest of the pass. Otherwise the node would still
// look full, and more groups would leave it than it has too many.
func (p *pass) follow(c *placement.Chain, from placement.NodeID) {
	if p.ranker == nil {
		return
	}
	looks := 0
	for _, group := range p.r.Together(c, nil) {
		for id := range group.Namers() {
			if looks++; looks > followsMax || p.filled() {
				return
			}
			f := p.view.Chain(id)
			if h := f.Holder(from); p.touched[id] || h == nil || !settled(h) || len(f.Moves) > 0 || !p.ranker.Outranked(id, from, from) {
				continue
			}
			if victim, _ := p.victim(f); victim == from && !p.holding[from] {
				p.waive(f, from)
				p.wakeTimers(f)
				if r := p.rule(proposal{kind: following, chain: f}); !r.returns {
					r.evict()
				}
			}
			to, _, ok := p.best(f, targetQuery{cause: placement.CauseBalance, from: from, booked: true, later: true}, placement.NoScore)
			if ok && !p.touched[id] && f.Spec.Policy != placement.PolicyPinned && p.unreplicated(f) == "" {
				p.anticipate(f, from, to)
			}
		}
	}
}

// anticipate makes the rest of the pass count a copy as moved that cannot move yet.
func (p *pass) anticipate(c *placement.Chain, from, to placement.NodeID) {
	p.r.shift(c, from, to, 1)
	p.r.spend(to, placement.Usage{MovesIn: 1})
	p.r.spend(from, placement.Usage{MovesIn: p.view.Config.NodeMovesInMax + 1}) // the room that it frees is not certain
	p.touched[c.ID], p.holding[to] = true, true
}
