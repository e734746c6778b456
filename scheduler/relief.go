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

// MayRelieve reports whether another copy may leave node because of its run queue or memory. If not, the node
// waits for the effect of those that have left (docs/internals/rules.md#s36).
func (r *Reservations) MayRelieve(node placement.NodeID) bool {
	_, ok := relief.Next(r.view, node, r.plannedNode(node).Relief)
	return ok
}

// plannedNode returns a node whose eviction rounds (Relief and Intake) include the decisions of this pass.
func (r *Reservations) plannedNode(id NodeID) *placement.Node {
	return cmp.Or(r.rounds[id], r.view.Node(id))
}

// countInRounds counts a decision in the eviction rounds of its source and target, as the state machine will.
func (r *Reservations) countInRounds(d *placement.Decision) {
	v, owners := r.view, d.Kind == placement.KindHandOver
	switch {
	case d.Relief:
		from := *r.plannedNode(d.From)
		from.Relief, _ = relief.Next(v, d.From, from.Relief)
		r.rounds[d.From] = &from
	case d.ScoredBy != "" && relief.Paced(v):
		from, to := *r.plannedNode(d.From), *r.plannedNode(d.To)
		from.Relief, _ = relief.Give(v, &from, owners)
		from.Relief.ScoredBy = d.ScoredBy
		to.Intake, _ = relief.Take(v, &to, owners, from.Relief.Base)
		r.rounds[d.From] = &from
		r.rounds[d.To] = &to
	case d.Kind == placement.KindOpenMove && d.Cause == placement.CauseBalance && relief.Recovers(v, r.plannedNode(d.To)):
		to := *r.plannedNode(d.To)
		to.Intake, _ = relief.Take(v, &to, false, relief.Chains(v, d.From, false))
		r.rounds[d.To] = &to
	}
}

// Rests reports whether load balance must not move copies to node now, because the node has given up chains for its
// health or for a user's score (docs/internals/rules.md#s36).
func (r *Reservations) Rests(node placement.NodeID) bool {
	return r.view.Now < relief.RestsUntil(r.view, r.plannedNode(node))
}

// relievesOverload reports whether an eviction for this score component relieves an overloaded node, and so counts
// in the node's eviction round. A slow disk or link also lowers the health, but no move changes that, so there is
// no effect to wait for.
func (p *pass) relievesOverload(node placement.NodeID, component string) bool {
	return component == "health" && p.goals != nil && p.view.FeatureLevel >= feature.Steady &&
		!p.view.Node(node).Slow() && p.reserved.MayRelieve(node)
}

// wakeAfterRounds requests a pass for the next time at which a node may give up or receive copies again.
func (p *pass) wakeAfterRounds() {
	for _, n := range p.index.nodes.nodes {
		p.deferUntil(relief.WaitsUntil(n.Relief))
		p.deferUntil(relief.RestsUntil(p.view, n))
		p.deferUntil(n.Intake.At.Add(relief.Rest))
		if relief.Paced(p.view) {
			p.deferUntil(n.Intake.At.Add(relief.Memory))
			p.deferUntil(n.Relief.At.Add(relief.Memory))
		}
		p.deferUntil(n.CrawlsUntil)
		for _, a := range n.Arrivals {
			p.deferUntil(relief.StaysUntil(a))
		}
	}
}

// ownerHold returns why the scores of users keep the rebalancer from handing c over to n, and until when. fill is
// what n owns, as a share of the mean.
func (p *pass) ownerHold(c *placement.Chain, n *placement.Node, fill float64) (relief.Hold, placement.Time) {
	v, o := p.view, p.view.Owner(c.ID)
	if v.OwnerScore == nil || !relief.Paced(v) || o.Vacant() || v.Node(o.Node) == nil {
		return relief.NotHeld, placement.Never
	}
	r := relief.Refill{
		From: v.Node(o.Node), FromScore: p.scoreAsOwner(c, o.Node),
		To: n, ToScore: p.scoreAsOwner(c, n.ID),
		Floor: v.Config.FloorFor(c.Spec), Gap: v.Config.GapFor(c.Spec), Fill: fill,
	}
	if r.ToScore == scoring.Missing && p.pushed.For(c).Omit(n) {
		r.ToScore = placement.NoScore
	}
	return r.Hold(v)
}

// findHold reports whether only a [relief.Hold] keeps a copy of the chain from a better node, and records the first
// such pair of nodes. The scores do not reveal a hold, because they ignore the nodes to which a copy may not go.
func (r *ruling) findHold() bool {
	p, c := r.p, r.chain
	for _, h := range c.Holders {
		for _, to := range p.index.nodes.open {
			if p.view.Node(h.Node) == nil || p.ignores(c, h.Node) || p.ignores(c, to) {
				continue
			}
			r.hold, r.retryAt = p.goals.Withheld(c.ID, h.Node, to)
			if r.hold != relief.NotHeld {
				r.from, r.to = h.Node, to
				return true
			}
		}
	}
	return false
}

// holdText describes the hold that keeps load balancing from moving chains to the ruling's target.
func (r *ruling) holdText() checkText {
	left := r.p.timeUntil(r.retryAt)
	desc := checkText{value: "held back", limit: "may be filled", change: left + " have passed"}
	var why string
	switch r.hold {
	case relief.Resting:
		cause := "its run queue or memory"
		if by := r.p.view.Node(r.to).Relief.ScoredBy; by != "" {
			cause = "the scores of " + by
		}
		why = fmt.Sprintf("it has given up chains because of %s, and rests for another %s", cause, left)
	case relief.NearFloor:
		why = fmt.Sprintf("its score is below %v, and below that of node %s (evict_share)", r.floor+r.gap, r.from)
		desc.change = fmt.Sprintf("node %s scores %v, or as much as node %s", r.to, r.floor+r.gap, r.from)
	case relief.JustTaken:
		why = fmt.Sprintf("node %s scores higher, and keeps what it has taken for another %s (evict_share)",
			r.from, left)
	default:
		why = fmt.Sprintf("scores have made the nodes uneven, and that stands for another %s (evict_share)", left)
	}
	desc.text = fmt.Sprintf("load balance does not fill node %s: %s", r.to, why)
	return desc
}

// overloadText says why the poor health of a node does not move its copy of c, with the name of that check. It returns
// "" if nothing holds the copy back.
func (p *pass) overloadText(c *placement.Chain) (check string, desc checkText) {
	for _, h := range c.Holders {
		n := p.view.Node(h.Node)
		if n == nil || p.ignores(c, n.ID) {
			continue
		}
		suspects := relief.Suspects(p.view, n)
		if k := slices.IndexFunc(suspects, func(a placement.Arrival) bool { return a.Chain == c.ID }); k >= 0 {
			desc.text = fmt.Sprintf("the overload of node %s has followed the chain to node %s, so the chain stays there",
				suspects[k].From, n.ID)
			desc.change = fmt.Sprintf("node %s recovers, or an operator moves the chain", n.ID)
			return GateSuspect, desc
		}
		health, _ := relief.Sampled(n, p.Facts).Health()
		onlyScored := n.Relief.ScoredBy != "" && health >= p.view.Config.FloorFor(c.Spec).Float()
		if onlyScored || p.reserved.MayRelieve(n.ID) {
			continue
		}
		desc.text = fmt.Sprintf("node %s gives up copies in rounds because of its run queue or memory, "+
			"and waits for the effect of the last round", n.ID)
		desc.change = fmt.Sprintf("the moves off node %s have ended, and that has not helped", n.ID)
		if until := relief.WaitsUntil(n.Relief); p.Now < until {
			desc.change = fmt.Sprintf("%s have passed, and node %s has not recovered", p.timeUntil(until), n.ID)
		}
		return GateRelief, desc
	}
	return "", desc
}
