package primaries

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file chooses between copies whose data was replaced from outside: by an older state of a volume, or by a
// file of another cluster (docs/internals/rules.md#r12).

// choice is a grant that is being planned.
type choice struct {
	best      *placement.Seal // nil = the chain waits
	seals     []placement.Seal
	reason    string
	keep      bool // see [fsm.GrantPrimary]
	unwritten bool
}

// watchCeilings ends the token of a primary that lacks writes which an earlier one has lost. Only at the next
// grant do the seals tell whether clients have written since.
func (x *pass) watchCeilings(c *placement.Chain, o *placement.Owner) {
	if o.Yielding == "" && x.aboveCeiling(c, o.Replication) != nil {
		x.add("a replica has writes that a primary has lost", &fsm.HandOver{Chain: c.ID, Cause: placement.YieldImpaired})
	}
}

// aboveCeiling returns the highest copy that is above a ceiling of r and could lead, or nil.
func (x *pass) aboveCeiling(c *placement.Chain, r *placement.Replication) (best *placement.Seal) {
	for _, ceiling := range r.Ceilings {
		for _, node := range ceiling.Nodes {
			s := x.Standings.Of(c.ID, node)
			if s == nil || s.Sealed == 0 || r.Exceeded(node, s.Position) == nil || !x.canOwn(c, node) {
				continue
			}
			if best == nil || higher(s.Position, &best.Position) {
				best = &placement.Seal{Node: node, Address: s.Address, Position: *s.Position}
			}
		}
	}
	return best
}

// chooseBranch corrects the choice of an ordinary failover if the seals contradict the history of the chain.
func (x *pass) chooseBranch(c *placement.Chain, o *placement.Owner, g choice) choice {
	if x.View.FeatureLevel < feature.Ceilings {
		return g
	}
	r := o.Replication
	if slices.ContainsFunc(g.seals, func(s placement.Seal) bool { return s.Position.Token > r.Seal }) {
		return x.chooseAmongForeign(c, o, g)
	}
	g.unwritten = x.isUnwritten(c, r, g.best.Position)
	ahead := x.aboveCeiling(c, &placement.Replication{Ceilings: r.CeilingsAfter(g.seals, g.best.Position)})
	if ahead == nil {
		return g
	}
	if s := x.Standings.Of(c.ID, ahead.Node); s == nil || s.Sealed < r.Seal {
		return choice{}
	}
	g.reason = fmt.Sprintf("the data of a primary went back in time, and node %s has the lost writes", ahead.Node)
	if higher(&g.best.Position, &ahead.Position) && (!g.unwritten || higher(r.Written, &ahead.Position)) {
		g.reason += "; clients may have written since"
		g.keep = true
		return g
	}
	if !slices.ContainsFunc(g.seals, func(s placement.Seal) bool { return s.Node == ahead.Node }) {
		g.seals = append(g.seals, *ahead) // it has left the members
	}
	g.best = ahead
	g.unwritten = false
	return g
}

// chooseAmongForeign is chooseBranch if a seal has a token that the chain has never had. Such data replaces the
// chain's own only if no client has written to that.
func (x *pass) chooseAmongForeign(c *placement.Chain, o *placement.Owner, g choice) choice {
	r := o.Replication
	g.reason = "a copy has data of another cluster"
	g.keep = true
	written := slices.DeleteFunc(slices.Clone(g.seals), func(s placement.Seal) bool {
		return s.Position.Token > r.Seal || (x.isUnwritten(c, r, s.Position) && *r.Written == placement.Position{})
	})
	if own := x.leastLoss(c, o, written); own != nil {
		g.best = own
	} else if len(written) > 0 && x.before(max(o.Since, x.Listening).Add(x.View.LeaseTTL())) {
		return choice{} // a node that has just started seals before it can own
	}
	return g
}

// isUnwritten reports whether a copy at p is known to have no write of a client after r.Written.
func (x *pass) isUnwritten(c *placement.Chain, r *placement.Replication, p placement.Position) bool {
	if r.From == nil || r.Written == nil {
		return false
	}
	tokenOnly := placement.Position{Token: r.Seal, Offset: r.From.Offset + 1}
	if p == tokenOnly || !higher(&p, r.From) {
		return true
	}
	s := x.Standings.Of(c.ID, r.Primary)
	return s != nil && s.Unwritten && s.Sealed >= r.Seal && p.Token == r.Seal && !higher(&p, s.Position)
}
