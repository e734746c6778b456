package placement

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
)

// This file has the rules for decisions about copies. Each rule is checked twice. The scheduler checks it
// while it plans, against a view that may be outdated by the time the decision commits. The state machine
// checks it again when it applies the decision, and refuses a decision that breaks the rule.

// HasRoom reports whether the chain may get another copy, given its numbers of live and pulling copies. The
// limit is Spec.Desired plus one, for the target of a move (docs/internals/rules.md#s7).
func (c *Chain) HasRoom(live, pulling int) bool { return live+pulling <= c.Spec.Desired }

// HasSource reports whether a new copy has somewhere to get its data, given the number of live copies. The
// data comes from a live copy, or from a client that is about to upload content. A chain's first copy starts
// empty (docs/internals/rules.md#s1).
//
// Later copies must not start empty. If the only copy is on node A, and A is down, an empty copy on node B
// would make the chain look healthy, and A's data could then be dropped as surplus.
//
// A database always has a source: its new copies start empty and are filled by the primary, which need not be
// a holder (docs/internals/rules.md#r1).
func (c *Chain) HasSource(live int) bool {
	return live > 0 || c.AwaitsContent || !c.EverReady && len(c.Holders) == 0 || c.Spec.Acks != nil
}

// AwaitsTarget reports whether m is an evict-first move whose target has not been assigned
// yet.
func (m *Move) AwaitsTarget() bool { return m.Mode == EvictFirst && m.ToEpoch == 0 }

// MayCallOff reports whether the move can still be cancelled ("called off"). It is too late once the victim of
// a place-first move is dropping, because only the victim's report is then outstanding.
func (m *Move) MayCallOff() bool { return m.Phase != MoveDropping || m.Mode != PlaceFirst }

// Losing returns the node that loses its copy if a decision of the given kind ends the move, or "". Completing
// a move removes the victim's copy. Cancelling it removes the target's copy, if that is still being pulled.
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

// RepairPaused reports whether the cluster's [RepairPause] holds back repairs of the chain. Two kinds of
// chain are exempt: those with exactly one live copy, and those that never had a ready copy
// (docs/internals/rules.md#s12).
func (v *View) RepairPaused(c *Chain, live int) bool {
	return v.RepairPause != nil && c.EverReady && live != 1
}

// Guarded returns a refusal while the restore guard is active: a snapshot has been restored, and some nodes
// have not yet listed their copies (docs/internals/rules.md#s5).
//
// Until they have, the state may be wrong about where the data is. Suppose that the snapshot has a chain's
// only copy on node A, but the copy has since moved to node B. B's copy then looks like surplus, and dropping
// it would lose the chain.
func (v *View) Guarded() Verdict {
	if v.RestoreGuard == nil {
		return Verdict{}
	}
	return Refuse(RestoreGuard, "a restore waits for the inventory of %d nodes, the first is %s", len(v.RestoreGuard), v.RestoreGuard[0])
}

// MayAssign checks a decision to assign a missing copy of c to a node: a repair, a chain's first copy, or
// the new copy of an evict-first move (its "refill").
func (v *View) MayAssign(c *Chain, d *Decision) Verdict {
	refill := c.MoveByID(d.Move)
	if d.Move != 0 && (refill == nil || !refill.AwaitsTarget()) {
		return Refuse(NoMove, "chain %s has no move %d that waits for a target", c.ID, d.Move)
	}
	cause, isOriginalTarget := CauseRepair, refill != nil && refill.To == d.To
	if isOriginalTarget {
		cause = refill.Cause
	}
	if verdict := v.mayAddCopy(c, cause, refill != nil); !verdict.OK() {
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
	if verdict := v.MayIsolate(c, "", d.To); !verdict.OK() || isOriginalTarget {
		return verdict // a refill's original target was counted in the budgets when the move opened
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

// Occupied reports whether a foreign copy on the node (see [Chain].Foreign) keeps the node from getting a
// new copy of the chain (docs/internals/rules.md#s38).
//
// The built-in store can keep both copies. There, the foreign copy is an obstacle only while the chain may
// still adopt it, which is until the chain has had a ready copy.
func (v *View) Occupied(c *Chain, n *Node) bool {
	if slices.Contains(c.LastResort, n.ID) && v.LiveCount(c) > 0 {
		return false // only the scheduler knows whether another node is suitable
	}
	canKeepBoth := v.FeatureLevel >= feature.Steady && c.EverReady && n.EmptyReady()
	return slices.Contains(c.Foreign, n.ID) && !canKeepBoth
}

// EmptyReady reports whether a copy without content is ready on this node as soon as it is assigned, as
// with the built-in store. n may be nil.
func (n *Node) EmptyReady() bool {
	if n == nil {
		return false
	}
	empty, _ := n.Capabilities.Get(CapabilityEmptyCopies)
	return empty.Text == "ready"
}

// HasRunner reports whether a custom runner manages the node's copies, instead of the built-in store or an
// adapter. Such copies may hold data even if their chain has no content. n may be nil.
func (n *Node) HasRunner() bool { return n != nil && !n.EmptyReady() && !n.HasAdapter() }

// lacksContent reports whether the chain has no uploaded content. Its copies in the built-in store are then
// empty, even if its copies in runners have data (docs/internals/rules.md#s2). Below KeptDataLevel, it returns
// false.
func (v *View) lacksContent(c *Chain) bool {
	return c.Content == nil && v.FeatureLevel >= KeptDataLevel
}

// hasDataInRunner reports whether a runner has said that its copy of c is not empty.
func (v *View) hasDataInRunner(c *Chain) bool {
	for i := range c.Holders {
		if h := &c.Holders[i]; h.SizeBytes > 0 && h.Phase == Ready && v.Node(h.Node).HasRunner() {
			return true
		}
	}
	return false
}

// New copies of small contents are exempt from the move budgets. These limits for each node apply instead.
const (
	smallCopyBytesMax = 1 << 20  // maximum size in bytes
	smallPullBytesMax = 64 << 20 // maximum bytes being copied to one node
	smallPullsMax     = 256      // maximum copies being copied to one node
)

// IsSmall reports whether the chain has content, and that content is at most 1 MiB.
func (v *View) IsSmall(c *Chain) bool {
	return v.FeatureLevel >= feature.SmallCopies &&
		c.Content != nil && c.Content.SHA256 != "" && c.Content.Size <= smallCopyBytesMax
}

// TakesSmall reports whether the node is below its limits for concurrent pulls of small copies (see
// [View.IsSmall]).
func (v *View) TakesSmall(node NodeID) bool {
	u := v.Usage(node)
	return u.Pulling < smallPullsMax && u.ReservedBytes < smallPullBytesMax
}

// OutsideBudgets reports whether a new copy of the chain on the node is exempt from the move budgets, because
// the copy is small or an upload cannot begin without it (docs/internals/rules.md#s3).
//
// An upload needs write_copies holders at once. Without the exemption, many concurrent uploads could use up
// the budgets with one holder each, and none of them could begin.
func (v *View) OutsideBudgets(c *Chain, node NodeID) bool {
	return v.IsSmall(c) && v.TakesSmall(node) ||
		v.FeatureLevel >= QuotaLevel && c.AwaitsContent && c.Content != nil &&
			v.LiveCount(c) == 0 && v.PullingCount(c) < v.Config.WriteCopiesFor(c.Spec)
}

// RepairBudget checks whether a repair of the chain onto the node fits the move budgets. A copy that is
// [View.ReadyAtOnce] or [View.OutsideBudgets] always fits.
func (v *View) RepairBudget(c *Chain, node NodeID) Verdict {
	if v.ReadyAtOnce(c, node) || v.OutsideBudgets(c, node) {
		return Verdict{}
	}
	return v.Budget(CauseRepair, "", node)
}

// Supplied reports whether the chain has no live copy, and a client is about to upload its content again,
// as in the restore of a backup. Such a chain gets holders even during a freeze
// (docs/internals/rules.md#s12).
func (v *View) Supplied(c *Chain) bool {
	return v.FeatureLevel >= feature.Steady && c.AwaitsContent && c.Content != nil && v.LiveCount(c) == 0
}

// mayAddCopy checks what can forbid any new copy: the restore guard, a freeze, a repair pause and quarantine.
// refill says that the copy is the second half of an evict-first move. A freeze lets open moves finish, so it
// does not stop a refill (docs/internals/rules.md#s12).
func (v *View) mayAddCopy(c *Chain, cause Cause, refill bool) Verdict {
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
	if verdict := v.mayAddCopy(c, d.Cause, false); !verdict.OK() {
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
	if verdict := v.mayMoveForCause(c, d); !verdict.OK() {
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

// mayMoveForCause checks the conditions that depend on a move's cause.
func (v *View) mayMoveForCause(c *Chain, d *Decision) Verdict {
	switch d.Cause {
	case CauseBalance:
		return v.mayBalance(c, d)
	case CauseConstraint:
		if verdict := v.checkConstraintCooldown(c); !verdict.OK() {
			return verdict
		}
		// The objections of a custom scorer are not in the state, so they cannot be
		// checked.
		_, eligible := v.EligibleHolder(c, d.From)
		if eligible && v.FeatureLevel >= feature.MoveChecks && d.Reason.Name != ReasonScorerObjects {
			return Refuse(StaleDecision, "node %s satisfies what chain %s requires", d.From, c.ID)
		}
	case CauseDrain:
		if !v.Node(d.From).Draining() {
			return Refuse(StaleDecision, "node %s is not draining", d.From)
		}
	case CauseForced:
		matchesDecision := func(f Forced) bool {
			return f.ID == d.Forced && f.Chain == d.Chain && (f.From == "" || f.From == d.From) && (f.To == "" || f.To == d.To)
		}
		if !slices.ContainsFunc(v.Forced, matchesDecision) {
			return Refuse(StaleDecision, "no such forced move of chain %s is queued", c.ID)
		}
	default:
		return Refuse(Invalid, "cause: %q opens no move with a victim", d.Cause)
	}
	return Verdict{}
}

// BalanceBlocker returns why the rebalancer may not move the chain, whatever its cooldown: PinnedChain,
// MoveOpen or BelowMinReady. live and missing are numbers of copies. It returns Accepted if none of the three
// applies.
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
	blocker, cooldown := c.BalanceBlocker(v.LiveCount(c), v.Missing(c)), v.checkPinAndCooldown(c)
	switch {
	case v.Node(d.From).Absent():
		return Refuse(StaleDecision, "node %s is in maintenance", d.From)
	case !cooldown.OK():
		return cooldown
	case blocker == MoveOpen:
		return Refuse(blocker, "chain %s has an open move", c.ID)
	case blocker == BelowMinReady:
		return Refuse(blocker, "chain %s has fewer live copies than desired", c.ID)
	}
	return v.MayReturn(c, d.From, d.To)
}

// checkPinAndCooldown refuses a balance move of a chain that is pinned, or in its cooldown.
//
// This check makes cooldowns survive a failover. Its inputs, LastRebalance and the cluster time, are both
// replicated. If leader A moves a chain and dies, its successor B computes the same end of the cooldown, and
// every node's state machine would refuse an earlier balance move.
func (v *View) checkPinAndCooldown(c *Chain) Verdict {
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

// checkConstraintCooldown refuses a constraint move that follows the last one too soon.
func (v *View) checkConstraintCooldown(c *Chain) Verdict {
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
	if left := v.liveCountWithout(c, node); left < c.Spec.Desired {
		return Refuse(BelowMinReady, "chain %s would be left with %d live copies of %d", c.ID, left, c.Spec.Desired)
	}
	return v.MayDrop(c, node, PlaceFirst)
}

// liveCountWithout returns the number of live copies of c on other nodes. Nodes in maintenance do
// not count, because they may stop at any moment.
func (v *View) liveCountWithout(c *Chain, node NodeID) int {
	live := 0
	for i := range c.Holders {
		h := &c.Holders[i]
		if n := v.Node(h.Node); h.Node != node && !n.Absent() && LiveOn(c, h, n) {
			live++
		}
	}
	return live
}

// Overdue reports whether the move must be cancelled because its target has made no progress by the deadline.
// A move is never overdue while its target is in maintenance.
func (v *View) Overdue(m *Move) bool {
	return m.Deadline != Never && v.Now >= m.Deadline && !v.Node(m.To).Absent()
}
