package scheduler

import (
	"cmp"
	"fmt"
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

// swap exchanges two copies between two nodes. Balance calls it when all else is at rest.
//
// The first copy moves although that alone makes things worse. The second then follows by the
// ordinary rules: in the same pass if there is room, else once the first has left.
func (p *pass) swap() {
	tries := 0
	p.ranker.Swaps(p.candidatesOn(true), func(first, second *placement.Chain, from, to placement.NodeID, value float64) bool {
		score, _ := placement.ScoreOf(value)
		if !p.worthwhile(first, score) || !p.admit(first, targetQuery{cause: placement.CauseBalance, from: from, fresh: true}, to).OK() {
			return false
		}
		if tries++; !p.wouldFollow(first, second, from, to) {
			return tries >= swapTriesMax
		}
		p.balanceMove(first, from, to, score, placement.ReasonSwap,
			fmt.Sprintf("no single move levels nodes %s and %s; chain %s moves the other way", from, to, second.ID))
		p.evict(second, true)
		return true
	})
}

// upsize moves a copy that alone overloads its node to a larger one, and makes room there if
// necessary. Ordinary moves then level the two nodes. It comes before them, so that they do not take
// the room.
func (p *pass) upsize() {
	p.ranker.Outsized(p.candidatesOn(false), func(c *placement.Chain, from, to placement.NodeID, value float64) bool {
		score, _ := placement.ScoreOf(value)
		w := targetQuery{cause: placement.CauseBalance, from: from, fresh: true, later: true, booked: true}
		if p.touched[c.ID] || !p.worthwhile(c, score) || !p.mayBalance(c) || !p.admit(c, w, to).OK() {
			return false
		}
		if w.later, w.booked = false, false; p.admit(c, w, to).OK() {
			p.balanceMove(c, from, to, score, placement.ReasonOutsized, fmt.Sprintf("the copy alone overloads node %s; node %s is larger", from, to))
			return true
		}
		return p.clear(c, to)
	})
}

// balanceMove opens a balance move that the copy's own score does not call for.
func (p *pass) balanceMove(c *placement.Chain, from, to placement.NodeID, score placement.Score, name placement.ReasonName, detail string) {
	p.decide(c, placement.Decision{
		Kind: placement.KindOpenMove, Cause: placement.CauseBalance, From: from, To: to, Source: p.source(c, from),
		Mode: p.modeFor(c, placement.CauseBalance, from), ScoreFrom: score, ScoreTo: placement.ScoreOne, Reason: placement.Reason{Name: name, Detail: detail},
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
			if c := p.view.Chain(id); !movable || p.mayBalance(c) {
				list, wanted = append(list, c), wanted-1
			}
			looks++
			return wanted > 0 && looks < swapLooksMax
		})
	}
	return list
}

// worthwhile reports whether c may make a move that is worth as much as that of a copy with that
// score.
func (p *pass) worthwhile(c *placement.Chain, score placement.Score) bool {
	cfg := &p.view.Config
	return len(c.ReturnBans) <= swapBansMax && score < cfg.FloorFor(c.Spec) && placement.ScoreOne-score > cfg.GapFor(c.Spec)+p.costOf(c).score
}

// wouldFollow reports whether balance would move second away once first has come.
func (p *pass) wouldFollow(first, second *placement.Chain, from, to placement.NodeID) bool {
	p.r.shift(first, from, to, 1)
	defer p.r.shift(first, from, to, -1)
	victim, score := p.victim(second)
	if victim != to || score >= p.view.Config.FloorFor(second.Spec) {
		return false
	}
	w := targetQuery{cause: placement.CauseBalance, from: to, fresh: true, later: true}
	_, _, ok := p.best(second, w, score+p.view.Config.GapFor(second.Spec)+p.costOf(second).score)
	return ok
}
