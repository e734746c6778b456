package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/placement"
)

// applyDecision checks a decision of the scheduler against the current state, then applies it or
// records the refusal.
//
// The scheduler plans on a view that may be outdated when the entry commits, so every placement rule is
// checked again here. For example, the scheduler plans a move from n1 to n2, and an operator cordons n2
// before the decision reaches the log. Every node then refuses the decision in the same way, and the leader
// plans again.
func (t *tx) applyDecision(b *Decide) Result {
	d := b.Decision.decision()
	old := t.chain(d.Chain)
	if old == nil {
		return unknownChain(d.Chain)
	}
	if r := t.checkDecision(old, &d); !r.OK() {
		return r
	}
	c := old.Clone()
	d = t.internIDs(c, d)
	var verdict placement.Verdict
	switch d.Kind {
	case placement.KindAssign:
		verdict = t.assignMissingCopy(c, d)
	case placement.KindOpenMove:
		verdict = t.openMove(c, d)
	case placement.KindComplete:
		verdict = t.completeWaitingMove(c, d)
	case placement.KindCallOff:
		verdict = t.cancelByScheduler(c, d)
	case placement.KindDrop:
		verdict = t.dropSurplus(c, d)
	case placement.KindHandOver:
		verdict = t.applyHandOverDecision(c, d)
	default:
		verdict = placement.Refuse(placement.Invalid, "kind: %q is no decision", d.Kind)
	}
	if !verdict.OK() {
		t.recordRefusal(d, verdict.Code)
		return refused(verdict)
	}
	t.putChain(c)
	t.endDrainWithoutReport(d.From, d.To)
	return Result{Chain: c}
}

// checkDecision refuses a decision whose texts are too long, or whose chain or configuration has changed
// since it was planned.
func (t *tx) checkDecision(c *placement.Chain, d *placement.Decision) Result {
	if len(d.Kind)+len(d.Cause)+len(d.Mode)+len(d.Reason.Name)+len(d.Reason.Detail) > ReasonMax ||
		len(d.ScoredBy) > ReasonMax || max(len(d.From), len(d.To), len(d.Source)) > placement.NodeIDMax {
		return refuse(placement.Invalid, "decision: its words are longer than %d bytes, or its node ids than %d", ReasonMax, placement.NodeIDMax)
	}
	if t.batch.ConfigAt != 0 && t.batch.ConfigAt != t.configGen {
		return refuse(placement.StaleConfig, "made at configuration %d, it is at %d now", t.batch.ConfigAt, t.configGen)
	}
	if d.ChainRevision != c.Revision {
		return refuse(placement.StaleDecision, "made at revision %d of chain %s, it is at %d now",
			d.ChainRevision, d.Chain, c.Revision)
	}
	return Result{}
}

// internIDs replaces the ids in a decision by the state's own copies, so that the state
// does not retain the memory of the log entry.
func (t *tx) internIDs(c *placement.Chain, d placement.Decision) placement.Decision {
	d.Chain = c.ID
	if to := t.node(d.To); to != nil {
		d.To = to.ID
	}
	if from := c.Holder(d.From); from != nil {
		d.From = from.Node
	}
	if source := c.Holder(d.Source); source != nil {
		d.Source = source.Node
	}
	return d
}

// assignMissingCopy adds a holder for a missing copy: a repair, a chain's first copy, or the new copy of an
// evict-first move.
func (t *tx) assignMissingCopy(c *placement.Chain, d placement.Decision) placement.Verdict {
	v := t.liveView()
	if verdict := v.MayAssign(c, &d); !verdict.OK() {
		return verdict
	}
	refill := c.MoveByID(d.Move)
	if refill != nil && refill.To == d.To {
		refill.Phase, refill.ToEpoch = placement.MovePulling, t.addHolder(c, d)
		refill.Deadline = t.now.Add(t.config.MoveDeadline)
	} else {
		if refill != nil {
			// The recorded target is no longer eligible: continue as an ordinary repair.
			t.cancelOpenMove(c, refill, placement.ReasonTargetLost, "node "+string(refill.To)+" is no target any more")
			d.Move = 0
		}
		d.Cause, d.From = placement.CauseRepair, ""
		outside := v.OutsideBudgets(c, d.To)
		epoch := t.addHolder(c, d)
		if !v.ReadyAtOnce(c, d.To) { // else there is nothing to copy
			t.addMove(c, d, placement.Move{Cause: placement.CauseRepair, Mode: placement.PlaceFirst, ToEpoch: epoch, Unbudgeted: outside})
		}
	}
	if t.level >= feature.Steady {
		t.assignedCopies++
	}
	t.recordDecision(c, d, placement.Accepted)
	t.markReadyIfEmpty(c, d.To)
	return placement.Verdict{}
}

// addHolder adds the target as a pulling holder and returns its epoch.
func (t *tx) addHolder(c *placement.Chain, d placement.Decision) placement.Epoch {
	epoch := placement.Epoch(t.nextRevision())
	c.Holders = append(c.Holders, placement.Holder{
		Node: d.To, Phase: placement.Pulling, Epoch: epoch, Since: t.now, Source: d.Source,
	})
	t.raiseReservedSpace(c)
	return epoch
}

// markReadyIfEmpty marks a new copy ready at once if its node has nothing to pull or create.
func (t *tx) markReadyIfEmpty(c *placement.Chain, node placement.NodeID) {
	v := t.liveView()
	if h := c.Holder(node); h != nil && h.Phase == placement.Pulling && v.ReadyAtOnce(c, node) {
		t.markReady(c, node, 0)
	}
}

// addMove opens a move for a decision.
func (t *tx) addMove(c *placement.Chain, d placement.Decision, m placement.Move) {
	m.ID, m.From, m.To = placement.MoveID(t.nextRevision()), d.From, d.To
	m.ScoreFrom, m.ScoreTo = d.ScoreFrom, d.ScoreTo
	m.Opened, m.Deadline = t.now, t.now.Add(t.config.MoveDeadline)
	v := t.liveView()
	m.BytesTotal = v.SizeOf(c)
	if m.Phase == "" {
		m.Phase = placement.MovePulling
	}
	c.Moves = append(c.Moves, m)
}

// openMove opens a move with a victim and starts the cooldown (docs/internals/rules.md#s7, #s9).
func (t *tx) openMove(c *placement.Chain, d placement.Decision) placement.Verdict {
	v := t.liveView()
	if verdict := v.MayMove(c, &d); !verdict.OK() {
		return verdict
	}
	var verdict placement.Verdict
	if d.Relief {
		verdict = t.countOverloadEviction(d.From)
	} else {
		verdict = t.enforceEvictShare(&d)
	}
	if !verdict.OK() {
		return verdict
	}
	m := placement.Move{Cause: d.Cause, Mode: d.Mode, FromEpoch: c.Holder(d.From).Epoch}
	m.Relief = d.Relief || (d.ScoredBy != "" && relief.Paced(&v))
	if d.Mode == placement.EvictFirst {
		m.Phase = placement.MoveDropping
		t.beginDrop(c, d.From)
	} else {
		m.ToEpoch = t.addHolder(c, d)
	}
	t.addMove(c, d, m)
	t.countOpenedMove(c, &d)
	t.startCooldown(c, d.Cause, d.From, d.To)
	t.recordDecision(c, d, placement.Accepted)
	t.dequeueForced(func(f placement.Forced) bool { return f.ID == d.Forced })
	t.markReadyIfEmpty(c, d.To)
	return placement.Verdict{}
}

// dequeueForced removes forced moves from the queue.
func (t *tx) dequeueForced(which func(placement.Forced) bool) {
	if slices.ContainsFunc(t.forcedMoves, which) {
		t.forcedMoves = slices.DeleteFunc(slices.Clone(t.forcedMoves), which) // clone first, because views share the list
	}
}

// completeWaitingMove drops the victim of a waiting move if that is safe.
func (t *tx) completeWaitingMove(c *placement.Chain, d placement.Decision) placement.Verdict {
	m := c.MoveByID(d.Move)
	if m == nil || m.Phase != placement.MoveWaiting {
		return placement.Refuse(placement.NoMove, "chain %s has no waiting move %d", c.ID, d.Move)
	}
	v := t.liveView()
	if verdict := v.Guarded(); !verdict.OK() {
		return verdict
	}
	if verdict := v.MayComplete(c, m); !verdict.OK() {
		return verdict
	}
	t.completeMove(c, m)
	return placement.Verdict{}
}

// cancelByScheduler cancels a move at the scheduler's request.
func (t *tx) cancelByScheduler(c *placement.Chain, d placement.Decision) placement.Verdict {
	m := c.MoveByID(d.Move)
	if m == nil || !m.MayCallOff() {
		return placement.Refuse(placement.NoMove, "chain %s has no move %d to call off", c.ID, d.Move)
	}
	v := t.liveView()
	switch {
	case d.Reason.Name == placement.ReasonDeadline && !v.Overdue(m):
		return placement.Refuse(placement.StaleDecision, "move %d has progressed", d.Move)
	case d.Reason.Name != placement.ReasonDeadline && v.Owns(c.ID, c.Losing(m, placement.KindCallOff)):
		return placement.Refuse(placement.OwnedCopy, "node %s owns chain %s and must hand it over first", m.To, c.ID)
	}
	if d.Reason.Name == placement.ReasonDeadline && m.ToEpoch != 0 {
		sourceless := t.keepsVersions(m.To) && c.Content != nil && v.LiveCount(c) == 0
		if c.AwaitsContent || sourceless {
			c.AwaitsContent = false // the data never arrived, which is not the target's fault
		} else {
			t.noteTargetFailure(c, m.To, "no progress until the deadline", false)
		}
	}
	if d.Reason.Name == placement.ReasonTooSlow && t.level >= feature.Steady {
		t.avoidSlowTarget(c, m.To)
	}
	t.cancelOpenMove(c, m, d.Reason.Name, d.Reason.Detail)
	return placement.Verdict{}
}

// dropSurplus removes a surplus copy: a lost holder is removed at once, any other is told
// to drop its copy.
func (t *tx) dropSurplus(c *placement.Chain, d placement.Decision) placement.Verdict {
	v := t.liveView()
	if verdict := v.MayDropSurplus(c, d.From); !verdict.OK() {
		return verdict
	}
	t.recordDecision(c, d, placement.Accepted)
	if h := c.Holder(d.From); h.Lost {
		if h.Unsaved {
			t.keepUnsavedCopy(c, h)
		}
		removeHolder(c, d.From)
	} else {
		t.beginDrop(c, d.From)
	}
	return placement.Verdict{}
}
