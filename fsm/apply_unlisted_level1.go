package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// This file implements what feature level 1 did differently from later levels. It must
// never change, because replicas replay old entries.

// answerUnlistedLevel1 replaces what the state knows of the node's unlisted copies by the
// reported ones, and returns a verdict on each.
func (t *tx) answerUnlistedLevel1(b *placement.Report, held []placement.ReportItem) []CopyAnswer {
	before := t.unlistedIn(b)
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
		verdict := t.judge(c, b.Node, item)
		answers = append(answers, CopyAnswer{item.Chain, item.Epoch, verdict})
		if verdict == CopyAdopt {
			t.adopt(c, b.Node)
			continue
		}
		s := UnlistedCopy{Node: b.Node, Chain: item.Chain, Epoch: item.Epoch, SHA256: item.SHA256, SizeBytes: item.SizeBytes, Verdict: verdict}
		if verdict == CopyOrphan && purged[discardKey(s)] {
			s.Verdict = CopyDiscard
		}
		for _, other := range t.unlisted.on(s.Node, s.Chain) {
			if other.Epoch == s.Epoch { // level 1 kept one version per epoch, the last
				t.unlisted.delete(other)
			}
		}
		t.unlisted.set(s)
	}
	if !slices.Equal(before, t.unlistedIn(b)) {
		t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangeNode, ID: string(b.Node)})
	}
	return answers
}

func discardKey(s UnlistedCopy) placement.Discard {
	return placement.Discard{Chain: s.Chain, Epoch: s.Epoch}
}

// judge returns the verdict on a copy on node that the state does not list
// (docs/internals/rules.md#s1). A node that may not keep the copy leaves it unlisted until it is
// superfluous, unless no copy is live. Otherwise the copy would be adopted and cancelled
// forever.
func (t *tx) judge(c *placement.Chain, node placement.NodeID, item *placement.ReportItem) CopyVerdict {
	tomb, deleted := t.tombstones.Get(item.Chain)
	switch {
	case t.guard != nil && (c != nil || deleted):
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
	case item.SHA256 == c.SHA256() && (live == 0 && c.EverReady || mayStay(&v, c, node)):
		return CopyAdopt
	default:
		return CopyWait
	}
}
