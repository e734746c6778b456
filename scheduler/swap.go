package scheduler

import (
	"cmp"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of the search for a swap.
const (
	swapCopiesMax = 48 // candidates on one node
	swapLooksMax  = 8  // chains of one group of similar copies to look at
	swapTriesMax  = 16 // swaps to check in full
)

// swapBansMax ends swaps that ordinary moves undo: a chain that has more return bans, expired or
// not, begins no swap. Each move of balance leaves at least one.
const swapBansMax = 4

func restless(c *placement.Chain) bool { return len(c.ReturnBans) > swapBansMax }

// swap exchanges two copies between two nodes. Balance calls it when all else is at rest.
//
// The first copy moves although that alone makes things worse. The second then follows by the
// ordinary rules: in the same pass if there is room, else once the first has left.
func (p *pass) swap() {
	tries := 0
	p.ranker.Swaps(p.candidatesOn(true), func(first, second *placement.Chain, from, to NodeID, value float64) bool {
		score, _ := placement.ScoreOf(value)
		r := p.rule(proposal{
			kind: swapping, chain: first, from: from, to: to, score: score,
			query: targetQuery{fresh: true}, partner: second.ID,
		})
		if restless(first) || !r.due() {
			return false
		}
		tries++
		if !p.wouldFollow(first, second, from, to) || !r.evict() {
			return tries >= swapTriesMax
		}
		p.waive(second, to)
		p.wakeTimers(second)
		r = p.rule(proposal{kind: following, chain: second})
		r.evict()
		return true
	})
}

// upsize moves a copy that alone overloads its node to a larger one, and makes room there if
// necessary. Ordinary moves then level the two nodes. It comes before them, so that they do not take
// the room.
func (p *pass) upsize() {
	p.ranker.Outsized(p.candidatesOn(false), func(c *placement.Chain, from, to NodeID, value float64) bool {
		if p.touched[c.ID] || restless(c) {
			return false
		}
		score, _ := placement.ScoreOf(value)
		m := proposal{kind: upsizing, chain: c, from: from, to: to, score: score, query: targetQuery{fresh: true}}
		r := p.rule(m)
		if r.failed == GateTarget { // it may lack only room or budget
			m.query = targetQuery{fresh: true, later: true, booked: true}
			r = p.rule(m)
			return r.heed() && p.clear(c, to)
		}
		if r.failed == "" && r.since != placement.Never {
			for _, other := range p.evictable(to) {
				if !p.isLow(other, to) { // else it has a reason of its own, which must last
					p.waive(other, to)
				}
			}
		}
		return r.evict()
	})
}

// candidatesOn returns a cached [pass.variety].
func (p *pass) candidatesOn(movable bool) func(placement.NodeID) []*placement.Chain {
	cache := map[placement.NodeID][]*placement.Chain{}
	return func(node placement.NodeID) []*placement.Chain {
		if _, known := cache[node]; !known {
			cache[node] = p.variety(node, movable)
		}
		return cache[node]
	}
}

// variety returns chains on node that are as different from each other as possible, the heaviest
// included. If movable is true, balance may move them now.
func (p *pass) variety(node placement.NodeID, movable bool) []*placement.Chain {
	s := p.index.copiesOn[node]
	if s == nil || p.view.Node(node).Absent() {
		return nil
	}
	var groups []*similarCopies
	for _, c := range s.copies {
		groups = append(groups, c.groups...)
	}
	slices.SortFunc(groups, func(a, b *similarCopies) int {
		x := a.chains.Min()
		y := b.chains.Min()
		return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(x, y))
	})
	var list []*placement.Chain
	n := min(len(groups), swapCopiesMax)
	for i := range n {
		looks, wanted := 0, swapCopiesMax/n
		groups[(i+1)*len(groups)/n-1].chains.Scan(func(id placement.ChainID) bool {
			if c := p.view.Chain(id); !movable || p.held(swapping, c) == "" {
				list, wanted = append(list, c), wanted-1
			}
			looks++
			return wanted > 0 && looks < swapLooksMax
		})
	}
	return list
}

// wouldFollow reports whether balance would move second away once first has come.
func (p *pass) wouldFollow(first, second *placement.Chain, from, to placement.NodeID) bool {
	p.r.shift(first, from, to, 1)
	defer p.r.shift(first, from, to, -1)
	r := p.rule(proposal{kind: following, chain: second, query: targetQuery{fresh: true}})
	return r.from == to && (r.failed == "" || r.failed == GateRoom)
}
