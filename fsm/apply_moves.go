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

// end returns the decision that records the end of a move.
func end(kind placement.Kind, c *placement.Chain, m *placement.Move, name placement.ReasonName, detail string) placement.Decision {
	return placement.Decision{
		Kind: kind, Cause: m.Cause, Chain: c.ID, ChainRevision: c.Revision, Move: m.ID, From: m.From, To: m.To,
		Mode: m.Mode, ScoreFrom: m.ScoreFrom, ScoreTo: m.ScoreTo, Reason: placement.Reason{Name: name, Detail: detail},
	}
}

// targetReady continues a move whose target has its copy (docs/internals/rules.md#s8). A repair or
// evict-first move is complete. A place-first move drops its victim if that is safe, and
// waits otherwise.
func (t *tx) targetReady(c *placement.Chain, m *placement.Move) {
	victim := c.Holder(m.From)
	if m.From == "" || m.Mode == placement.EvictFirst || victim == nil {
		t.completeRelief(c, m)
		t.record(c, end(placement.KindComplete, c, m, placement.ReasonTargetReady, ""), placement.Accepted)
		t.countCompleted(c, m)
		removeMove(c, m.ID)
		return
	}
	if v := t.live(); t.guard != nil || !v.MayComplete(c, m).OK() {
		m.Phase, m.Deadline = placement.MoveWaiting, placement.Never
		return
	}
	t.complete(c, m)
}

// complete drops the victim of a move whose target is ready and restarts the cooldown
// (docs/internals/rules.md#s9). The move stays open until the victim is gone.
func (t *tx) complete(c *placement.Chain, m *placement.Move) {
	t.record(c, end(placement.KindComplete, c, m, placement.ReasonTargetReady, ""), placement.Accepted)
	t.countCompleted(c, m)
	m.Phase, m.Deadline = placement.MoveDropping, placement.Never
	t.stamp(c, m.Cause, m.From, m.To)
	t.completeRelief(c, m)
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

// stamp starts the cooldown for a move with a victim (docs/internals/rules.md#s9). Balance also bans
// the chain from returning to the node it leaves; any other move lifts such bans.
func (t *tx) stamp(c *placement.Chain, cause placement.Cause, from, to placement.NodeID) {
	c.LastRebalance = t.now
	if cause == placement.CauseConstraint {
		c.LastConstraint = t.now
	}
	if cause != placement.CauseBalance {
		c.ReturnBans = nil
		return
	}
	v := t.live()
	v.BanReturn(c, from, to)
}

// victimBackoff is how long other nodes are preferred over the victim of a failed
// evict-first move: a few passes of the scheduler.
const victimBackoff = 5 * time.Second

// callOff cancels a move (docs/internals/rules.md#s8). It removes a target that is not ready and
// keeps a ready one. The cooldown continues.
func (t *tx) callOff(c *placement.Chain, m *placement.Move, name placement.ReasonName, detail string) {
	t.record(c, end(placement.KindCallOff, c, m, name, detail), placement.Accepted)
	to := m.To
	h := c.Holder(to)
	unready := h != nil && h.Phase == placement.Pulling && h.Epoch == m.ToEpoch
	if m.Mode == placement.EvictFirst && c.Holder(m.From) == nil && t.level >= feature.VictimBackoff {
		// The victim is already gone and should be the last to get the copy back
		// (docs/internals/rules.md#s8).
		c.Backoffs = append(withoutBackoff(c.Backoffs, m.From), placement.Backoff{Node: m.From, Until: t.now.Add(victimBackoff)})
	}
	removeMove(c, m.ID)
	if unready {
		removeHolder(c, to)
		t.copyMissing(c, to) // the target may have been another move's victim, pulling newer content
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
		closeDropping(c, node) // the move is complete; the copy goes when the node returns or is removed
		return
	case placement.Ready:
		h.Lost = true
	case placement.Pulling:
		if t.adopting(c, node) { // it has the bytes: it stays a holder
			c.Moves = slices.DeleteFunc(c.Moves, func(m placement.Move) bool { return m.To == node && m.ToEpoch == h.Epoch })
			h.Phase, h.Lost, h.Unconfirmed, h.SHA256 = placement.Ready, true, true, c.SHA256()
			break
		}
		if m := moveTo(c, node, h.Epoch); m != nil {
			t.callOff(c, m, placement.ReasonTargetLost, "node "+string(node)+" is out of reach")
		}
		removeHolder(c, node)
	}
	t.copyMissing(c, node)
}

// closeDropping closes the place-first move whose victim on node was dropping.
func closeDropping(c *placement.Chain, node placement.NodeID) {
	c.Moves = slices.DeleteFunc(c.Moves, func(m placement.Move) bool {
		return m.From == node && m.Phase == placement.MoveDropping && m.Mode == placement.PlaceFirst
	})
}

// forgetHolder removes a holder in any phase, because its node has reported the copy
// missing or is itself removed.
func (t *tx) forgetHolder(c *placement.Chain, node placement.NodeID, name placement.ReasonName) {
	if h := c.Holder(node); h != nil && h.Phase == placement.Pulling {
		if m := moveTo(c, node, h.Epoch); m != nil {
			t.callOff(c, m, name, "node "+string(node))
		}
	}
	removeHolder(c, node)
	closeDropping(c, node)
	t.copyMissing(c, node)
}

// copyMissing adjusts the open rebalance after the copy on node is gone. If that was the
// victim, or copies are missing during a balance move, the move continues as a repair
// without a victim, unless victim and target must not both stay (docs/internals/rules.md#s32).
func (t *tx) copyMissing(c *placement.Chain, node placement.NodeID) {
	m := c.Rebalance()
	if m == nil || m.Mode == placement.EvictFirst || m.Phase == placement.MoveDropping {
		return
	}
	if m.To == node && m.Phase == placement.MoveWaiting {
		t.callOff(c, m, placement.ReasonTargetLost, "node "+string(node)+" lost the finished copy")
		return
	}
	v := t.live()
	if m.From != node && (m.Cause != placement.CauseBalance || v.Missing(c) <= 0) {
		return
	}
	if m.From != node && !mayBothStay(&v, c, m) {
		if m.Phase == placement.MovePulling { // a finished copy waits for the repair instead
			t.callOff(c, m, placement.ReasonBelowDesired, "the victim stays, and the chain's isolation forbids both copies")
		}
		return
	}
	if m.Phase == placement.MoveWaiting {
		t.record(c, end(placement.KindCallOff, c, m, placement.ReasonBelowDesired, "the finished copy is kept as a repair, the victim stays"), placement.Accepted)
		removeMove(c, m.ID)
		return
	}
	m.From, m.FromEpoch, m.Cause = "", 0, placement.CauseRepair
}

// mayBothStay reports whether the isolation of c lets the target of m stay beside its victim.
func mayBothStay(v *placement.View, c *placement.Chain, m *placement.Move) bool {
	settled := *c
	settled.Moves = nil
	return v.Isolated(&settled, "", v.Node(m.To))
}
