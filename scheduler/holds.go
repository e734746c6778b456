package scheduler

import "github.com/holdfast-cluster/holdfast/placement"

// checkHolds checks what keeps a whole chain in place, whatever its scores. The first hold that applies is the
// reason that people see.
func (r *ruling) checkHolds() {
	p, v, c := r.p, r.p.view, r.chain
	r.check(GateRestoreGuard, allMoves&^levelingOwners, func() bool { return v.RestoreGuard == nil })
	r.check(GateFreeze, allMoves&^levelingOwners, func() bool { return v.Freeze == nil })
	r.check(GatePool, copyMoves, func() bool { return p.pool.whyHeld(c) == "" })
	r.check(GateScorer, allMoves, func() bool { return p.paused() == "" })
	r.check(GatePinned, allMoves, r.unpinned)
	r.check(GateUnreplicated, allMoves, r.replicatesAll)
	r.check(GateMove, copyMoves, func() bool { return len(c.Moves) == 0 })
	r.check(GateDesired, copyMoves, func() bool { return c.BalanceBlocker(v.LiveCount(c), v.Missing(c)) == "" })
	r.check(GateCopies, copyMoves, func() bool { return !p.crowded(c) })
	r.check(GateLeaving, copyMoves, r.noneMustLeave)
	r.check(GateQuarantine, copyMoves, func() bool { return c.Quarantine == nil || r.reached(c.Quarantine.Until) })
	r.check(GateCooldown, copyMoves, func() bool { return r.reached(v.CoolingUntil(c)) })
	r.check(GateCooldown, handingOver|levelingOwners, func() bool {
		return r.reached(v.Owner(c.ID).Since.Add(v.Config.OwnerCooldown))
	})
}

// held returns the gate of the first hold that keeps c from a kind of move, or "". Searches use it to choose their
// candidates. It requests a pass for the time when that hold ends.
func (p *pass) held(kind moveKind, c *placement.Chain) string {
	r := ruling{proposal: proposal{kind: kind, chain: c}, p: p}
	r.checkHolds()
	p.wake(r.until)
	return r.failed
}

func (r *ruling) unpinned() bool {
	return r.chain.Spec.Policy != placement.PolicyPinned && r.reached(r.chain.PinnedUntil)
}

// replicatesAll reports whether the chain would lose nothing with its primary.
func (r *ruling) replicatesAll() bool {
	if r.p.unreplicated(r.chain) == "" {
		return true
	}
	r.askAgain()
	return false
}

// askAgain ends the ruling after a tick, for an obstacle whose end is in no log entry. Only a leader does that,
// because a forecast must come to rest.
func (r *ruling) askAgain() {
	if r.p.Renewed != nil {
		r.until = r.p.Now.Add(r.p.Config.TickInterval)
	}
}

func (r *ruling) noneMustLeave() bool {
	drain, constraint := r.p.index.mustMove(r.chain)
	return !drain && !constraint
}
