package scheduler

import (
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
)

// findOwnedBeforeArrival finds the chains that got their owners before the last worker arrived. These chains may
// skip their cooldown to fill the new worker (docs/internals/rules.md#w18). A chain that moves gets a newer owner,
// so it skips at most one cooldown per arrival. There is no such exception where a user has supplied scores or set
// a cooldown, because that user relies on the plain rule.
func (x *poolProjection) findOwnedBeforeArrival(in *Input) {
	if x.telemetry == nil || x.telemetry.Arrived == placement.Never || x.clusterView.FeatureLevel < feature.Steady {
		return
	}
	usersScorer := in.Scorer == nil || in.Watch != nil || in.Scorer.Traits().Name != builtInName
	// A pool and a chain record whether a user has set their cooldown. The cluster's configuration does not, so
	// compare its cooldown with the default.
	cooldownSet := x.pool.Policy().Cooldown != 0 || in.Config.Cooldown != placement.DefaultConfig().Cooldown
	if usersScorer || cooldownSet {
		return
	}
	pushed := scoring.PushedIn(&x.view, x.now)
	x.ownedBeforeArrival = map[ChainID]bool{}
	x.clusterView.MembersOf(x.pool.ID).Chains.Ascend("", func(id ChainID, _ struct{}) bool {
		c, o := x.clusterView.Chain(id), x.clusterView.Owner(id)
		if !o.Vacant() && o.Since < x.telemetry.Arrived && c.Spec.Cooldown == nil && len(pushed.For(c)) == 0 {
			x.ownedBeforeArrival[id] = true
		}
		return true
	})
}

// skipsCooldown reports whether a chain is in its cooldown, but may still move to fill a newly arrived worker. It
// returns false on a nil projection.
func (x *poolProjection) skipsCooldown(id ChainID) bool {
	return x != nil && x.ownedBeforeArrival[id] && x.telemetry.Uneven &&
		x.now < x.clusterView.CoolingUntil(x.clusterView.Chain(id))
}

// isForArrival reports whether an eviction falls under the exception for arriving workers, and so sets no return
// ban.
func (x *poolProjection) isForArrival(d *placement.Decision) bool {
	return d.Cause == placement.CauseBalance && x.ownedBeforeArrival[d.Chain]
}

// cooldownText describes the result of the cooldown check.
func (p *pass) cooldownText(c *placement.Chain) checkText {
	if p.pool.skipsCooldown(c.ID) {
		return checkText{
			text: "the chain last moved before a worker arrived, so its cooldown does not count while the pool is " +
				"that uneven, and has no --cooldown of its own",
			value: "0s left", limit: "0s",
		}
	}
	return p.cooldownLeftText(c.LastRebalance, p.view.CoolingUntil(c), "cooldown")
}
