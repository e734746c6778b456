package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
)

// MayRelieve reports whether another copy may be evicted from the node because its CPU or memory is overloaded. If
// not, the node is waiting for the effect of earlier evictions (docs/internals/rules.md#s36).
func (r *Reservations) MayRelieve(node placement.NodeID) bool {
	_, ok := relief.Next(r.view, node, r.plannedNode(node).Relief)
	return ok
}

// plannedNode returns a node whose eviction rounds (Relief and Intake) include the decisions of this pass.
func (r *Reservations) plannedNode(id NodeID) *placement.Node {
	return cmp.Or(r.evictionRoundNodes[id], r.view.Node(id))
}

// countInEvictionRounds counts a decision in the eviction rounds of its source and target, as the state machine will.
func (r *Reservations) countInEvictionRounds(d *placement.Decision) {
	v, owners := r.view, d.Kind == placement.KindHandOver
	switch {
	case d.Relief:
		from := *r.plannedNode(d.From)
		from.Relief, _ = relief.Next(v, d.From, from.Relief)
		r.evictionRoundNodes[d.From] = &from
	case d.ScoredBy != "" && relief.Paced(v):
		from, to := *r.plannedNode(d.From), *r.plannedNode(d.To)
		from.Relief, _ = relief.Give(v, &from, owners)
		from.Relief.ScoredBy = d.ScoredBy
		to.Intake, _ = relief.Take(v, &to, owners, from.Relief.Base)
		r.evictionRoundNodes[d.From] = &from
		r.evictionRoundNodes[d.To] = &to
	case d.Kind == placement.KindOpenMove && d.Cause == placement.CauseBalance && relief.Recovers(v, r.plannedNode(d.To)):
		to := *r.plannedNode(d.To)
		to.Intake, _ = relief.Take(v, &to, false, relief.Chains(v, d.From, false))
		r.evictionRoundNodes[d.To] = &to
	}
}

// Rests reports whether load balancing must not refill the node yet, because the node has recently given up chains
// for poor health or a user's low score (docs/internals/rules.md#s36).
func (r *Reservations) Rests(node placement.NodeID) bool {
	return r.view.Now < relief.RestsUntil(r.view, r.plannedNode(node))
}

// relievesOverload reports whether an eviction for this score component relieves an overloaded node, and so counts
// in the node's eviction round. A slow disk or link also lowers the health, but no move changes that, so there is
// no effect to wait for.
func (p *pass) relievesOverload(node placement.NodeID, component string) bool {
	return component == "health" && p.goals != nil && p.view.FeatureLevel >= feature.Steady &&
		!p.view.Node(node).Slow() && p.reservations.MayRelieve(node)
}

// wakeAfterEvictionRounds requests a pass for the next time at which a node may give up or receive copies again.
func (p *pass) wakeAfterEvictionRounds() {
	for _, n := range p.index.nodes.nodes {
		p.deferUntil(relief.WaitsUntil(n.Relief))
		p.deferUntil(relief.RestsUntil(p.view, n))
		p.deferUntil(n.Intake.At.Add(relief.Rest))
		p.deferUntil(n.CrawlsUntil)
		for _, a := range n.Arrivals {
			p.deferUntil(relief.StaysUntil(a))
		}
	}
}

// handOverHold returns why user-supplied scores keep the rebalancer from handing the chain over to the node, and
// until when.
func (p *pass) handOverHold(c *placement.Chain, n *placement.Node) (relief.Hold, placement.Time) {
	v, o := p.view, p.view.Owner(c.ID)
	if v.OwnerScore == nil || !relief.Paced(v) || o.Vacant() || v.Node(o.Node) == nil {
		return relief.NotHeld, placement.Never
	}
	r := relief.Refill{
		From: v.Node(o.Node), FromScore: p.scoreAsOwner(c, o.Node),
		To: n, ToScore: p.scoreAsOwner(c, n.ID),
		Floor: v.Config.FloorFor(c.Spec), Gap: v.Config.GapFor(c.Spec),
	}
	if r.ToScore == scoring.Missing && p.pushedScores.For(c).Omit(n) {
		r.ToScore = placement.NoScore
	}
	return r.Hold(v)
}

// findRefillHold looks for a copy that would move to a better node, if filling that node were not on hold; see
// [relief.Hold]. It records the first such source and target, and reports whether it found any. The scores cannot
// show this case, because they ignore nodes that are on hold.
func (r *ruling) findRefillHold() bool {
	p, c := r.p, r.chain
	for _, h := range c.Holders {
		for _, to := range p.index.nodes.openNodes {
			if p.view.Node(h.Node) == nil || p.skipsNode(c, h.Node) || p.skipsNode(c, to) {
				continue
			}
			r.refillHold, r.retryAt = p.goals.Withheld(c.ID, h.Node, to)
			if r.refillHold != relief.NotHeld {
				r.from, r.to = h.Node, to
				return true
			}
		}
	}
	return false
}

// refillHoldText describes the hold that keeps load balancing from moving chains to the ruling's target.
func (r *ruling) refillHoldText() checkText {
	left := r.p.timeUntil(r.retryAt)
	desc := checkText{value: "held back", limit: "may be filled", remedy: left + " have passed"}
	var why string
	switch r.refillHold {
	case relief.Resting:
		cause := "its run queue or memory"
		if by := r.p.view.Node(r.to).Relief.ScoredBy; by != "" {
			cause = "the scores of " + by
		}
		why = fmt.Sprintf("it has given up chains because of %s, and rests for another %s", cause, left)
	case relief.NearFloor:
		why = fmt.Sprintf("its score is below %v, and below that of node %s (evict_share)", r.floor+r.gap, r.from)
		desc.remedy = fmt.Sprintf("node %s scores %v, or as much as node %s", r.to, r.floor+r.gap, r.from)
	default: // relief.JustTaken
		why = fmt.Sprintf("node %s scores higher, and keeps what it has taken for another %s (evict_share)",
			r.from, left)
	}
	desc.text = fmt.Sprintf("load balance does not fill node %s: %s", r.to, why)
	return desc
}

// overloadText explains why the chain's copy stays on a node with poor health, and names the check that keeps it
// there. The name is "" if nothing holds the copy back.
func (p *pass) overloadText(c *placement.Chain) (check string, desc checkText) {
	for _, h := range c.Holders {
		n := p.view.Node(h.Node)
		if n == nil || p.skipsNode(c, n.ID) {
			continue
		}
		suspects := relief.Suspects(p.view, n)
		if k := slices.IndexFunc(suspects, func(a placement.Arrival) bool { return a.Chain == c.ID }); k >= 0 {
			desc.text = fmt.Sprintf("the overload of node %s has followed the chain to node %s, so the chain stays there",
				suspects[k].From, n.ID)
			desc.remedy = fmt.Sprintf("node %s recovers, or an operator moves the chain", n.ID)
			return GateSuspect, desc
		}
		health, _ := relief.Sampled(n, p.Facts).Health()
		onlyScored := n.Relief.ScoredBy != "" && health >= p.view.Config.FloorFor(c.Spec).Float()
		if onlyScored || p.reservations.MayRelieve(n.ID) {
			continue
		}
		desc.text = fmt.Sprintf("node %s gives up copies in rounds because of its run queue or memory, "+
			"and waits for the effect of the last round", n.ID)
		desc.remedy = fmt.Sprintf("the moves off node %s have ended, and that has not helped", n.ID)
		if until := relief.WaitsUntil(n.Relief); p.Now < until {
			desc.remedy = fmt.Sprintf("%s have passed, and node %s has not recovered", p.timeUntil(until), n.ID)
		}
		return GateRelief, desc
	}
	return "", desc
}
