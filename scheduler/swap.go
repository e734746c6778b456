package scheduler

import (
	"cmp"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of the search for a swap.
const (
	swapCopiesMax         = 48 // candidates on one node
	swapChainsPerGroupMax = 8  // chains of one group of similar copies to look at
	swapTriesMax          = 16 // swaps to check in full
)

// swapBansMax stops a cycle in which ordinary moves keep undoing a swap. Each move of the rebalancer leaves a
// return ban, and a chain with more bans than this, expired or not, starts no swap.
const swapBansMax = 4

func hasMovedOften(c *placement.Chain) bool { return len(c.ReturnBans) > swapBansMax }

// swapCopies exchanges two copies between two nodes. The rebalancer tries this only when no other move is open or
// planned.
//
// The first copy moves although that alone makes things worse. The second then follows by the
// ordinary rules: in the same pass if there is room, else once the first has left.
func (p *pass) swapCopies() {
	tries := 0
	p.goals.Swaps(p.cachedChainSampler(true), func(first, second *placement.Chain, from, to NodeID, value float64) bool {
		score, _ := placement.ScoreOf(value)
		r := p.rule(proposal{
			kind: swapping, chain: first, from: from, to: to, score: score,
			targetQuery: targetQuery{noFormerNodes: true}, partnerChain: second.ID,
		})
		if hasMovedOften(first) || !r.isAllowedAfterWait() {
			return false
		}
		tries++
		if !p.wouldCompleteSwap(first, second, from, to) || !r.evict() {
			return tries >= swapTriesMax
		}
		p.waiveWait(second, to)
		p.wakeAfterBackoffsAndBans(second)
		r = p.rule(proposal{kind: followingPartner, chain: second})
		r.evict()
		return true
	})
}

// moveToLargerNode moves a copy that alone overloads its node to a larger node, and makes room there if necessary.
// Ordinary moves then even out the two nodes. It runs before the ordinary moves, so that they do not take the room.
func (p *pass) moveToLargerNode() {
	p.goals.Outsized(p.cachedChainSampler(false), func(c *placement.Chain, from, to NodeID, value float64) bool {
		if p.decidedChains[c.ID] || hasMovedOften(c) {
			return false
		}
		score, _ := placement.ScoreOf(value)
		m := proposal{
			kind: toLargerNode, chain: c, from: from, to: to, score: score, targetQuery: targetQuery{noFormerNodes: true},
		}
		r := p.rule(m)
		if r.failedCheck == GateTarget { // the target may lack only room or budget
			m.targetQuery = targetQuery{noFormerNodes: true, ignoreRoom: true, alreadyBudgeted: true}
			r = p.rule(m)
			return r.allowOrDefer() && p.freeRoomOn(c, to)
		}
		if r.failedCheck == "" && r.waitingSince != placement.Never {
			for _, other := range p.evictableChains(to) {
				if !p.isCopyBelowFloor(other, to) { // a copy that is already below the floor keeps its own wait
					p.waiveWait(other, to)
				}
			}
		}
		return r.evict()
	})
}

// cachedChainSampler returns a function that calls [pass.sampleChains] once per node, and caches the result.
func (p *pass) cachedChainSampler(movable bool) func(placement.NodeID) []*placement.Chain {
	cache := map[placement.NodeID][]*placement.Chain{}
	return func(node placement.NodeID) []*placement.Chain {
		if _, known := cache[node]; !known {
			cache[node] = p.sampleChains(node, movable)
		}
		return cache[node]
	}
}

// sampleChains returns chains on node that differ as much as possible in their use of resources, the heaviest
// included. If movable is true, it returns only chains that the rebalancer may move now.
func (p *pass) sampleChains(node placement.NodeID, movable bool) []*placement.Chain {
	s := p.index.copiesOn[node]
	if s == nil || p.view.Node(node).Absent() {
		return nil
	}
	var groups []*similarCopies
	for _, c := range s.classes {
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
		looked, wanted := 0, swapCopiesMax/n
		groups[(i+1)*len(groups)/n-1].chains.Scan(func(id placement.ChainID) bool {
			if c := p.view.Chain(id); !movable || p.whyHeld(swapping, c) == "" {
				list, wanted = append(list, c), wanted-1
			}
			looked++
			return wanted > 0 && looked < swapChainsPerGroupMax
		})
	}
	return list
}

// wouldCompleteSwap reports whether the rebalancer would complete a swap: once the first chain has arrived on the
// target, the rule must move the second chain off that node.
func (p *pass) wouldCompleteSwap(first, second *placement.Chain, from, to placement.NodeID) bool {
	p.reservations.moveCopy(first, from, to, 1)
	defer p.reservations.moveCopy(first, from, to, -1)
	r := p.rule(proposal{kind: followingPartner, chain: second, targetQuery: targetQuery{noFormerNodes: true}})
	return r.from == to && (r.failedCheck == "" || r.failedCheck == GateRoom)
}
