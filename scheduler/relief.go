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
	_, ok := relief.Next(r.view, node, r.node(node).Relief)
	return ok
}

// node returns a node with the rounds that the decisions of the pass leave it with.
func (r *Reservations) node(id NodeID) *placement.Node { return cmp.Or(r.rounds[id], r.view.Node(id)) }

// countInRounds counts a decision in the rounds of its nodes, as the state machine will.
func (r *Reservations) countInRounds(d *placement.Decision) {
	v, owners := r.view, d.Kind == placement.KindHandOver
	switch {
	case d.Relief:
		from := *r.node(d.From)
		from.Relief, _ = relief.Next(v, d.From, from.Relief)
		r.rounds[d.From] = &from
	case d.ScoredBy != "" && relief.Paced(v):
		from, to := *r.node(d.From), *r.node(d.To)
		from.Relief, _ = relief.Give(v, &from, owners)
		from.Relief.ScoredBy = d.ScoredBy
		to.Intake, _ = relief.Take(v, &to, owners, from.Relief.Base)
		r.rounds[d.From] = &from
		r.rounds[d.To] = &to
	case d.Kind == placement.KindOpenMove && d.Cause == placement.CauseBalance && relief.Recovers(v, r.node(d.To)):
		to := *r.node(d.To)
		to.Intake, _ = relief.Take(v, &to, false, relief.Chains(v, d.From, false))
		r.rounds[d.To] = &to
	}
}

// Rests reports whether load balance must not move copies to node now, because the node has given up chains for its
// health or for a user's score (docs/internals/rules.md#s36).
func (r *Reservations) Rests(node placement.NodeID) bool {
	return r.view.Now < relief.RestsUntil(r.view, r.node(node))
}

// isRelief reports whether a copy that leaves node because of that axis counts in the node's round. A slow disk
// or link also lowers the health, but no move changes that, so there is no effect to wait for.
func (p *pass) isRelief(node placement.NodeID, axis string) bool {
	return axis == "health" && p.ranker != nil && p.view.FeatureLevel >= feature.Steady &&
		!p.view.Node(node).Slow() && p.r.MayRelieve(node)
}

// wakeReliefs requests passes for the times at which nodes may give up copies again, and get some.
func (p *pass) wakeReliefs() {
	for _, n := range p.index.nodes.nodes {
		p.cooling(relief.WaitsUntil(n.Relief))
		p.cooling(relief.RestsUntil(p.view, n))
		p.cooling(n.Intake.At.Add(relief.Rest))
		if relief.Paced(p.view) {
			p.cooling(n.Intake.At.Add(relief.Memory))
			p.cooling(n.Relief.At.Add(relief.Memory))
		}
		p.cooling(n.CrawlsUntil)
		for _, a := range n.Arrivals {
			p.cooling(relief.StaysUntil(a))
		}
	}
}

// ownerHold returns why the scores of users keep balance from handing c over to n, and until when. fill is what n
// owns, as a share of the mean.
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

// findHold reports whether only a hold keeps a copy of the chain from a better node, and takes the first such pair.
// The scores do not show it, because they leave out the nodes to which a copy may not go.
func (r *ruling) findHold() bool {
	p, c := r.p, r.chain
	for _, h := range c.Holders {
		for _, to := range p.index.nodes.open {
			if p.view.Node(h.Node) == nil || p.ignores(c, h.Node) || p.ignores(c, to) {
				continue
			}
			r.hold, r.until = p.ranker.Withheld(c.ID, h.Node, to)
			if r.hold != relief.NotHeld {
				r.from, r.to = h.Node, to
				return true
			}
		}
	}
	return false
}

// holdText says why load balance brings no chain from one node of the ruling to the other.
func (r *ruling) holdText() gateText {
	left := r.p.span(r.until)
	w := gateText{value: "held back", limit: "may be filled", change: left + " have passed"}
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
		w.change = fmt.Sprintf("node %s scores %v, or as much as node %s", r.to, r.floor+r.gap, r.from)
	case relief.JustTaken:
		why = fmt.Sprintf("node %s scores higher, and keeps what it has taken for another %s (evict_share)",
			r.from, left)
	default:
		why = fmt.Sprintf("scores have made the nodes uneven, and that stands for another %s (evict_share)", left)
	}
	w.text = fmt.Sprintf("load balance does not fill node %s: %s", r.to, why)
	return w
}

// overloadText says why the poor health of a node does not move its copy of c, with the name of that gate. It returns
// "" if nothing holds the copy back.
func (p *pass) overloadText(c *placement.Chain) (gate string, w gateText) {
	for _, h := range c.Holders {
		n := p.view.Node(h.Node)
		if n == nil || p.ignores(c, n.ID) {
			continue
		}
		suspects := relief.Suspects(p.view, n)
		if k := slices.IndexFunc(suspects, func(a placement.Arrival) bool { return a.Chain == c.ID }); k >= 0 {
			w.text = fmt.Sprintf("the overload of node %s has followed the chain to node %s, so the chain stays there",
				suspects[k].From, n.ID)
			w.change = fmt.Sprintf("node %s recovers, or an operator moves the chain", n.ID)
			return GateSuspect, w
		}
		health, _ := relief.Sampled(n, p.Facts).Health()
		onlyScored := n.Relief.ScoredBy != "" && health >= p.view.Config.FloorFor(c.Spec).Float()
		if onlyScored || p.r.MayRelieve(n.ID) {
			continue
		}
		w.text = fmt.Sprintf("node %s gives up copies in rounds because of its run queue or memory, "+
			"and waits for the effect of the last round", n.ID)
		w.change = fmt.Sprintf("the moves off node %s have ended, and that has not helped", n.ID)
		if until := relief.WaitsUntil(n.Relief); p.Now < until {
			w.change = fmt.Sprintf("%s have passed, and node %s has not recovered", p.span(until), n.ID)
		}
		return GateRelief, w
	}
	return "", w
}
