package fsm

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The functions of this file change a writable clone of a chain, which the caller stores.

func removeHolder(c *placement.Chain, node placement.NodeID) {
	c.Holders = slices.DeleteFunc(c.Holders, func(h placement.Holder) bool { return h.Node == node })
}

func removeMove(c *placement.Chain, id placement.MoveID) {
	c.Moves = slices.DeleteFunc(c.Moves, func(m placement.Move) bool { return m.ID == id })
}

// moveTo returns the open move to node under that epoch, or nil.
func moveTo(c *placement.Chain, node placement.NodeID, epoch placement.Epoch) *placement.Move {
	i := slices.IndexFunc(c.Moves, func(m placement.Move) bool { return m.To == node && m.ToEpoch == epoch })
	if i < 0 {
		return nil
	}
	return &c.Moves[i]
}

// moveEndDecision returns the decision that records the end of a move.
func moveEndDecision(
	kind placement.Kind, c *placement.Chain, m *placement.Move, name placement.ReasonName, detail string,
) placement.Decision {
	return placement.Decision{
		Kind: kind, Cause: m.Cause, Chain: c.ID, ChainRevision: c.Revision, Move: m.ID, From: m.From, To: m.To,
		Mode: m.Mode, ScoreFrom: m.ScoreFrom, ScoreTo: m.ScoreTo, Reason: placement.Reason{Name: name, Detail: detail},
	}
}

// onTargetReady continues a move whose target has its copy (docs/internals/rules.md#s8). A repair or
// evict-first move is complete. A place-first move drops its victim if that is safe, and
// waits otherwise.
func (t *tx) onTargetReady(c *placement.Chain, m *placement.Move) {
	victim := c.Holder(m.From)
	if m.From == "" || m.Mode == placement.EvictFirst || victim == nil {
		t.noteEvictionCompleted(c, m)
		t.recordDecision(c, moveEndDecision(placement.KindComplete, c, m, placement.ReasonTargetReady, ""),
			placement.Accepted)
		t.countCompletedMove(c, m)
		removeMove(c, m.ID)
		return
	}
	if v := t.liveView(); t.restoreGuard != nil || !v.MayComplete(c, m).OK() {
		m.Phase, m.Deadline = placement.MoveWaiting, placement.Never
		return
	}
	t.completeMove(c, m)
}

// completeMove drops the victim of a move whose target is ready and restarts the cooldown
// (docs/internals/rules.md#s9). The move stays open until the victim is gone.
func (t *tx) completeMove(c *placement.Chain, m *placement.Move) {
	t.recordDecision(c, moveEndDecision(placement.KindComplete, c, m, placement.ReasonTargetReady, ""), placement.Accepted)
	t.countCompletedMove(c, m)
	m.Phase, m.Deadline = placement.MoveDropping, placement.Never
	t.startCooldown(c, m.Cause, m.From, m.To)
	t.noteEvictionCompleted(c, m)
	t.beginDrop(c, m.From)
}

// beginDrop tells a holder to drop its copy, and stops it if it is still pulling.
func (t *tx) beginDrop(c *placement.Chain, node placement.NodeID) {
	h := c.Holder(node)
	if h.Phase == placement.Pulling {
		if m := moveTo(c, node, h.Epoch); m != nil {
			removeMove(c, m.ID)
		}
	}
	h.Phase, h.Since, h.Lost = placement.Dropping, t.now, false
}

// startCooldown starts the chain's cooldown for a move with a victim (docs/internals/rules.md#s9). A
// balance move also adds a return ban for the source node. A move with any other cause lifts the chain's
// return bans.
//
// The cooldown starts in the same log entry that opens the move. With two entries, leader n1 could die
// between them, and its successor n2 would see no cooldown, and move the chain again. The cooldown starts a
// second time when a place-first move drops its victim. Otherwise a copy that takes six minutes would
// outlast a cooldown of five, and the next move could begin at once.
func (t *tx) startCooldown(c *placement.Chain, cause placement.Cause, from, to placement.NodeID) {
	c.LastRebalance = t.now
	if cause == placement.CauseConstraint {
		c.LastConstraint = t.now
	}
	if cause != placement.CauseBalance {
		c.ReturnBans = nil
		return
	}
	v := t.liveView()
	v.BanReturn(c, from, to)
}

// victimBackoff is how long other nodes are preferred over the victim of a failed
// evict-first move: a few passes of the scheduler.
const victimBackoff = 5 * time.Second

// cancelOpenMove cancels a move (docs/internals/rules.md#s8). It removes a target that is not ready and
// keeps a ready one. The cooldown continues.
func (t *tx) cancelOpenMove(c *placement.Chain, m *placement.Move, name placement.ReasonName, detail string) {
	t.recordDecision(c, moveEndDecision(placement.KindCallOff, c, m, name, detail), placement.Accepted)
	to := m.To
	h := c.Holder(to)
	unready := h != nil && h.Phase == placement.Pulling && h.Epoch == m.ToEpoch
	if m.Mode == placement.EvictFirst && c.Holder(m.From) == nil && t.level >= feature.VictimBackoff {
		// The victim's copy is already deleted (docs/internals/rules.md#s8). Back off from its node, so that the
		// repair prefers other nodes.
		c.Backoffs = append(withoutBackoff(c.Backoffs, m.From), placement.Backoff{Node: m.From, Until: t.now.Add(victimBackoff)})
	}
	removeMove(c, m.ID)
	if unready {
		t.noteAbandonedCopy(c, h)
		removeHolder(c, to)
		t.onCopyMissing(c, to) // the target may also have been the victim of another move
	}
}

// loseCopy marks the copy on node lost. If the node was pulling, its move is cancelled. If
// a copy is now missing, an open balance move becomes a repair, and its victim stays
// (docs/internals/rules.md#s7, #s8).
func (t *tx) loseCopy(c *placement.Chain, node placement.NodeID) {
	h := c.Holder(node)
	switch h.Phase {
	case placement.Dropping:
		h.Lost = true
		closeDroppingMove(c, node) // the move is complete; the copy goes when the node returns or is removed
		return
	case placement.Ready:
		h.Lost = true
	case placement.Pulling:
		if t.isAdopting(c, node) { // the node already has the bytes, so it stays a holder
			c.Moves = slices.DeleteFunc(c.Moves, func(m placement.Move) bool { return m.To == node && m.ToEpoch == h.Epoch })
			h.Phase, h.Lost, h.Unconfirmed, h.SHA256 = placement.Ready, true, true, c.SHA256()
			break
		}
		if m := moveTo(c, node, h.Epoch); m != nil {
			t.cancelOpenMove(c, m, placement.ReasonTargetLost, "node "+string(node)+" is out of reach")
		}
		removeHolder(c, node)
	}
	t.onCopyMissing(c, node)
}

// closeDroppingMove closes the place-first move whose victim on node was dropping.
func closeDroppingMove(c *placement.Chain, node placement.NodeID) {
	c.Moves = slices.DeleteFunc(c.Moves, func(m placement.Move) bool {
		return m.From == node && m.Phase == placement.MoveDropping && m.Mode == placement.PlaceFirst
	})
}

// forgetHolder removes a holder in any phase, because its node has reported the copy
// missing or is itself removed.
func (t *tx) forgetHolder(c *placement.Chain, node placement.NodeID, name placement.ReasonName) {
	if h := c.Holder(node); h != nil && h.Phase == placement.Pulling {
		if m := moveTo(c, node, h.Epoch); m != nil {
			t.cancelOpenMove(c, m, name, "node "+string(node))
		}
	}
	removeHolder(c, node)
	closeDroppingMove(c, node)
	t.onCopyMissing(c, node)
}

// onCopyMissing adjusts the chain's open place-first move after the copy on node is gone. If that copy was
// the victim, or if a balance move finds the chain short of copies, the move continues as a repair.
//
// For example, a chain on n1 and n2 is moving from n1 to n3 for balance when n2 is lost. Evicting n1 would
// leave one copy, so n1 stays, and n3 replaces n2 instead. This does not apply if the chain's isolation
// forbids copies on both n1 and n3 (docs/internals/rules.md#s32).
func (t *tx) onCopyMissing(c *placement.Chain, node placement.NodeID) {
	m := c.Rebalance()
	if m == nil || m.Mode == placement.EvictFirst || m.Phase == placement.MoveDropping {
		return
	}
	if m.To == node && m.Phase == placement.MoveWaiting {
		t.cancelOpenMove(c, m, placement.ReasonTargetLost, "node "+string(node)+" lost the finished copy")
		return
	}
	v := t.liveView()
	if m.From != node && (m.Cause != placement.CauseBalance || v.Missing(c) <= 0) {
		return
	}
	if m.From != node && !isolationAllowsBoth(&v, c, m) {
		if m.Phase == placement.MovePulling { // a finished copy waits for the repair instead
			t.cancelOpenMove(c, m, placement.ReasonBelowDesired,
				"the victim stays, and the chain's isolation forbids both copies")
		}
		return
	}
	if m.Phase == placement.MoveWaiting {
		t.recordDecision(c, moveEndDecision(placement.KindCallOff, c, m, placement.ReasonBelowDesired,
			"the finished copy is kept as a repair, the victim stays"), placement.Accepted)
		removeMove(c, m.ID)
		return
	}
	m.From, m.FromEpoch, m.Cause = "", 0, placement.CauseRepair
}

// isolationAllowsBoth reports whether the chain's isolation allows copies on both the target and the victim of a
// move.
func isolationAllowsBoth(v *placement.View, c *placement.Chain, m *placement.Move) bool {
	settled := *c
	settled.Moves = nil
	return v.Isolated(&settled, "", v.Node(m.To))
}
