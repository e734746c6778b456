package scheduler

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Most of an owned chain's load is on its owner, and while loads vary, hand-overs keep changing the owners. Suppose
// n1 is busier than n2 only because it owns a hot chain at the moment. Copying data from n1 to n2 would be wasted
// as soon as n1 hands that chain over. So a move for load must also help if each chain's load is shared equally
// among its copies, a figure that no hand-over changes.

// loadMarginMin is the margin that a move for load needs: the target's new load must be this fraction below the
// source's old load. Package scorer has the same margin.
const loadMarginMin = 0.04

// equalShareDeltas returns how each node's planned load would change if every owned chain's load were shared
// equally among its copies. It returns nil if loads are steady, or if no measured chain can be handed over.
func (p *pass) equalShareDeltas() map[placement.NodeID]int64 {
	if !p.shareDeltasCached && p.view.Loads.Variation > 0 && p.view.NodesOwn() {
		p.shareDeltas = p.computeShareDeltas()
	}
	p.shareDeltasCached = true
	return p.shareDeltas
}

func (p *pass) computeShareDeltas() map[placement.NodeID]int64 {
	more := map[placement.NodeID]int64{}
	p.view.Loads.Chains.Ascend("", func(id placement.ChainID, average placement.Load) bool {
		c := p.view.Chain(id)
		if !c.Spec.Owned || c.Spec.Desired == 1 {
			return true
		}
		for node := range plannedNodes(c) {
			weightFrom := node
			if m := c.Rebalance(); m != nil && m.To == node && m.From == average.Owner {
				weightFrom = m.From // an owner moves with its copy
			}
			more[node] += p.meanCopyWeight(c) - p.view.WeightOn(c, weightFrom)
		}
		return true
	})
	if len(more) == 0 {
		return nil
	}
	return more
}

// meanCopyWeight returns the mean weight of the copies of c.
func (p *pass) meanCopyWeight(c *placement.Chain) int64 {
	other := p.view.WeightOn(c, "")
	if load, measured := p.view.Measured(c.ID); measured && c.Spec.Owned {
		return other + p.view.Loads.OwnerWeight(load)/int64(c.Spec.Desired)
	}
	return other
}

// updateShareDeltas accounts for a newly opened move in the cached result of equalShareDeltas.
func (p *pass) updateShareDeltas(c *placement.Chain, from, to placement.NodeID) {
	if p.shareDeltas != nil {
		more := p.meanCopyWeight(c) - p.view.WeightOn(c, from)
		p.shareDeltas[from] -= more
		p.shareDeltas[to] += more
	}
}

// mayPrecedeHandOvers reports whether the copy may move without waiting for hand-overs, which even out the load
// without copying data. Normally they take only a moment, so the copy waits for any that would help. If copies are
// placed by long-term averages, the wait is longer, so a move for a higher-priority goal than even load goes ahead.
func (r *ruling) mayPrecedeHandOvers() bool {
	p := r.p
	if r.isAboutToOwn() {
		return false
	}
	return !p.handOversHelp(r.from) ||
		(p.usesAverages() && p.goals != nil && p.goals.Outranked(r.chain.ID, r.from, r.from))
}

// isAboutToOwn reports whether the victim's node is taking the chain over to even out measured loads.
//
// The owner's load counts on that node as soon as the hand-over begins. If the copy left because of that load, the
// hand-over would fail, the load would return to the old owner, and the copy would come back, without end.
func (r *ruling) isAboutToOwn() bool {
	if _, measured := r.p.view.Measured(r.chain.ID); !measured {
		return false
	}
	o := r.p.view.Owner(r.chain.ID)
	return !o.Vacant() && o.Yielding == placement.YieldBalance && o.To == r.from
}

// helpsAfterHandOvers reports whether the move would still even out the load after owners have changed. Moves for
// other reasons than load always pass.
func (r *ruling) helpsAfterHandOvers() bool {
	p := r.p
	more := p.equalShareDeltas()
	if more == nil || r.limitingComponent().Name != LoadAxis {
		return true
	}
	size := relativeCapacities(p.view, p.index.nodes.openNodes)
	from := float64(p.reservations.Load(r.from)+more[r.from]) / size(r.from)
	to := float64(p.reservations.Load(r.to)+more[r.to]+p.meanCopyWeight(r.chain)) / size(r.to)
	return from-to > loadMarginMin*from
}

func (r *ruling) temporaryLoadText() checkText {
	if r.p.pool != nil {
		return checkText{text: startingText}
	}
	if r.isAboutToOwn() {
		return checkText{text: fmt.Sprintf("node %s is taking the chain over", r.from), remedy: "the hand-over is done"}
	}
	if r.to == "" {
		text := fmt.Sprintf("node %s first hands over chains that it owns, which lowers its load without a copy", r.from)
		return checkText{text: text, remedy: "these hand-overs are done"}
	}
	text := fmt.Sprintf("node %s has more load than node %s only with the present owners, which hand-overs change",
		r.from, r.to)
	return checkText{text: text, remedy: "the loads of the owned chains become steady"}
}
