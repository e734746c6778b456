package scheduler

import "github.com/holdfast-cluster/holdfast/placement"

// checkHolds is the first group of [pass.rule]: the cooldown, and all else that keeps a whole chain in place
// whatever its scores. The first check that fails is the reason that operators see.
func (r *ruling) checkHolds() {
	p, v, c := r.p, r.p.view, r.chain

	// The cluster, the pool and the scorer allow rebalancing.
	r.check(GateRestoreGuard, allMoves&^balancingOwners, func() bool { return v.RestoreGuard == nil })
	r.check(GateFreeze, allMoves&^balancingOwners, func() bool { return v.Freeze == nil })
	r.check(GatePool, copyMoves, func() bool { return p.pool.whyHeld(c) == "" })
	r.check(GateScorer, allMoves, func() bool { return p.whyEvictionsPaused() == "" })

	// The chain is not exempt from rebalancing.
	r.check(GatePinned, allMoves, r.isUnpinned)
	r.check(GateUnreplicated, allMoves, r.isFullyReplicated)

	// The chain has no open move, and no more urgent problem.
	r.check(GateMove, copyMoves, func() bool { return len(c.Moves) == 0 })
	r.check(GateDesired, copyMoves, func() bool { return c.BalanceBlocker(v.LiveCount(c), v.Missing(c)) == "" })
	r.check(GateCopies, copyMoves, func() bool { return !p.hasTooManyCopies(c) })
	r.check(GateLeaving, copyMoves, r.noCopyMustLeave)
	r.check(GateQuarantine, copyMoves, func() bool { return c.Quarantine == nil || r.hasReached(c.Quarantine.Until) })

	// The cooldown is over. Hand-overs use a separate setting, owner_cooldown.
	r.check(GateCooldown, copyMoves, func() bool { return r.hasReached(v.CoolingUntil(c)) })
	r.check(GateCooldown, handingOver|balancingOwners, func() bool {
		return r.hasReached(v.Owner(c.ID).Since.Add(v.Config.OwnerCooldown))
	})
}

// whyHeld returns the first check of [ruling.checkHolds] that fails for the chain and this kind of move, or "".
// Searches use it to choose their candidates. If the end of the hold is known, it requests a pass for that time.
func (p *pass) whyHeld(kind moveKind, c *placement.Chain) string {
	r := ruling{proposal: proposal{kind: kind, chain: c}, p: p}
	r.checkHolds()
	p.wakeAt(r.retryAt)
	return r.failedCheck
}

func (r *ruling) isUnpinned() bool {
	return r.chain.Spec.Policy != placement.PolicyPinned && r.hasReached(r.chain.PinnedUntil)
}

// isFullyReplicated returns false for a database whose primary has data that is not replicated, which a change of
// primary would lose.
func (r *ruling) isFullyReplicated() bool {
	if r.p.unreplicatedData(r.chain) == "" {
		return true
	}
	r.retryNextTick()
	return false
}

// retryNextTick requests a retry after one tick. Passes are triggered by log entries, so an obstacle that can end
// without an entry must be polled. Only the leader, which sets Input.Renewed, polls: a simulation that polled would
// never finish.
func (r *ruling) retryNextTick() {
	if r.p.Renewed != nil {
		r.retryAt = r.p.Now.Add(r.p.Config.TickInterval)
	}
}

func (r *ruling) noCopyMustLeave() bool {
	drain, constraint := r.p.index.mustMove(r.chain)
	return !drain && !constraint
}
