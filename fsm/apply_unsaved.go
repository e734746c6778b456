package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/erasure"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// An owner may write into its runner's local copy, and send the last writes to the other copies only when
// it gives the chain back. Such copies have no hash, so only a clean release shows that the writes were
// sent. If the ownership ends in any other way, the copy is marked as unsaved. When an unsaved copy is
// dropped from its chain, it stays on disk for Config.DeleteGrace (docs/internals/rules.md#s38).

// Ending says how the service ended its work for a chain. It is empty if the service never began.
type Ending string

// Endings of an ownership.
const (
	EndingYielded Ending = "yielded" // the cluster asked for the chain, and the service finished in time
	EndingStopped Ending = "stopped" // its node was stopping, and the service finished in time
	EndingAborted Ending = "aborted" // it was asked to yield, and failed or ran out of time
	// EndingInterrupted says that the service ended unasked, or answered Yield in time by cancelling its work.
	// Below feature level 15, it counts as EndingAborted.
	EndingInterrupted Ending = "interrupted"
)

// endingWithoutRelease returns the [Ending] for an owner whose lease ended before it released the chain.
// That is EndingAborted if a hand-over has failed, and otherwise EndingInterrupted.
func (t *tx) endingWithoutRelease(o *placement.Owner) Ending {
	failed := true
	switch o.Yielding {
	case "":
		failed = false
	case placement.YieldCopyGone: // a crash also loses the copy
		c := t.chain(o.Chain)
		failed = c != nil && c.Holder(o.Node) != nil && !c.Holder(o.Node).Lost
	case placement.YieldLeaving: // when all nodes stop, no leader is left to commit their releases
		failed = t.node(o.Node).Leaving() || t.now >= t.outageUntil
	default:
	}
	if failed {
		return EndingAborted
	}
	return EndingInterrupted
}

// mayChangeInPlace reports whether the node's copy may have writes that the state cannot detect: a runner
// manages it, and the chain has neither a hash nor a database's positions.
func (t *tx) mayChangeInPlace(c *placement.Chain, node placement.NodeID) bool {
	return t.level >= feature.Unsaved && c.SHA256() == "" && c.Spec.Acks == nil && t.node(node).HasRunner()
}

// noteOwnershipEnd updates Holder.Unsaved and Holder.Interrupted for an owner that has just lost its chain.
func (t *tx) noteOwnershipEnd(o *placement.Owner, ending Ending) {
	old := t.chain(o.Chain)
	if old == nil || o.Yielding == placement.YieldDeleted || old.Holder(o.Node) == nil {
		return
	}
	if !t.mayChangeInPlace(old, o.Node) {
		return
	}
	c := old.Clone()
	h := c.Holder(o.Node)
	// Once a failed hand-over has left a copy unsaved, a later crash must not mark it as merely Interrupted,
	// which would protect it less.
	failed := ending == EndingAborted || (h.Unsaved && !h.Interrupted)
	switch ending {
	case "":
	case EndingYielded, EndingStopped:
		// Even a clean release leaves the copy unsaved if a move's target may have missed the last writes. A
		// hand-over for a move waits until the target is ready, but a node's stop or a change of the spec does
		// not.
		early := ending == EndingStopped || o.Yielding == placement.YieldUnowned
		h.Unsaved = early && len(c.Moves) > 0
	default:
		h.Unsaved = true
	}
	h.Interrupted = h.Unsaved && !failed && t.level >= feature.GiveWay
	switch {
	case h.Unsaved && h.Phase == placement.Dropping:
		t.putChain(c)
	case *h != *old.Holder(o.Node):
		t.setChain(c) // the owner's change has already given the chain a new revision
	}
}

// noteFailedStop handles [Announce].FailedStop. The node does not say which chains its service may have failed to
// save. So all its unsaved copies count as those of a failed hand-over, and so do those that it still owns.
func (t *tx) noteFailedStop(node placement.NodeID) {
	for _, process := range t.owners.processesOf(node) {
		t.noteFailedProcess(node, process)
	}
	t.editChainsOn(node, t.putChain, func(_ *placement.Chain, h *placement.Holder) bool {
		changed := h.Interrupted
		h.Interrupted = false
		return changed
	})
	for _, x := range t.unlisted.onNode(node, "") {
		// If the node is a holder again, a new copy is replacing the kept one already.
		if c := t.chain(x.Chain); x.Interrupted && c != nil && c.Holder(node) == nil {
			x.Interrupted = false
			t.unlisted.set(x)
		}
	}
}

// noteFailedProcess counts the ownerships of a superseded process as failed hand-overs, before its lease expires.
func (t *tx) noteFailedProcess(node placement.NodeID, process placement.Incarnation) {
	for _, o := range t.owners.ownedBy(node, process) {
		t.noteOwnershipEnd(o, EndingAborted)
	}
}

// protectSupersededOwners migrates the state to feature level 15. A process that has stopped at a lower level could
// not say whether it had saved, so its copies keep the protection of that level.
func (t *tx) protectSupersededOwners() {
	for _, n := range t.nodes.Values() {
		for _, process := range t.owners.processesOf(n.ID) {
			if process != n.Incarnation {
				t.noteFailedProcess(n.ID, process)
			}
		}
	}
}

// detachUnsavedCopies keeps the unsaved copies that a chain is about to drop. It removes their holders, which ends
// their moves, and returns their nodes. It skips the current owner's copy, because the owner may still save
// its writes. c must be a writable clone.
func (t *tx) detachUnsavedCopies(c *placement.Chain) (nodes []placement.NodeID) {
	for i := range c.Holders {
		h := &c.Holders[i]
		if h.Unsaved && h.Phase == placement.Dropping && !t.isOwner(c, h.Node) && t.keepUnsavedCopy(c, h) {
			nodes = append(nodes, h.Node)
		}
	}
	for _, node := range nodes {
		t.forgetHolder(c, node, placement.ReasonVictimGone)
	}
	return nodes
}

func (t *tx) isOwner(c *placement.Chain, node placement.NodeID) bool {
	o := t.owners.of(c.ID)
	return !o.Vacant() && o.Node == node && o.Yielding != placement.YieldDeleted
}

// keepUnsavedCopy records a holder's copy as an orphan that expires, and reports whether it did. The caller
// removes the holder from the chain.
func (t *tx) keepUnsavedCopy(c *placement.Chain, h *placement.Holder) bool {
	if !t.mayChangeInPlace(c, h.Node) || t.config.DeleteGrace == 0 {
		return false
	}
	t.unlisted.set(UnlistedCopy{
		Node: h.Node, Chain: c.ID, Epoch: h.Epoch, SizeBytes: h.SizeBytes,
		Verdict: CopyWait, Doubted: true, Expires: t.now.Add(t.config.DeleteGrace), Interrupted: h.Interrupted,
	})
	t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangeNode, ID: string(h.Node)})
	t.setForeignNodes(c)
	return true
}

// updatedUnsavedCopy returns the record of a kept unsaved copy, updated for the given time. The copy may have
// expired, or its node may be needed for a new copy.
func updatedUnsavedCopy(v *placement.View, x UnlistedCopy, now placement.Time) UnlistedCopy {
	c := v.Chain(x.Chain)
	if c == nil { // a restore has forgotten the chain, so only an operator can decide
		x.Expires = placement.Never
		return x
	}
	h := c.Holder(x.Node)
	restored := h != nil && h.Epoch == x.Epoch
	needed := restored || v.LiveCount(c) == 0
	switch {
	case erasure.Allowed(erasure.Facts{Guarded: v.RestoreGuard != nil, Kept: needed, Released: now >= x.Expires}):
		x.Verdict = CopyDiscard
	case x.Interrupted: // the scheduler decides when a new copy replaces it
	case h == nil: // otherwise its node is getting the new copy already
		x.GivesWay = !needed && lacksOtherTarget(v, c, x.Node)
	}
	return x
}

// lacksOtherTarget reports whether the chain needs a new copy, and no node other than the given one may take it.
// A drain or a violated constraint always needs the new copy. A repair needs it only when at most one live
// copy is left; until then, the unsaved writes on the node matter more.
func lacksOtherTarget(v *placement.View, c *placement.Chain, except placement.NodeID) bool {
	leavingIndex := slices.IndexFunc(c.Holders, func(h placement.Holder) bool { return !mayKeepCopyOn(v, c, h.Node) })
	var from placement.NodeID
	switch {
	case len(c.Moves) > 0:
		return false
	case leavingIndex >= 0:
		from = c.Holders[leavingIndex].Node
	case v.Missing(c) <= 0, v.LiveCount(c) > 1:
		return false
	}
	found := false
	v.Nodes.Ascend("", func(id placement.NodeID, _ *placement.Node) bool {
		found = id != except && v.TargetCode(c, id) == placement.Accepted && v.MayIsolate(c, from, id).OK()
		return !found
	})
	return !found
}

// sweepUnsaved applies [updatedUnsavedCopy] to all kept unsaved copies.
func (s *state) sweepUnsaved() {
	for _, old := range mapOf(s.unlisted.expiring).Values() {
		x := updatedUnsavedCopy(new(s.liveView()), old, s.now)
		if x == old {
			continue
		}
		s.unlisted.set(x)
		s.noteChange(Change{Revision: s.nextRevision(), Kind: ChangeNode, ID: string(x.Node)})
		if c := s.nonPoolChain(x.Chain); c != nil {
			c = c.Clone()
			s.setForeignNodes(c)
			s.putChain(c)
		}
	}
}

// needsUnsavedSweep reports whether a log entry at that time would change a kept unsaved copy.
func (v *View) needsUnsavedSweep(now placement.Time) bool {
	for _, x := range mapOf(v.unlisted.expiring).Scan {
		if updatedUnsavedCopy(&v.View, x, now) != x {
			return true
		}
	}
	return false
}

// discardUnsaved discards the kept unsaved copies of a chain that is deleted. Runners keep no copies of a
// deleted chain (docs/internals/rules.md#s29), and a new chain with the same id must not adopt them.
func (t *tx) discardUnsaved(id placement.ChainID) {
	for _, x := range t.unlisted.ofChain(id) {
		if x.isExpiring() {
			t.discardCopy(x)
			t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangeNode, ID: string(x.Node)})
		}
	}
}
