package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A new copy may replace an unsaved one on the same node (docs/internals/rules.md#s38). The old copy must stay until
// the new one is complete, because the source may fail. The new one must not count until the old one is gone, or a
// service that finds both could serve the old one and pass it on. So the node reports the new copy twice. The first
// report orders the discard, and the one after the drop makes the copy ready.

// ReplacedCopies returns the unsaved copies of a chain that a new copy on the node replaces. The new copy counts
// only once the node has reported them as dropped (docs/internals/rules.md#s38).
func (v *View) ReplacedCopies(node placement.NodeID, chain placement.ChainID) []UnlistedCopy {
	return v.unlisted.replacedOn(node, chain)
}

func (u unlistedCopies) replacedOn(node placement.NodeID, chain placement.ChainID) []UnlistedCopy {
	stays := func(x UnlistedCopy) bool { return x.Verdict == CopyAdopt || (!x.Interrupted && !x.GivesWay) }
	return slices.DeleteFunc(u.onNode(node, chain), stays)
}

// awaitReplacedCopies reports whether the complete copy h must wait until its node has deleted unsaved copies, and
// orders that. onDisk says whether the node may still have the copy of an epoch. c must be a writable clone.
func (t *tx) awaitReplacedCopies(
	c *placement.Chain, h *placement.Holder, size int64, onDisk func(placement.Epoch) bool,
) bool {
	if t.level < feature.GiveWay || !t.node(h.Node).HasRunner() {
		return false
	}
	replaced := slices.DeleteFunc(t.unlisted.replacedOn(h.Node, c.ID), func(x UnlistedCopy) bool {
		return x.Epoch == h.Epoch || !onDisk(x.Epoch)
	})
	if len(replaced) == 0 {
		return false
	}
	if t.isWaitingCopy(c, h) {
		return true // a repeated report
	}
	for _, x := range replaced {
		t.discardCopy(x)
	}
	// If the move is called off meanwhile, this record lets the chain adopt or discard the new copy.
	t.unlisted.set(UnlistedCopy{
		Node: h.Node, Chain: c.ID, Epoch: h.Epoch, SHA256: c.SHA256(), SizeBytes: size, Verdict: CopyWait,
	})
	if m := moveTo(c, h.Node, h.Epoch); m != nil {
		m.BytesDone, m.BytesTotal = size, size
		m.Deadline = t.now.Add(t.config.MoveDeadline)
		t.extendQueuedDeadlines(c, m)
	}
	t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangeNode, ID: string(h.Node)})
	t.putChain(c.Clone())
	return true
}

// isWaitingCopy reports whether h is complete, but still pulling because of [tx.awaitReplacedCopies].
func (t *tx) isWaitingCopy(c *placement.Chain, h *placement.Holder) bool {
	if t.level < feature.GiveWay || h.Phase != placement.Pulling {
		return false
	}
	x, found := t.unlisted.get(UnlistedCopy{Node: h.Node, Chain: c.ID, Epoch: h.Epoch, SHA256: c.SHA256()})
	return found && x.Verdict == CopyWait && !x.isForeignOrDoubted()
}
