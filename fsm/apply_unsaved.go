package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/erasure"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// An owner may write into the copy that its node's runner has, and send the last writes to the other copies when
// it yields. Without a hash, only a clean release shows that it has. Any other end marks the copy as unsaved. When
// such a copy leaves its chain, it stays on its disk for Config.DeleteGrace (docs/internals/rules.md#s38).

// Ending says how the service ended its work for a chain. It is empty if the service never began.
type Ending string

// Endings of an ownership.
const (
	EndingYielded Ending = "yielded" // the cluster asked for the chain, and the service finished in time
	EndingStopped Ending = "stopped" // its node was stopping, and the service finished in time
	EndingAborted Ending = "aborted" // it was asked to yield, and failed or ran out of time
	// EndingInterrupted says that the service ended unasked, or answered Yield in time by cancelling its work.
	// Below level 15, it counts as EndingAborted.
	EndingInterrupted Ending = "interrupted"
)

// endingWithoutRelease returns the ending of an owner whose lease is over. If a hand-over was under way, it has failed.
func (t *tx) endingWithoutRelease(o *placement.Owner) Ending {
	failed := true
	switch o.Yielding {
	case "", placement.YieldImpaired: // a crash also makes a node look impaired
		failed = false
	case placement.YieldCopyGone: // a crash also loses the copy
		c := t.chain(o.Chain)
		failed = c != nil && c.Holder(o.Node) != nil && !c.Holder(o.Node).Lost
	case placement.YieldLeaving: // when all nodes stop, no leader is left to commit their releases
		failed = t.node(o.Node).Draining()
	default:
	}
	if failed {
		return EndingAborted
	}
	return EndingInterrupted
}

// mayChangeInPlace reports whether nothing can show that another copy of c has all that the one on node has.
func (t *tx) mayChangeInPlace(c *placement.Chain, node placement.NodeID) bool {
	return t.level >= feature.Unsaved && c.SHA256() == "" && c.Spec.Acks == nil && t.node(node).HasRunner()
}

// noteEnding updates the mark on the copy of an owner that has just lost its chain.
func (t *tx) noteEnding(o *placement.Owner, ending Ending) {
	old := t.chain(o.Chain)
	if old == nil || o.Yielding == placement.YieldDeleted || old.Holder(o.Node) == nil {
		return
	}
	if !t.mayChangeInPlace(old, o.Node) {
		return
	}
	c := old.Clone()
	h := c.Holder(o.Node)
	// A later crash does not make the writes of a failed hand-over worth less.
	failed := ending == EndingAborted || (h.Unsaved && !h.Interrupted)
	switch ending {
	case "":
	case EndingYielded, EndingStopped:
		// A move asks for the chain only once the new copy is ready. A stop and a new spec do not wait for that.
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
		t.setChain(c) // the change of the owner has just given it a revision
	}
}

// spareUnsaved keeps the unsaved copies that c, a writable clone, is about to drop. It removes their holders, which
// ends their moves, and returns their nodes. The copy of the owner waits, because that may yet save.
func (t *tx) spareUnsaved(c *placement.Chain) (nodes []placement.NodeID) {
	for i := range c.Holders {
		h := &c.Holders[i]
		if h.Unsaved && h.Phase == placement.Dropping && !t.isOwner(c, h.Node) && t.keepUnsaved(c, h) {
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

// keepUnsaved lists the copy h as an orphan that expires, and reports whether it has. The caller removes h from c.
func (t *tx) keepUnsaved(c *placement.Chain, h *placement.Holder) bool {
	if !t.mayChangeInPlace(c, h.Node) || t.config.DeleteGrace == 0 {
		return false
	}
	t.unlisted.set(UnlistedCopy{
		Node: h.Node, Chain: c.ID, Epoch: h.Epoch, SizeBytes: h.SizeBytes,
		Verdict: CopyWait, Doubted: true, Expires: t.now.Add(t.config.DeleteGrace), Interrupted: h.Interrupted,
	})
	t.changed(Change{Revision: t.nextRevision(), Kind: ChangeNode, ID: string(h.Node)})
	t.setForeign(c)
	return true
}

// reviewUnsaved returns what must become of a kept unsaved copy at a time.
func reviewUnsaved(v *placement.View, x UnlistedCopy, now placement.Time) UnlistedCopy {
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
	case x.Interrupted: // the scheduler decides when it gives way
	case h == nil: // otherwise its node is getting the new copy already
		x.GivesWay = !needed && lacksTarget(v, c, x.Node)
	}
	return x
}

// lacksTarget reports whether c needs a new copy, which no node but last may take. A drain or a constraint needs one
// to end. A repair needs one only if a single live copy is left: until then, the kept writes are the scarcer data.
func lacksTarget(v *placement.View, c *placement.Chain, last placement.NodeID) bool {
	leaves := slices.IndexFunc(c.Holders, func(h placement.Holder) bool { return !mayStay(v, c, h.Node) })
	var from placement.NodeID
	switch {
	case len(c.Moves) > 0:
		return false
	case leaves >= 0:
		from = c.Holders[leaves].Node
	case v.Missing(c) <= 0, v.LiveCount(c) > 1:
		return false
	}
	found := false
	v.Nodes.Ascend("", func(id placement.NodeID, _ *placement.Node) bool {
		found = id != last && v.TargetCode(c, id) == placement.Accepted && v.MayIsolate(c, from, id).OK()
		return !found
	})
	return !found
}

// sweepUnsaved applies [reviewUnsaved] to all kept unsaved copies.
func (s *state) sweepUnsaved() {
	for _, old := range mapOf(s.unlisted.expiring).Values() {
		x := reviewUnsaved(new(s.live()), old, s.now)
		if x == old {
			continue
		}
		s.unlisted.set(x)
		s.changed(Change{Revision: s.nextRevision(), Kind: ChangeNode, ID: string(x.Node)})
		if c := s.withCopies(x.Chain); c != nil {
			c = c.Clone()
			s.setForeign(c)
			s.putChain(c)
		}
	}
}

// unsavedDue reports whether a log entry at that time would change a kept unsaved copy.
func (v *View) unsavedDue(now placement.Time) bool {
	for _, x := range mapOf(v.unlisted.expiring).Scan {
		if reviewUnsaved(&v.View, x, now) != x {
			return true
		}
	}
	return false
}

// discardUnsaved gives up the kept unsaved copies of a chain that is deleted. Runners keep none of its copies
// (docs/internals/rules.md#s29), and a new chain with its id must not adopt these.
func (t *tx) discardUnsaved(id placement.ChainID) {
	for _, x := range t.unlisted.of(id) {
		if x.expiring() {
			t.discard(x)
			t.changed(Change{Revision: t.nextRevision(), Kind: ChangeNode, ID: string(x.Node)})
		}
	}
}
