package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// This file implements what feature level 1 did differently from later levels. It must
// never change, because replicas replay old entries.

// reconcileUnlistedLevel1 replaces the state's record of a node's unlisted copies with the copies in its
// inventory. The result says for each whether to adopt, keep or discard it.
func (t *tx) reconcileUnlistedLevel1(b *placement.Report, held []placement.ReportItem) []CopyAnswer {
	before := t.unlistedCoveredBy(b)
	purged := make(map[placement.Discard]bool, len(before)) // copies that an operator purged stay purged
	for _, s := range before {
		purged[discardKey(s)] = s.Verdict == CopyDiscard
		t.unlisted.delete(s)
	}
	var answers []CopyAnswer
	for i := range held {
		item := &held[i]
		c := t.chain(item.Chain)
		if c != nil && c.Holder(b.Node) != nil {
			continue // an older version of the listed copy, or work in progress
		}
		verdict := t.verdictLevel1(c, b.Node, item)
		answers = append(answers, CopyAnswer{item.Chain, item.Epoch, verdict})
		if verdict == CopyAdopt {
			t.adoptOnNode(c, b.Node)
			continue
		}
		s := UnlistedCopy{Node: b.Node, Chain: item.Chain, Epoch: item.Epoch, SHA256: item.SHA256, SizeBytes: item.SizeBytes, Verdict: verdict}
		if verdict == CopyOrphan && purged[discardKey(s)] {
			s.Verdict = CopyDiscard
		}
		for _, other := range t.unlisted.onNode(s.Node, s.Chain) {
			if other.Epoch == s.Epoch { // level 1 kept only the last version of each epoch
				t.unlisted.delete(other)
			}
		}
		t.unlisted.set(s)
	}
	if !slices.Equal(before, t.unlistedCoveredBy(b)) {
		t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangeNode, ID: string(b.Node)})
	}
	return answers
}

func discardKey(s UnlistedCopy) placement.Discard {
	return placement.Discard{Chain: s.Chain, Epoch: s.Epoch}
}

// verdictLevel1 decides whether to adopt, keep or discard an unlisted copy (docs/internals/rules.md#s1). A
// copy that the scheduler would remove from its node is adopted only if the chain has no live copy.
// Otherwise adoption and removal would alternate forever.
func (t *tx) verdictLevel1(c *placement.Chain, node placement.NodeID, item *placement.ReportItem) CopyVerdict {
	tomb, deleted := t.tombstones.Get(item.Chain)
	switch {
	case t.restoreGuard != nil && (c != nil || deleted):
		return CopyWait // nothing is discarded under a restore guard (docs/internals/rules.md#s5)
	case deleted && item.Epoch <= tomb.Epoch:
		return CopyDiscard
	case c == nil:
		return CopyOrphan
	}
	v := t.liveView()
	switch live := v.LiveCount(c); {
	case live >= c.Spec.Desired:
		return CopyDiscard
	case item.SHA256 == c.SHA256() && (live == 0 && c.EverReady || mayKeepCopyOn(&v, c, node)):
		return CopyAdopt
	default:
		return CopyWait
	}
}
