package placement

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
)

// The rules for decisions. The state machine refuses a decision that breaks one; the
// scheduler checks them before it decides.

// HasRoom reports whether c may get one more copy, given the numbers of live and pulling
// copies. A chain may have one more than desired (docs/internals/rules.md#s7).
func (c *Chain) HasRoom(live, pulling int) bool { return live+pulling <= c.Spec.Desired }

// HasSource reports whether a new copy can be made: from a live copy, from a client that is
// about to write content, or, for a chain's first copy, from nothing (docs/internals/rules.md#s1). A copy
// of a chain with acks always begins empty, and its primary need not be a holder
// (docs/internals/rules.md#r1).
func (c *Chain) HasSource(live int) bool {
	return live > 0 || c.AwaitsContent || !c.EverReady && len(c.Holders) == 0 || c.Spec.Acks != nil
}

// AwaitsTarget reports whether m is an evict-first move whose target has not been assigned
// yet.
func (m *Move) AwaitsTarget() bool { return m.Mode == EvictFirst && m.ToEpoch == 0 }

// MayCallOff reports whether m can still be called off. A place-first move whose victim is
// dropping is complete, except for the victim's report.
func (m *Move) MayCallOff() bool { return m.Phase != MoveDropping || m.Mode != PlaceFirst }

// Losing returns the node that loses its copy if m ends in that way, or "". A move that is
// called off takes away a copy that is not complete.
func (c *Chain) Losing(m *Move, end Kind) NodeID {
	if end == KindComplete {
		return m.From
	}
	if target := c.Holder(m.To); target != nil && target.Phase == Pulling && target.Epoch == m.ToEpoch {
		return m.To
	}
	return ""
}

// Draining reports whether copies must be moved off n. n may be nil.
func (n *Node) Draining() bool {
	return n != nil && (n.Eligibility == Draining || n.Eligibility == Maintenance)
}

// RepairPaused reports whether a repair pause applies to c. It does not if c has exactly
// one live copy, or never had any (docs/internals/rules.md#s12).
func (v *View) RepairPaused(c *Chain, live int) bool {
	return v.RepairPause != nil && c.EverReady && live != 1
}

// Guarded refuses while a restore waits for inventories (docs/internals/rules.md#s5).
func (v *View) Guarded() Verdict {
	if v.RestoreGuard == nil {
		return Verdict{}
	}
	return Refuse(RestoreGuard, "a restore waits for the inventory of %d nodes, the first is %s", len(v.RestoreGuard), v.RestoreGuard[0])
}

// MayAssign checks a decision to assign a missing copy of c to a node: a repair, a chain's
// first copy, or the refill of an evict-first move.
func (v *View) MayAssign(c *Chain, d *Decision) Verdict {
	refill := c.MoveByID(d.Move)
	if d.Move != 0 && (refill == nil || !refill.AwaitsTarget()) {
		return Refuse(NoMove, "chain %s has no move %d that waits for a target", c.ID, d.Move)
	}
	cause, recorded := CauseRepair, refill != nil && refill.To == d.To
	if recorded {
		cause = refill.Cause
	}
	if verdict := v.mayOpen(c, cause, refill != nil); !verdict.OK() {
		return verdict
	}
	if verdict := v.mayCopyFrom(c, d.Source); !verdict.OK() {
		return verdict
	}
	if v.Missing(c) <= 0 { // if a copy is missing, HasRoom is true
		return Refuse(OverReplicated, "chain %s lacks no copy", c.ID)
	}
	if verdict := v.EligibleTarget(c, d.To); !verdict.OK() {
		return verdict
	}
	if verdict := v.MayIsolate(c, "", d.To); !verdict.OK() || recorded {
		return verdict // the recorded target is already in the budgets
	}
	return v.RepairBudget(c, d.To)
}

// ReadyAtOnce reports whether a new copy of c on node is ready as soon as the state lists
// it, because there are no bytes to copy and the node needs no task.
func (v *View) ReadyAtOnce(c *Chain, node NodeID) bool {
	if c.Content != nil || len(c.Foreign) > 0 || v.FeatureLevel < feature.EmptyReady {
		return false
	}
	return v.Node(node).EmptyReady()
}

// Occupied reports whether n gets no copy of c, because it has other data under that id. The built-in store can
// keep both, so it waits only while the chain may yet adopt that data (docs/internals/rules.md#s38).
func (v *View) Occupied(c *Chain, n *Node) bool {
	if slices.Contains(c.LastResort, n.ID) && v.LiveCount(c) > 0 {
		return false // only the scheduler knows whether another node is suitable
	}
	both := v.FeatureLevel >= feature.Steady && c.EverReady && n.EmptyReady()
	return slices.Contains(c.Foreign, n.ID) && !both
}

// EmptyReady reports whether n needs no task for a copy without content. n may be nil.
func (n *Node) EmptyReady() bool {
	if n == nil {
		return false
	}
	empty, _ := n.Capabilities.Get(CapabilityEmptyCopies)
	return empty.Text == "ready"
}

// HasRunner reports whether n has neither the built-in store nor an adapter. Its copies may have data although
// their chain has no content. n may be nil.
func (n *Node) HasRunner() bool { return n != nil && !n.EmptyReady() && !n.HasAdapter() }

// lacksContent reports whether the built-in store's copies of c are empty, whatever data runners have
// (docs/internals/rules.md#s2).
func (v *View) lacksContent(c *Chain) bool {
	return c.Content == nil && v.FeatureLevel >= KeptDataLevel
}

// hasRunnersBytes reports whether a runner has said that its copy of c is not empty.
func (v *View) hasRunnersBytes(c *Chain) bool {
	for i := range c.Holders {
		if h := &c.Holders[i]; h.SizeBytes > 0 && h.Phase == Ready && v.Node(h.Node).HasRunner() {
			return true
		}
	}
	return false
}

// Small copies are limited by bytes and by node, not by the budgets of moves.
const (
	smallCopy     = 1 << 20  // maximum size in bytes
	smallBytesMax = 64 << 20 // maximum bytes being copied to one node
	smallCountMax = 256      // maximum copies being copied to one node
)

// IsSmall reports whether a copy of c is small.
func (v *View) IsSmall(c *Chain) bool {
	return v.FeatureLevel >= feature.SmallCopies &&
		c.Content != nil && c.Content.SHA256 != "" && c.Content.Size <= smallCopy
}

// TakesSmall reports whether node may get another small copy.
func (v *View) TakesSmall(node NodeID) bool {
	u := v.Usage(node)
	return u.Pulling < smallCountMax && u.ReservedBytes < smallBytesMax
}

// OutsideBudgets reports whether another copy of c on node does not count against the budgets of moves:
// it is small, or an upload cannot begin without it. Otherwise many uploads could each get one holder,
// and none enough (docs/internals/rules.md#s3).
func (v *View) OutsideBudgets(c *Chain, node NodeID) bool {
	return v.IsSmall(c) && v.TakesSmall(node) ||
		v.FeatureLevel >= QuotaLevel && c.AwaitsContent && c.Content != nil &&
			v.LiveCount(c) == 0 && v.PullingCount(c) < v.Config.WriteCopiesFor(c.Spec)
}

// RepairBudget checks whether another copy of c on node fits the budgets. Those that are ready at once
// do not need any.
func (v *View) RepairBudget(c *Chain, node NodeID) Verdict {
	if v.ReadyAtOnce(c, node) || v.OutsideBudgets(c, node) {
		return Verdict{}
	}
	return v.Budget(CauseRepair, "", node)
}

// Supplied reports whether a client is bringing back the content of c, which has no live copy, as in the restore of
// a backup. A freeze does not keep such a chain from getting holders (docs/internals/rules.md#s12).
func (v *View) Supplied(c *Chain) bool {
	return v.FeatureLevel >= feature.Steady && c.AwaitsContent && c.Content != nil && v.LiveCount(c) == 0
}

// mayOpen checks what applies to every new copy: restore guard, freeze, repair pause and
// quarantine. A freeze lets open moves finish, so it does not stop a refill
// (docs/internals/rules.md#s12).
func (v *View) mayOpen(c *Chain, cause Cause, refill bool) Verdict {
	if verdict := v.Guarded(); !verdict.OK() {
		return verdict
	}
	switch {
	case v.Freeze != nil && cause != CauseForced && !refill && !(cause == CauseRepair && v.Supplied(c)):
		return Refuse(Frozen, "frozen: %s", v.Freeze.Reason)
	case cause == CauseRepair && v.RepairPaused(c, v.LiveCount(c)):
		return Refuse(RepairPaused, "repair is paused: %d nodes vanished at once", len(v.RepairPause.Nodes))
	case cause != CauseForced && c.Quarantined(v.Now):
		return Refuse(Cooling, "chain %s is quarantined after %d failed targets: %s", c.ID, c.Quarantine.Failures, c.Quarantine.Error)
	}
	return Verdict{}
}

// mayCopyFrom checks the source of a new copy. source is "" if there is no live copy.
func (v *View) mayCopyFrom(c *Chain, source NodeID) Verdict {
	switch h := c.Holder(source); {
	case source != "" && (h == nil || !v.Live(c, h)):
		return Refuse(NoSource, "node %s has no live copy of chain %s", source, c.ID)
	case source != "" || c.HasSource(0):
		return Verdict{}
	case c.EverReady:
		return Refuse(NoSource, "chain %s has had a copy: a new one is made only from a live one", c.ID)
	default:
		return Refuse(NoSource, "the first copy of chain %s is being made", c.ID)
	}
}

// MayMove checks a decision to open a move with a victim (docs/internals/rules.md#s7).
func (v *View) MayMove(c *Chain, d *Decision) Verdict {
	if verdict := v.mayOpen(c, d.Cause, false); !verdict.OK() {
		return verdict
	}
	victim := c.Holder(d.From)
	switch {
	case victim == nil || victim.Phase != Ready:
		return Refuse(NotHolder, "node %s has no ready copy of chain %s", d.From, c.ID)
	case c.Rebalance() != nil:
		return Refuse(MoveOpen, "chain %s has an open move", c.ID)
	case d.Mode != PlaceFirst && d.Mode != EvictFirst:
		return Refuse(Invalid, "mode: %q is neither place-first nor evict-first", d.Mode)
	case d.Mode == EvictFirst && c.Spec.Acks != nil:
		return Refuse(BelowMinReady, "a copy of a chain with acks is deleted only after it has been replaced")
	}
	if d.Mode == EvictFirst && d.Cause == CauseDrain && v.FeatureLevel >= feature.Drains {
		return Refuse(BelowMinReady, "a drain deletes a copy only after it has been replaced")
	}
	if d.Mode == PlaceFirst {
		if verdict := v.mayCopyFrom(c, d.Source); !verdict.OK() {
			return verdict
		}
	}
	if verdict := v.mayMoveFor(c, d); !verdict.OK() {
		return verdict
	}
	if verdict := v.EligibleTarget(c, d.To); !verdict.OK() {
		return verdict
	}
	if verdict := v.MayReplace(c, d.From, d.To); !verdict.OK() {
		return verdict
	}
	if verdict := v.Budget(d.Cause, d.From, d.To); !verdict.OK() {
		return verdict
	}
	if d.Mode == EvictFirst {
		return v.MayDrop(c, d.From, EvictFirst)
	}
	if !c.HasRoom(v.LiveCount(c), v.PullingCount(c)) {
		return Refuse(OverReplicated, "chain %s has surplus copies", c.ID)
	}
	return Verdict{}
}

// mayMoveFor checks the conditions that depend on a move's cause.
func (v *View) mayMoveFor(c *Chain, d *Decision) Verdict {
	switch d.Cause {
	case CauseBalance:
		return v.mayBalance(c, d)
	case CauseConstraint:
		if verdict := v.mayConstrain(c); !verdict.OK() {
			return verdict
		}
		// The objections of a custom scorer are not in the state, so they cannot be
		// checked.
		_, may := v.EligibleHolder(c, d.From)
		if may && v.FeatureLevel >= feature.MoveChecks && d.Reason.Name != ReasonScorerObjects {
			return Refuse(StaleDecision, "node %s satisfies what chain %s requires", d.From, c.ID)
		}
	case CauseDrain:
		if !v.Node(d.From).Draining() {
			return Refuse(StaleDecision, "node %s is not draining", d.From)
		}
	case CauseForced:
		answers := func(f Forced) bool {
			return f.ID == d.Forced && f.Chain == d.Chain && (f.From == "" || f.From == d.From) && (f.To == "" || f.To == d.To)
		}
		if !slices.ContainsFunc(v.Forced, answers) {
			return Refuse(StaleDecision, "no such forced move of chain %s is queued", c.ID)
		}
	default:
		return Refuse(Invalid, "cause: %q opens no move with a victim", d.Cause)
	}
	return Verdict{}
}

// BalanceBlocker returns why balance may not move c at any time, given its live and missing
// copies: PinnedChain, MoveOpen or BelowMinReady. It returns Accepted if nothing prevents a
// move.
func (c *Chain) BalanceBlocker(live, missing int) Code {
	switch {
	case c.Spec.Policy == PolicyPinned:
		return PinnedChain
	case len(c.Moves) > 0:
		return MoveOpen
	case missing > 0 || live < c.Spec.Desired:
		return BelowMinReady
	}
	return Accepted
}

// mayBalance checks the conditions of a balance move (docs/internals/rules.md#s9).
func (v *View) mayBalance(c *Chain, d *Decision) Verdict {
	blocker, rests := c.BalanceBlocker(v.LiveCount(c), v.Missing(c)), v.mayDisturb(c)
	switch {
	case v.Node(d.From).Absent():
		return Refuse(StaleDecision, "node %s is in maintenance", d.From)
	case !rests.OK():
		return rests
	case blocker == MoveOpen:
		return Refuse(blocker, "chain %s has an open move", c.ID)
	case blocker == BelowMinReady:
		return Refuse(blocker, "chain %s has fewer live copies than desired", c.ID)
	}
	return v.MayReturn(c, d.From, d.To)
}

// mayDisturb refuses a balance move of a chain that is pinned, or in its cooldown.
func (v *View) mayDisturb(c *Chain) Verdict {
	switch until := v.CoolingUntil(c); {
	case c.Spec.Policy == PolicyPinned:
		return Refuse(PinnedChain, "chain %s is pinned", c.ID)
	case v.Now < c.PinnedUntil:
		return Refuse(PinnedChain, "chain %s is pinned for another %v", c.ID, c.PinnedUntil.Sub(v.Now))
	case v.Now < until:
		return Refuse(Cooling, "chain %s cools for another %v", c.ID, until.Sub(v.Now))
	}
	return Verdict{}
}

// mayConstrain refuses a constraint move that follows the last one too soon.
func (v *View) mayConstrain(c *Chain) Verdict {
	if v.Now < v.ConstraintCoolingUntil(c) {
		return Refuse(Cooling, "chain %s had a constraint move a while ago", c.ID)
	}
	return Verdict{}
}

// ConstraintCoolingUntil returns when the next constraint move of c may open, or [Never] if
// there was none.
func (v *View) ConstraintCoolingUntil(c *Chain) Time {
	return c.LastConstraint.Add(v.Config.ConstraintCooldown)
}

// MayDropSurplus checks whether the copy on node may be dropped because enough others are
// live. It refuses if the chain has an open move, which takes care of the copy
// (docs/internals/rules.md#s8).
func (v *View) MayDropSurplus(c *Chain, node NodeID) Verdict {
	if verdict := v.Guarded(); !verdict.OK() {
		return verdict
	}
	h := c.Holder(node)
	switch {
	case v.Freeze != nil:
		return Refuse(Frozen, "frozen: %s", v.Freeze.Reason)
	case h == nil || h.Phase == Dropping:
		return Refuse(NotHolder, "node %s does not hold chain %s", node, c.ID)
	case len(c.Moves) > 0:
		return Refuse(MoveOpen, "chain %s has an open move", c.ID)
	}
	if left := v.liveWithout(c, node); left < c.Spec.Desired {
		return Refuse(BelowMinReady, "chain %s would be left with %d live copies of %d", c.ID, left, c.Spec.Desired)
	}
	return v.MayDrop(c, node, PlaceFirst)
}

// liveWithout returns the number of live copies of c on other nodes. Nodes in maintenance do
// not count, because they may stop at any moment.
func (v *View) liveWithout(c *Chain, node NodeID) int {
	live := 0
	for i := range c.Holders {
		h := &c.Holders[i]
		if n := v.Node(h.Node); h.Node != node && !n.Absent() && LiveOn(c, h, n) {
			live++
		}
	}
	return live
}

// Overdue reports whether m must be cancelled because its target has made no progress. A
// target in maintenance has time until it is back.
func (v *View) Overdue(m *Move) bool {
	return m.Deadline != Never && v.Now >= m.Deadline && !v.Node(m.To).Absent()
}
