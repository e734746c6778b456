package scheduler

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/placement"
)

// While the loads of owned chains vary, hand-overs keep taking them from copy to copy. Where such a load is at
// the moment then says little about where copies belong, however long the load itself has been averaged. So a
// move for load must also pay if each copy takes an equal share of its chain's load, which no hand-over changes.

// sharedLead is how much more the victim must have than the target with the copy, as in package scorer.
const sharedLead = 0.04

// shares returns by how much equal shares would raise the planned weight of each node, or nil if hand-overs have
// no reason to go on.
func (p *pass) shares() map[placement.NodeID]int64 {
	if !p.sharesKnown && p.view.Loads.Variation > 0 && p.view.NodesOwn() {
		p.shared = p.findShares()
	}
	p.sharesKnown = true
	return p.shared
}

func (p *pass) findShares() map[placement.NodeID]int64 {
	more := map[placement.NodeID]int64{}
	p.view.Loads.Chains.Ascend("", func(id placement.ChainID, average placement.Load) bool {
		c := p.view.Chain(id)
		if !c.Spec.Owned || c.Spec.Desired == 1 {
			return true
		}
		for node := range planned(c) {
			like := node
			if m := c.Rebalance(); m != nil && m.To == node && m.From == average.Owner {
				like = m.From // an owner moves with its copy
			}
			more[node] += p.shareOf(c) - p.view.WeightOn(c, like)
		}
		return true
	})
	if len(more) == 0 {
		return nil
	}
	return more
}

// shareOf returns the mean weight of the copies of c.
func (p *pass) shareOf(c *placement.Chain) int64 {
	other := p.view.WeightOn(c, "")
	if load, measured := p.view.Measured(c.ID); measured && c.Spec.Owned {
		return other + p.view.Loads.OwnerWeight(load)/int64(c.Spec.Desired)
	}
	return other
}

// moveShare follows a move that the pass has opened.
func (p *pass) moveShare(c *placement.Chain, from, to placement.NodeID) {
	if p.shared != nil {
		more := p.shareOf(c) - p.view.WeightOn(c, from)
		p.shared[from] -= more
		p.shared[to] += more
	}
}

// precedesHandOvers reports whether the copy need not wait for hand-overs, which level the load without copying.
// They take only a moment, unless copies follow slow averages. Then a goal above level does not wait for them.
func (r *ruling) precedesHandOvers() bool {
	p := r.p
	return !p.handOversHelp(r.from) || (p.averaged() && p.ranker != nil && p.ranker.Outranked(r.chain.ID, r.from, r.from))
}

// outlastsHandOvers reports whether the move would still pay after the next hand-overs.
func (r *ruling) outlastsHandOvers() bool {
	p := r.p
	more := p.shares()
	if more == nil || r.limiting().Name != LoadAxis {
		return true
	}
	size := sizes(p.view, p.index.nodes.open)
	from := float64(p.r.Load(r.from)+more[r.from]) / size(r.from)
	to := float64(p.r.Load(r.to)+more[r.to]+p.shareOf(r.chain)) / size(r.to)
	return from-to > sharedLead*from
}

func (r *ruling) lastingText() gateText {
	if r.p.pool != nil {
		return gateText{text: whyStarting}
	}
	if r.to == "" {
		text := fmt.Sprintf("node %s first hands over chains that it owns, which lowers its load without a copy", r.from)
		return gateText{text: text, change: "these hand-overs are done"}
	}
	text := fmt.Sprintf("node %s has more load than node %s only with the present owners, which hand-overs change",
		r.from, r.to)
	return gateText{text: text, change: "the loads of the owned chains become steady"}
}
