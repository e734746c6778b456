package scheduler

import (
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
)

// findEarlier finds the chains to which the exception for arriving workers applies (docs/internals/rules.md#w18).
// They got their owners before the last arrival, so each moves at most once for it. Whoever has supplied scores
// or set a cooldown relies on the plain rule.
func (x *projection) findEarlier(in *Input) {
	if x.facts == nil || x.facts.Arrived == placement.Never || x.state.FeatureLevel < feature.Steady {
		return
	}
	usersScorer := in.Scorer == nil || in.Watch != nil || in.Scorer.Traits().Name != builtIn
	// A pool and a chain record whether their cooldown was set. The configuration has only the value.
	cooldownSet := x.pool.Policy().Cooldown != 0 || in.Config.Cooldown != placement.DefaultConfig().Cooldown
	if usersScorer || cooldownSet {
		return
	}
	pushed := scoring.PushedIn(&x.view, x.now)
	x.earlier = map[ChainID]bool{}
	x.state.MembersOf(x.pool.ID).Chains.Ascend("", func(id ChainID, _ struct{}) bool {
		c, o := x.state.Chain(id), x.state.Owner(id)
		if !o.Vacant() && o.Since < x.facts.Arrived && c.Spec.Cooldown == nil && len(pushed.For(c)) == 0 {
			x.earlier[id] = true
		}
		return true
	})
}

// skipsCooldown reports whether a chain is in its cooldown, but may move for an arriving worker. x may be nil.
func (x *projection) skipsCooldown(id ChainID) bool {
	return x != nil && x.earlier[id] && x.facts.Uneven && x.now < x.state.CoolingUntil(x.state.Chain(id))
}

// forArrival reports whether an eviction falls under the exception.
func (x *projection) forArrival(d *placement.Decision) bool {
	return d.Cause == placement.CauseBalance && x.earlier[d.Chain]
}

// cooldownText describes the gate of the cooldown.
func (p *pass) cooldownText(c *placement.Chain) gateText {
	if p.pool.skipsCooldown(c.ID) {
		return gateText{
			text: "the chain last moved before a worker arrived, so its cooldown does not count while the pool is " +
				"that uneven, and has no --cooldown of its own",
			value: "0s left", limit: "0s",
		}
	}
	return p.untilText(c.LastRebalance, p.view.CoolingUntil(c), "cooldown")
}
