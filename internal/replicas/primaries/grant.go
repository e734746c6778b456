package primaries

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// How long a vacant chain waits for more seals than it needs.
const (
	sealWait  = 500 * time.Millisecond // a higher position, or a better node, may follow
	firstWait = 2 * time.Second        // for the servers of a new chain to start
	stallWait = 2 * time.Second        // before a primary that has stalled gets the chain again
	lossWait  = 2 * time.Second        // with 0 acks, before writes are given up
)

// grant gives a vacant chain a primary, if it can have one now (docs/internals/rules.md#r2).
func (x *pass) grant(c *placement.Chain, o *placement.Owner) {
	r, seals := o.Replication, x.View.Seals(c, x.Standings)
	since := max(o.Since, x.Listening)
	wait, reason := sealWait, "its seal proves that it has every confirmed write"
	if len(r.Members) == 0 {
		wait, reason = firstWait, "it is the first primary"
	}
	best := x.nextPrimary(c, seals, "")
	if x.planner.hasStalled(o) { // it has the highest position, and would stall again
		if other := x.nextPrimary(c, seals, r.Primary); other != nil || x.before(since.Add(stallWait)) {
			best = other
		}
	}
	lossy := best == nil && r.Acks == 0 && !r.Doubted && len(r.Members) > 0
	if lossy {
		best = x.leastLoss(c, o, seals)
	}
	switch {
	case best == nil:
		return
	case lossy:
		if x.before(since.Add(lossWait)) {
			return
		}
		reason = x.describeLoss(c, r, best, seals)
	case best.Node == o.To && !slices.ContainsFunc(seals, func(s placement.Seal) bool { return s.Position.Compare(best.Position) > 0 }):
	case x.expectsMore(c, r) && x.before(since.Add(wait)):
		return
	}
	g := x.chooseBranch(c, o, choice{best: best, seals: seals, reason: reason})
	best = g.best
	if best == nil {
		return
	}
	if b := o.BackedOff(best.Node, x.Now); b != nil && x.before(o.Since.Add(b.RetryPause())) {
		return // all candidates gave it up
	}
	op := grantOf(x.View, c.ID, best.Node, best.Address, g.seals)
	op.AllowLoss = lossy || !r.MayLead(best.Node, g.seals)
	op.Keep = g.keep
	op.Unwritten = g.unwritten
	x.add(g.reason, op)
	x.granted[best.Node]++
	x.planner.noteGrant(o, best.Node, x.Now)
}

// canOwn reports whether a node with a seal of c could promote its copy now.
func (x *pass) canOwn(c *placement.Chain, node placement.NodeID) bool {
	n, s := x.View.Node(node), x.Standings.Of(c.ID, node)
	return s.Fresh(x.Now) && s.Error == "" && x.View.MayRunPrimary(c.ID, node).OK() && x.Renewed(n) && !x.Down.On(n)
}

// expectsMore reports whether another candidate for c is likely to appear soon. A new leader has heard
// neither standings nor renewals yet, so it expects every live node.
func (x *pass) expectsMore(c *placement.Chain, r *placement.Replication) bool {
	asked, newLeader := r.Asked(c), x.Now.Sub(x.Listening) < x.View.LeaseTTL()/2
	if len(r.Members) == 0 && len(asked) < c.Spec.Desired {
		return true
	}
	return slices.ContainsFunc(asked, func(node placement.NodeID) bool {
		n, s := x.View.Node(node), x.Standings.Of(c.ID, node)
		switch {
		case n == nil || n.State != placement.NodeAlive || x.Down.On(n) || s != nil && s.Error != "":
			return false
		case s == nil || s.Sealed < r.Seal:
			return newLeader || x.Renewed(n)
		}
		return newLeader && s.Position != nil && !x.Renewed(n)
	})
}

// leastLoss returns the best seal that is not empty, for a chain with 0 acks (docs/internals/rules.md#r7).
func (x *pass) leastLoss(c *placement.Chain, o *placement.Owner, seals []placement.Seal) *placement.Seal {
	var best *placement.Seal
	owned := func(s *placement.Seal) int {
		if s.Node == o.To {
			return -1
		}
		return x.View.OwnedOn(s.Node).Len() + x.granted[s.Node]
	}
	for i := range seals {
		s := &seals[i]
		if s.Position == (placement.Position{}) || !x.canOwn(c, s.Node) {
			continue
		}
		if best == nil || s.Position.Compare(best.Position) > 0 || s.Position == best.Position && owned(s) < owned(best) {
			best = s
		}
	}
	return best
}

// describeLoss says how much may be lost if best becomes the primary.
func (x *pass) describeLoss(c *placement.Chain, r *placement.Replication, best *placement.Seal, seals []placement.Seal) string {
	var silent []string
	most, on := best.Position, best.Node
	for _, m := range r.Members {
		if !slices.ContainsFunc(seals, func(s placement.Seal) bool { return s.Node == m.Node }) {
			silent = append(silent, string(m.Node))
		}
		if s := x.Standings.Of(c.ID, m.Node); s != nil && higher(s.Position, &most) {
			most, on = *s.Position, m.Node
		}
	}
	text := fmt.Sprintf("acks is 0, and writes after %v may be lost", best.Position)
	switch {
	case on == best.Node:
		text += ": no copy is known to have had more"
	case most.Token == best.Position.Token:
		text += fmt.Sprintf(": node %s was at least %d ahead", on, most.Offset-best.Position.Offset)
	default:
		text += fmt.Sprintf(": node %s had reached %v", on, most)
	}
	if len(silent) > 0 {
		text += "; no seal from " + strings.Join(silent, ", ")
	}
	return text
}
