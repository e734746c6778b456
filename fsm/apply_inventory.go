package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// applyInventory processes a node's inventory, or a part of it. It confirms the copies that the
// state lists, removes missing ones, and returns a verdict for the others
// (docs/internals/rules.md#s1).
func (t *tx) applyInventory(b *placement.Report, held []placement.ReportItem) []CopyAnswer {
	held = t.survey(b, held)
	byChain := make(map[placement.ChainID][]*placement.ReportItem, len(held))
	for i := range held {
		item := &held[i]
		byChain[item.Chain] = append(byChain[item.Chain], item)
	}
	guarded := t.guard != nil
	v := t.liveView()
	var listed []*placement.Chain
	v.ChainsOn(b.Node, func(c *placement.Chain, _ *placement.Holder) bool {
		if b.Covers(c.ID) {
			listed = append(listed, c)
		}
		return true
	})
	for _, c := range listed {
		t.confirmListed(b, c, byChain[c.ID])
	}
	if b.Until == "" && !t.isOutdated(b) {
		t.markInventoried(b.Node)
	}
	n := t.node(b.Node)
	marks := n.HasRunner() || t.level >= feature.Steady // answerUnlisted must process its first inventory
	if b.Until == "" && (!marks || !t.isOutdated(b)) {
		t.markSurveyed(b)
	}
	if t.level < feature.Adoption {
		return t.answerUnlistedLevel1(b, held)
	}
	answers := t.answerUnlisted(b, held, n)
	if guarded {
		t.adoptAfterGuard()
	}
	return answers
}

// confirmListed updates the reporting node's holder of a chain from the copies that the
// node has.
func (t *tx) confirmListed(b *placement.Report, old *placement.Chain, held []*placement.ReportItem) {
	node := b.Node
	h := old.Holder(node)
	var same *placement.ReportItem // copy with the holder's epoch, preferably with the current content
	for _, item := range held {
		if item.Epoch == h.Epoch && (!item.Foreign || item.SHA256 != "") && (same == nil || item.SHA256 == old.SHA256()) {
			same = item
		}
	}
	present := same != nil && same.SHA256 == old.SHA256()
	// After a restore a node may have newer content than the state knows.
	newer := func(item *placement.ReportItem) bool {
		return item.SHA256 != "" && !item.Staged && !item.Foreign && item.Epoch >= h.Epoch
	}
	c := old.Clone()
	h = c.Holder(node)
	switch {
	case h.Phase == placement.Pulling && present:
		t.markReady(c, node, same.SizeBytes)
	case h.Phase == placement.Pulling, h.Phase == placement.Dropping && same != nil:
		if !h.Unconfirmed && !h.Lost {
			return
		}
		h.Unconfirmed, h.Lost = false, false
	case h.Phase == placement.Ready && present:
		if !h.Unconfirmed && !h.Lost && h.SizeBytes == same.SizeBytes {
			return
		}
		if !h.Unconfirmed && !h.Lost && t.hasNewSize(c, h, same) {
			t.resize(c, h, same.SizeBytes)
			return
		}
		t.confirm(c, h, same.SizeBytes)
	case h.Phase == placement.Ready && t.isAdopting(old, node) && len(held) > 0:
		t.pullAgain(c, h) // it went away before it had adopted the copy
	case isEmpty(old, h) && t.hasNoTask(old, node) && !slices.ContainsFunc(held, newer):
		if !h.Unconfirmed && !h.Lost {
			return
		}
		t.confirm(c, h, 0) // the node does not list empty copies
	case h.Phase == placement.Ready && same != nil && old.Revision <= b.Revision:
		if t.guard != nil && t.level >= feature.Adoption {
			return // nothing is pulled under a restore guard (docs/internals/rules.md#s5)
		}
		t.pullAgain(c, h) // it has an older version of the content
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
	if t.guard == nil || !contains(t.guard, id) {
		return
	}
	t.guard = slices.DeleteFunc(slices.Clone(t.guard), func(n placement.NodeID) bool { return n == id })
	if len(t.guard) == 0 {
		t.guard = nil
	}
	t.bumpConfigGen()
}
