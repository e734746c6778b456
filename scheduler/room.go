package scheduler

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits on evicting copies to make room for another copy. One unit of effort is one search for a target.
const (
	roomNodesMax      = 8    // nodes to try for one copy
	roomEvictionsMax  = 1000 // copies that may be moved away to fit one copy
	roomCandidatesMax = 4096 // copies on a node to choose from
	roomEffortMax     = 2500
	nodeSearchEffort  = 5  // the effort charged for one search for nodes
	copyListEffort    = 50 // the effort charged for listing a node's copies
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
		p.roomEffort >= roomEffortMax || p.view.Freeze != nil {
		return false
	}
	nodes := p.goals.Cramped(c.ID, query.from, baseline)
	query.ignoreRoom, query.alreadyBudgeted = true, true
	for _, node := range nodes[:min(len(nodes), roomNodesMax)] {
		if node != query.excludedNode && !p.skipsNode(c, node) && p.checkTarget(c, query, node).OK() &&
			p.freeRoomOn(c, node) {
			return true
		}
	}
	return false
}

// sharedRackScore is the score of a copy that shares a rack, once a better node has room.
const sharedRackScore = placement.ScoreOne / 50

// makeRoomToSpread makes room for one copy that shares a zone or rack only because the better nodes are full. The
// rebalancer later moves that copy by the ordinary rules.
func (p *pass) makeRoomToSpread(sources *sourceNodes) {
	for _, n := range sources.nodes {
		if n.urgency < Urgent {
			return
		}
		for _, x := range sources.blockedGroups(n.id) {
			if p.roomEffort += nodeSearchEffort; p.roomEffort >= roomEffortMax {
				return
			}
			c := x.firstChain
			if p.decidedChains[c.ID] || hasMovedOften(c) {
				continue
			}
			r := p.rule(proposal{
				kind: spreadingCopies, chain: c, from: n.id, score: sharedRackScore, targetQuery: targetQuery{noFormerNodes: true},
			})
			if r.allowOrDefer() && p.makeRoom(c, r.targetQuery, n.id) {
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
			r := p.rule(proposal{kind: makingRoom, chain: m.chain, from: node, to: m.to, partnerChain: c.ID})
			r.evict()
		}
	}
	p.reservations.occupyRoom(node, roomForNewCopy(p.view, c), 1)
	p.roomReservedOn[node] = true
	return true
}

// findRoomMoves returns moves after which node has room for a copy of c, if it finds any.
func (p *pass) findRoomMoves(c *placement.Chain, node placement.NodeID) (_ []roomMove, ok bool) {
	trace := p.trace
	p.trace = nil // keep the checks of other chains out of the explanation
	var moves []roomMove
	defer func() {
		for _, m := range moves {
			p.reservations.moveCopy(m.chain, node, m.to, -1)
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
		if p.roomEffort++; i < 0 || len(moves) == roomEvictionsMax || p.roomEffort > roomEffortMax {
			return nil, false
		}
		o := left[i]
		left = slices.Delete(left, i, i+1)
		to, _, ok := p.bestTarget(o, targetQuery{
			cause: placement.CauseBalance, from: node, noFormerNodes: true, alreadyBudgeted: true,
		}, placement.NoScore)
		if ok && p.goals.Spreads(o.ID, node, to) {
			p.reservations.moveCopy(o, node, to, 1)
			moves = append(moves, roomMove{o, to})
		} else if len(moves) == 0 { // this copy cannot move, so drop it from the cached candidates
			p.evictableCache[node] = slices.Clone(left)
		}
	}
}

// evictableChains returns chains whose copies on node the rebalancer may move now.
func (p *pass) evictableChains(node placement.NodeID) []*placement.Chain {
	list, known := p.evictableCache[node]
	if !known {
		p.roomEffort += copyListEffort
		looked := 0
		p.view.ChainsOn(node, func(c *placement.Chain, h *placement.Holder) bool {
			if isReady(h) && !h.Lost && p.whyHeld(makingRoom, c) == "" {
				list = append(list, c)
			}
			looked++
			return looked < roomCandidatesMax
		})
	}
	list = slices.DeleteFunc(list, func(c *placement.Chain) bool { return p.decidedChains[c.ID] })
	p.evictableCache[node] = list
	return list
}

// missingRoom returns how much more room node needs for a copy of c, once all planned moves have ended.
func (p *pass) missingRoom(c *placement.Chain, node placement.NodeID) Holdings {
	n, after := p.view.Node(node), p.reservations.Planned(node).plus(roomForNewCopy(p.view, c), 1)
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
	desc := checkText{value: "too little on node " + string(node), limit: "room for the copy", remedy: "the room is free"}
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
