package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// applyInventory compares a node's inventory, or a part of it, with the state (docs/internals/rules.md#s1).
// It confirms the holders whose copies are on disk, and removes the holders whose copies are missing. The
// result says for each unlisted copy whether to adopt, keep or discard it.
func (t *tx) applyInventory(b *placement.Report, held []placement.ReportItem) []CopyAnswer {
	held = t.findKeptVersions(b, held)
	byChain := make(map[placement.ChainID][]*placement.ReportItem, len(held))
	for i := range held {
		item := &held[i]
		byChain[item.Chain] = append(byChain[item.Chain], item)
	}
	guarded := t.restoreGuard != nil
	v := t.liveView()
	var listed []*placement.Chain
	v.ChainsOn(b.Node, func(c *placement.Chain, _ *placement.Holder) bool {
		if b.Covers(c.ID) {
			listed = append(listed, c)
		}
		return true
	})
	for _, c := range listed {
		t.confirmHolder(b, c, byChain[c.ID])
	}
	if b.Until == "" && !t.isStaleInventory(b) {
		t.markInventoried(b.Node)
	}
	n := t.node(b.Node)
	needsFreshInventory := n.HasRunner() || t.level >= feature.Steady // a stale inventory is not fully processed
	if b.Until == "" && (!needsFreshInventory || !t.isStaleInventory(b)) {
		t.noteInventoryRevision(b)
	}
	if t.level < feature.Adoption {
		return t.reconcileUnlistedLevel1(b, held)
	}
	answers := t.reconcileUnlisted(b, held, n)
	if guarded {
		t.adoptAfterGuard()
	}
	return answers
}

// confirmHolder updates the reporting node's holder of a chain from the copies that the
// node has.
func (t *tx) confirmHolder(b *placement.Report, old *placement.Chain, held []*placement.ReportItem) {
	node := b.Node
	h := old.Holder(node)
	var matching *placement.ReportItem // copy with the holder's epoch, preferably with the current content
	for _, item := range held {
		if item.Epoch == h.Epoch && (!item.Foreign || item.SHA256 != "") && (matching == nil || item.SHA256 == old.SHA256()) {
			matching = item
		}
	}
	present := matching != nil && matching.SHA256 == old.SHA256()
	// After a restore a node may have newer content than the state knows.
	newer := func(item *placement.ReportItem) bool {
		return item.SHA256 != "" && !item.Staged && !item.Foreign && item.Epoch >= h.Epoch
	}
	isSearching := t.level >= feature.ForeignDrop && t.versions.of(old.ID).searchSince != 0
	c := old.Clone()
	h = c.Holder(node)
	switch {
	case isSearching && h.Phase == placement.Dropping && matching != nil && matching.Foreign && !present:
		t.forgetHolder(c, node, placement.ReasonVictimGone) // no drop erases that copy, and no search chooses it
	case h.Phase == placement.Pulling && present && !t.awaitReplacedCopies(c, h, matching.SizeBytes, held):
		t.markReady(c, node, matching.SizeBytes)
	case h.Phase == placement.Pulling, h.Phase == placement.Dropping && matching != nil:
		if !h.Unconfirmed && !h.Lost {
			return
		}
		h.Unconfirmed, h.Lost = false, false
	case h.Phase == placement.Ready && present:
		if !h.Unconfirmed && !h.Lost && h.SizeBytes == matching.SizeBytes {
			return
		}
		if !h.Unconfirmed && !h.Lost && t.hasNewSize(c, h, matching) {
			t.setCopySize(c, h, matching.SizeBytes)
			return
		}
		t.confirmCopy(c, h, matching.SizeBytes)
	case h.Phase == placement.Ready && t.isAdopting(old, node) && len(held) > 0:
		t.pullAgain(c, h) // the node went away before it had finished adopting the copy
	case isReadyAndEmpty(old, h) && t.hasNoTask(old, node) && !slices.ContainsFunc(held, newer):
		if !h.Unconfirmed && !h.Lost {
			return
		}
		t.confirmCopy(c, h, 0) // the node does not list empty copies
	case h.Phase == placement.Ready && matching != nil && old.Revision <= b.Revision:
		if t.restoreGuard != nil && t.level >= feature.Adoption {
			return // nothing is pulled under a restore guard (docs/internals/rules.md#s5)
		}
		t.pullAgain(c, h) // the node has an older version of the content
	case old.Revision > b.Revision:
		return // the inventory is older than the chain: wait for the next one
	default:
		t.forgetHolder(c, node, placement.ReasonVictimGone)
	}
	t.putChain(c)
}

func (t *tx) markInventoried(id placement.NodeID) {
	if old := t.node(id); !old.Inventoried {
		n := *old
		n.Inventoried = true
		t.putNode(&n)
	}
	t.dropFromGuard(id)
}

// dropFromGuard removes a node from those that the restore guard waits for
// (docs/internals/rules.md#s5).
func (t *tx) dropFromGuard(id placement.NodeID) {
	if t.restoreGuard == nil || !contains(t.restoreGuard, id) {
		return
	}
	t.restoreGuard = slices.DeleteFunc(slices.Clone(t.restoreGuard), func(n placement.NodeID) bool { return n == id })
	if len(t.restoreGuard) == 0 {
		t.restoreGuard = nil
	}
	t.bumpConfigGen()
}
