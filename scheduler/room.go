package scheduler

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of making room. The work of a pass is counted in searches for a target.
const (
	roomNodesMax  = 8    // nodes to try for one copy
	roomCopiesMax = 1000 // copies that leave for it
	roomLooksMax  = 4096 // copies on a node to choose from
	roomWorkMax   = 2500
	roomTryWork   = 5  // what looking for nodes counts
	roomListWork  = 50 // what listing the copies of a node counts
)

// eviction is a move that makes room.
type eviction struct {
	chain *placement.Chain
	to    placement.NodeID
}

// makeRoom moves other copies off a node, so that a copy of c can go there. The node must be in a
// better zone or rack than the node than ("" = none). makeRoom reports whether it has found one.
//
// It begins only if enough copies can leave, none of them to a worse zone or rack. They are balance
// moves, so pins, cooldowns and return bans hold. It ends, because each time a copy is placed that
// had no place, and no copy goes back to a node that it has left.
func (p *pass) makeRoom(c *placement.Chain, w targetQuery, than placement.NodeID) bool {
	if p.ranker == nil || w.cause == placement.CauseForced || p.view.Config.BalanceMovesMax == 0 ||
		p.roomWork >= roomWorkMax || p.view.Freeze != nil {
		return false
	}
	nodes := p.ranker.Cramped(c.ID, w.from, than)
	w.later, w.booked = true, true
	for _, node := range nodes[:min(len(nodes), roomNodesMax)] {
		if node != w.avoid && !p.ignores(c, node) && p.admit(c, w, node).OK() && p.clear(c, node) {
			return true
		}
	}
	return false
}

// sharingScore is the score of a copy that shares a rack, once a better node has room.
const sharingScore = placement.ScoreOne / 50

// unblock makes room for one copy that shares a zone or rack only because the other nodes are full.
// Balance then moves it by the ordinary rules.
func (p *pass) unblock(g *donors) {
	for _, n := range g.nodes {
		if n.urgency < Urgent {
			return
		}
		for _, x := range g.blocked(n.id) {
			if p.roomWork += roomTryWork; p.roomWork >= roomWorkMax {
				return
			}
			c := x.first
			if p.touched[c.ID] || restless(c) {
				continue
			}
			r := p.rule(proposal{kind: unblocking, chain: c, from: n.id, score: sharingScore, query: targetQuery{fresh: true}})
			if r.heed() && p.makeRoom(c, r.query, n.id) {
				p.waive(c, n.id)
				return
			}
		}
	}
}

// clear reports whether node will have room for a copy of c, if need be after others have left. It
// opens as many of their moves as the budgets allow; the next pass finds the rest again. And it
// holds the room, so that no other copy takes it piece by piece.
func (p *pass) clear(c *placement.Chain, node placement.NodeID) bool {
	moves, ok := p.evictions(c, node)
	if !ok || p.trace != nil {
		return ok && !p.gate(GateRoom, false, func() gateText { return roomText(node, moves) })
	}
	for _, m := range moves {
		if !p.filled() {
			r := p.rule(proposal{kind: makingRoom, chain: m.chain, from: node, to: m.to, partner: c.ID})
			r.evict()
		}
	}
	p.r.occupy(node, roomFor(p.view, c), 1)
	p.holding[node] = true
	return true
}

// evictions returns moves after which node has room for a copy of c, if it finds any.
func (p *pass) evictions(c *placement.Chain, node placement.NodeID) (_ []eviction, ok bool) {
	trace := p.trace
	p.trace = nil // an explanation is not about these chains
	var moves []eviction
	defer func() {
		for _, m := range moves {
			p.r.shift(m.chain, node, m.to, -1)
		}
		p.trace = trace
	}()
	var left []*placement.Chain
	for {
		lack := p.lack(c, node)
		if lack.Bytes == 0 && lack.Uses == nil {
			return moves, true
		}
		if left == nil {
			left = append([]*placement.Chain{}, p.evictable(node)...)
		}
		i := relieves(left, node, lack)
		if p.roomWork++; i < 0 || len(moves) == roomCopiesMax || p.roomWork > roomWorkMax {
			return nil, false
		}
		o := left[i]
		left = slices.Delete(left, i, i+1)
		to, _, ok := p.best(o, targetQuery{cause: placement.CauseBalance, from: node, fresh: true, booked: true}, placement.NoScore)
		if ok && p.ranker.Spreads(o.ID, node, to) {
			p.r.shift(o, node, to, 1)
			moves = append(moves, eviction{o, to})
		} else if len(moves) == 0 { // other chains need not try it again
			p.residents[node] = slices.Clone(left)
		}
	}
}

// evictable returns chains whose copies on node balance may move now.
func (p *pass) evictable(node placement.NodeID) []*placement.Chain {
	list, known := p.residents[node]
	if !known {
		p.roomWork += roomListWork
		looks := 0
		p.view.ChainsOn(node, func(c *placement.Chain, h *placement.Holder) bool {
			if settled(h) && !h.Lost && p.held(makingRoom, c) == "" {
				list = append(list, c)
			}
			looks++
			return looks < roomLooksMax
		})
	}
	list = slices.DeleteFunc(list, func(c *placement.Chain) bool { return p.touched[c.ID] })
	p.residents[node] = list
	return list
}

// lack returns how much more room node needs for a copy of c, once all planned moves have ended.
func (p *pass) lack(c *placement.Chain, node placement.NodeID) Holdings {
	n, after := p.view.Node(node), p.r.Planned(node).plus(roomFor(p.view, c), 1)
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

// relieves returns the index of the chain whose copy on node makes up most of the lack, and among
// those the smallest. It returns -1 if none helps.
func relieves(chains []*placement.Chain, node placement.NodeID, lack Holdings) int {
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

func roomText(node placement.NodeID, moves []eviction) gateText {
	w := gateText{value: "too little on node " + string(node), limit: "room for the copy", change: "the room is free"}
	w.text = fmt.Sprintf("node %s has room only when copies that are leaving it are gone", node)
	if len(moves) > 0 {
		w.text = fmt.Sprintf("node %s has no room yet: chain %s moves to node %s first", node, moves[0].chain.ID, moves[0].to)
	}
	if len(moves) > 1 {
		w.text += fmt.Sprintf(", and %d more", len(moves)-1)
	}
	return w
}
