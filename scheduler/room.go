package scheduler

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of making room. The work of a pass is counted in searches for a target.
const (
	roomNodesMax  = 8    // nodes to try for one copy
	roomCopiesMax = 1000 // copies that may be moved away to fit one copy
	roomLooksMax  = 4096 // copies on a node to choose from
	roomWorkMax   = 2500
	roomTryWork   = 5  // the work charged for one search for nodes
	roomListWork  = 50 // the work charged for listing a node's copies
)

// roomMove is a move that frees room for another chain's copy.
type roomMove struct {
	chain *placement.Chain
	to    placement.NodeID
}

// makeRoom moves other copies off a full node, so that a copy of the chain can go there, and reports whether it has
// found such a node. The node must spread the chain over zones and racks better than the baseline node does ("" =
// no such condition).
//
// Nothing moves unless enough copies can leave, none of them to a worse zone or rack. The moves have the cause
// balance, so pins, cooldowns and return bans apply. Making room cannot go on forever: each time, it places a copy
// that had no place, and no copy returns to a node that it has left.
func (p *pass) makeRoom(c *placement.Chain, query targetQuery, baseline placement.NodeID) bool {
	if p.goals == nil || query.cause == placement.CauseForced || p.view.Config.BalanceMovesMax == 0 ||
		p.roomWork >= roomWorkMax || p.view.Freeze != nil {
		return false
	}
	nodes := p.goals.Cramped(c.ID, query.from, baseline)
	query.ignoreRoom, query.budgeted = true, true
	for _, node := range nodes[:min(len(nodes), roomNodesMax)] {
		if node != query.avoid && !p.ignores(c, node) && p.admit(c, query, node).OK() && p.freeRoomOn(c, node) {
			return true
		}
	}
	return false
}

// sharedRackScore is the score of a copy that shares a rack, once a better node has room.
const sharedRackScore = placement.ScoreOne / 50

// makeRoomToSpread makes room for one copy that shares a zone or rack only because the other nodes are full.
// The rebalancer then moves it by the ordinary rules.
func (p *pass) makeRoomToSpread(sources *sourceNodes) {
	for _, n := range sources.nodes {
		if n.urgency < Urgent {
			return
		}
		for _, x := range sources.blockedGroups(n.id) {
			if p.roomWork += roomTryWork; p.roomWork >= roomWorkMax {
				return
			}
			c := x.first
			if p.decided[c.ID] || hasMovedOften(c) {
				continue
			}
			r := p.rule(proposal{
				kind: spreading, chain: c, from: n.id, score: sharedRackScore, query: targetQuery{noReturn: true},
			})
			if r.allowOrDefer() && p.makeRoom(c, r.query, n.id) {
				p.waiveWait(c, n.id)
				return
			}
		}
	}
}

// freeRoomOn reports whether node can get room for a copy of the chain, if necessary by moving other copies away.
// It opens as many of those moves as the budgets allow, and leaves the rest to later passes. It also reserves the
// room, so that smaller copies do not take it piece by piece.
func (p *pass) freeRoomOn(c *placement.Chain, node placement.NodeID) bool {
	moves, ok := p.findRoomMoves(c, node)
	if !ok || p.trace != nil {
		return ok && !p.check(GateRoom, false, func() checkText { return roomText(node, moves) })
	}
	for _, m := range moves {
		if !p.isPlanFull() {
			r := p.rule(proposal{kind: makingRoom, chain: m.chain, from: node, to: m.to, partner: c.ID})
			r.evict()
		}
	}
	p.reserved.occupy(node, roomFor(p.view, c), 1)
	p.roomHeld[node] = true
	return true
}

// findRoomMoves returns moves after which node has room for a copy of c, if it finds any.
func (p *pass) findRoomMoves(c *placement.Chain, node placement.NodeID) (_ []roomMove, ok bool) {
	trace := p.trace
	p.trace = nil // an explanation is not about these chains
	var moves []roomMove
	defer func() {
		for _, m := range moves {
			p.reserved.moveCopy(m.chain, node, m.to, -1)
		}
		p.trace = trace
	}()
	var left []*placement.Chain
	for {
		lack := p.missingRoom(c, node)
		if lack.Bytes == 0 && lack.Uses == nil {
			return moves, true
		}
		if left == nil {
			left = append([]*placement.Chain{}, p.evictableChains(node)...)
		}
		i := bestToEvict(left, node, lack)
		if p.roomWork++; i < 0 || len(moves) == roomCopiesMax || p.roomWork > roomWorkMax {
			return nil, false
		}
		o := left[i]
		left = slices.Delete(left, i, i+1)
		to, _, ok := p.bestTarget(o, targetQuery{
			cause: placement.CauseBalance, from: node, noReturn: true, budgeted: true,
		}, placement.NoScore)
		if ok && p.goals.Spreads(o.ID, node, to) {
			p.reserved.moveCopy(o, node, to, 1)
			moves = append(moves, roomMove{o, to})
		} else if len(moves) == 0 { // other chains need not try it again
			p.evictableCache[node] = slices.Clone(left)
		}
	}
}

// evictableChains returns chains whose copies on node the rebalancer may move now.
func (p *pass) evictableChains(node placement.NodeID) []*placement.Chain {
	list, known := p.evictableCache[node]
	if !known {
		p.roomWork += roomListWork
		looked := 0
		p.view.ChainsOn(node, func(c *placement.Chain, h *placement.Holder) bool {
			if isReady(h) && !h.Lost && p.whyHeld(makingRoom, c) == "" {
				list = append(list, c)
			}
			looked++
			return looked < roomLooksMax
		})
	}
	list = slices.DeleteFunc(list, func(c *placement.Chain) bool { return p.decided[c.ID] })
	p.evictableCache[node] = list
	return list
}

// missingRoom returns how much more room node needs for a copy of c, once all planned moves have ended.
func (p *pass) missingRoom(c *placement.Chain, node placement.NodeID) Holdings {
	n, after := p.view.Node(node), p.reserved.Planned(node).plus(roomFor(p.view, c), 1)
	var lack Holdings
	if n.CapacityBytes > 0 {
		lack.Bytes = max(after.Bytes-n.CapacityBytes, 0)
	}
	for _, r := range c.Spec.Uses {
		if more := after.Uses.Get(r.Name) - n.Resources.Get(r.Name); more > 0 {
			lack.Uses = append(lack.Uses, placement.Resource{Name: r.Name, Amount: more})
		}
	}
	return lack
}

// bestToEvict returns the index of the chain whose copy on node frees most of the missing room. Ties go to the
// smallest copy. It returns -1 if no copy helps.
func bestToEvict(chains []*placement.Chain, node placement.NodeID, lack Holdings) int {
	best, most, least := -1, 0.0, 0.0
	for i, c := range chains {
		covers, size := 0.0, 0.0
		count := func(has, lacks int64) {
			if lacks > 0 {
				part := float64(has) / float64(lacks)
				covers, size = covers+min(part, 1), size+part
			}
		}
		count(c.Holder(node).SizeBytes, lack.Bytes)
		for _, r := range lack.Uses {
			count(int64(c.Spec.Uses.Get(r.Name)), int64(r.Amount))
		}
		if covers > most || covers == most && size < least {
			best, most, least = i, covers, size
		}
	}
	return best
}

func roomText(node placement.NodeID, moves []roomMove) checkText {
	desc := checkText{value: "too little on node " + string(node), limit: "room for the copy", change: "the room is free"}
	desc.text = fmt.Sprintf("node %s has room only when copies that are leaving it are gone", node)
	if len(moves) > 0 {
		desc.text = fmt.Sprintf("node %s has no room yet: chain %s moves to node %s first", node, moves[0].chain.ID,
			moves[0].to)
	}
	if len(moves) > 1 {
		desc.text += fmt.Sprintf(", and %d more", len(moves)-1)
	}
	return desc
}
