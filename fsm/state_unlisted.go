package fsm

import (
	"fmt"
	"slices"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// unlistedCopies are the copies that nodes have reported but that have no holder in the
// state (docs/internals/rules.md#s1), indexed by node and by chain.
type unlistedCopies struct {
	byNode   tree[string, UnlistedCopy] // the snapshot has only this one
	byChain  tree[string, UnlistedCopy]
	expiring tree[string, UnlistedCopy] // the subset of byNode that has an expiry
}

func newUnlistedCopies() unlistedCopies {
	type copies = btree.Map[string, UnlistedCopy]
	return unlistedCopies{new(copies), new(copies), new(copies)}
}

func (u unlistedCopies) copy() unlistedCopies {
	return unlistedCopies{copyTree(u.byNode), copyTree(u.byChain), copyTree(u.expiring)}
}

func (u unlistedCopies) set(s UnlistedCopy) {
	key := s.key(string(s.Node), string(s.Chain))
	if s.isExpiring() {
		u.expiring.Set(key, s)
	} else {
		u.expiring.Delete(key)
	}
	u.byNode.Set(key, s)
	u.byChain.Set(s.key(string(s.Chain), string(s.Node)), s)
}

func (u unlistedCopies) delete(s UnlistedCopy) {
	key := s.key(string(s.Node), string(s.Chain))
	u.expiring.Delete(key)
	u.byNode.Delete(key)
	u.byChain.Delete(s.key(string(s.Chain), string(s.Node)))
}

// get returns the stored entry for a reported copy.
func (u unlistedCopies) get(s UnlistedCopy) (UnlistedCopy, bool) {
	return mapOf(u.byNode).Get(s.key(string(s.Node), string(s.Chain)))
}

func (u unlistedCopies) all() []UnlistedCopy {
	list := make([]UnlistedCopy, 0, u.byNode.Len())
	u.byNode.Scan(func(_ string, s UnlistedCopy) bool {
		list = append(list, s)
		return true
	})
	return list
}

// on returns the copies on node in chain order, of one chain or, if chain is "", of all.
func (u unlistedCopies) on(node placement.NodeID, chain placement.ChainID) []UnlistedCopy {
	var list []UnlistedCopy
	mapOf(u.byNode).Ascend(string(node)+"\x00"+string(chain), func(_ string, s UnlistedCopy) bool {
		if s.Node != node || chain != "" && s.Chain != chain {
			return false
		}
		list = append(list, s)
		return true
	})
	return list
}

// of returns the copies of a chain, in node order.
func (u unlistedCopies) of(chain placement.ChainID) []UnlistedCopy {
	var list []UnlistedCopy
	mapOf(u.byChain).Ascend(string(chain)+"\x00", func(_ string, s UnlistedCopy) bool {
		if s.Chain != chain {
			return false
		}
		list = append(list, s)
		return true
	})
	return list
}

// key returns a key that sorts by first, second and epoch. One epoch may have several
// versions, because a PUT that was not committed leaves its bytes behind.
func (s UnlistedCopy) key(first, second string) string {
	return first + "\x00" + second + fmt.Sprintf("\x00%020d", s.Epoch) + s.SHA256 + s.Data
}

// Unadopted reports whether only an operator can decide about the copy: its chain does not
// exist, or this cluster neither made nor adopted it.
func (s UnlistedCopy) Unadopted() bool {
	return s.Verdict == CopyOrphan || (s.isUnproven() && s.Verdict == CopyWait)
}

// isExpiring reports whether s is an unsaved copy that is still kept.
func (s UnlistedCopy) isExpiring() bool { return s.Expires != placement.Never && s.Unadopted() }

// isUnproven reports whether the copy is foreign or doubted. Its epoch then does not prove that other
// copies have replaced it.
func (s UnlistedCopy) isUnproven() bool { return s.Foreign || s.Doubted }

// madeByCluster reports whether a Holdfast cluster, this one or another, is known to have made the copy.
// Otherwise the data counts as having been on the node before Holdfast.
func (s UnlistedCopy) madeByCluster() bool { return !s.Foreign || s.Origin != "" }

// unlistedIn returns the known unlisted copies that the inventory, or its part, covers.
func (t *tx) unlistedIn(b *placement.Report) []UnlistedCopy {
	return slices.DeleteFunc(t.unlisted.on(b.Node, ""), func(s UnlistedCopy) bool { return !b.Covers(s.Chain) })
}

func (t *tx) forgetUnlistedOn(node placement.NodeID) {
	for _, s := range t.unlisted.on(node, "") {
		t.unlisted.delete(s)
		t.updateForeign(s.Chain)
	}
}

// dropUnlisted removes the copies of a chain with that epoch and origin on node, and
// reports whether there were any.
func (t *tx) dropUnlisted(node placement.NodeID, chain placement.ChainID, epoch placement.Epoch, foreign bool) bool {
	was := false
	for _, s := range t.unlisted.on(node, chain) {
		if s.Epoch == epoch && s.Foreign == foreign {
			t.unlisted.delete(s)
			was = true
		}
	}
	return was
}

// answerUnlisted replaces what the state knows of the node's unlisted copies by the
// reported ones, and returns a verdict on each. A chain that has never had a copy adopts
// the existing ones. n is the node before this inventory.
func (t *tx) answerUnlisted(b *placement.Report, held []placement.ReportItem, n *placement.Node) []CopyAnswer {
	if t.isOutdated(b) {
		return nil
	}
	start, before := t.rev, t.unlistedIn(b)
	known := newUnlistedCopies()
	var chains []placement.ChainID // chains that have, or had, an unlisted copy on this node
	for _, s := range before {
		known.set(s)
		t.unlisted.delete(s)
		chains = append(chains, s.Chain)
	}
	var now []UnlistedCopy
	for i := range held {
		item := &held[i]
		s := UnlistedCopy{
			Node: b.Node, Chain: item.Chain, Epoch: item.Epoch, SHA256: item.SHA256, SizeBytes: item.SizeBytes,
			Foreign: item.Foreign || item.Epoch == 0, Data: item.Data, Origin: item.Origin,
		}
		if t.keepsVersions(b.Node) {
			s.Order = orderOf(item)
			if t.level >= feature.Steady && item.Staged && item.Version == 0 {
				s.Order = firstUpload(item.Epoch)
			}
		}
		k, _ := known.get(s)
		old := CopyVerdict("")
		if k.Foreign == s.Foreign {
			old = k.Verdict
			s.Expires = k.Expires
			s.GivesWay = k.GivesWay
			s.Interrupted = k.Interrupted
			s.Purged = k.Purged || (old == CopyDiscard && k.Origin == "" && s.Origin != "")
		}
		c, e := t.chain(s.Chain), t.evidence()
		s.Doubted = t.isDoubted(s, k, c, n)
		if t.duplicatesVersion(s, c) {
			old = CopyDiscard // the node has another copy of this version
		}
		if c != nil && c.Holder(b.Node) != nil {
			s.Verdict = e.judgeOnHolder(c, s, old)
			// A revert may be taking over a copy of a deleted chain. If the state forgot that copy, an order to
			// discard another one of the same epoch would erase it.
			reverted := t.level >= feature.Reverted && s.Verdict == CopyAdopt
			if s.isDeleted(t.tombstones) && t.hasNoTask(c, b.Node) {
				s.Verdict = CopyDiscard
			} else if s.Verdict == "" || (s.isDeleted(t.tombstones) && s.Verdict != CopyDiscard && !reverted) {
				continue // the listed copy itself, an older version, or work in progress
			}
		} else if s.Verdict = e.judge(c, s, old); s.Verdict == CopyAdopt && !c.BackedOff(s.Node, t.now) {
			t.adopt(c, b.Node)
		}
		t.unlisted.set(s)
		now = append(now, s)
		chains = append(chains, s.Chain)
	}
	slices.Sort(chains)
	for _, id := range slices.Compact(chains) {
		t.adoptReported(id)
		t.updateForeign(id)
	}
	listed := b.Revision
	if t.rev != start || !slices.Equal(before, t.unlistedIn(b)) {
		t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangeNode, ID: string(b.Node)})
		listed = t.rev // accept only inventories that have seen this change
	}
	if b.Until == "" { // the last part
		t.setMinInventory(b.Node, listed)
	}
	return t.answersFor(now)
}

// isOutdated reports whether unlisted copies have been adopted or dropped since the inventory
// was taken. The node must then list them again.
func (t *tx) isOutdated(b *placement.Report) bool {
	return t.level >= feature.Adoption && b.Revision < t.node(b.Node).Listed
}

// setMinInventory makes the state ignore the unlisted copies in a node's inventories from before the given
// revision. The node keeps its revision, because no reader waits for this change.
func (s *state) setMinInventory(id placement.NodeID, at placement.Revision) {
	if old := s.node(id); s.level >= feature.Adoption && old.Listed < at {
		n := *old
		n.Listed = at
		s.nodes.Set(id, &n)
	}
}

func (t *tx) answersFor(copies []UnlistedCopy) []CopyAnswer {
	var answers []CopyAnswer
	for _, s := range copies {
		if present, ok := t.unlisted.get(s); ok {
			answers = append(answers, CopyAnswer{s.Chain, s.Epoch, present.Verdict})
		}
	}
	return answers
}

// updateForeign updates the chain's list of nodes with a copy that this cluster neither
// made nor adopted.
func (t *tx) updateForeign(id placement.ChainID) {
	old := t.nonPoolChain(id)
	if old == nil || t.level < feature.Adoption {
		return
	}
	c := *old
	t.setForeign(&c)
	if !slices.Equal(c.Foreign, old.Foreign) || !slices.Equal(c.LastResort, old.LastResort) {
		t.putChain(c.Clone())
	}
}

// setForeign derives Foreign and LastResort of c, a writable clone, from the unlisted copies.
func (s *state) setForeign(c *placement.Chain) {
	c.Foreign = s.foreignNodes(c.ID)
	c.LastResort = nil
	stays := func(x UnlistedCopy) bool { return x.isUnproven() && !x.Interrupted }
	for _, node := range c.Foreign {
		if !slices.ContainsFunc(s.unlisted.on(node, c.ID), stays) {
			c.LastResort = append(c.LastResort, node)
		}
	}
}

// foreignNodes returns, in order, the nodes that have a foreign or doubted copy of the chain. A doubted
// copy in the built-in store does not count from feature level 13 on, because the store can hold a new copy
// beside it. A runner might overwrite it.
func (s *state) foreignNodes(chain placement.ChainID) []placement.NodeID {
	var nodes []placement.NodeID
	for _, x := range s.unlisted.of(chain) {
		if x.GivesWay {
			continue
		}
		stored := x.Doubted && s.level >= feature.Steady && s.keepsVersions(x.Node)
		if x.isUnproven() && !stored && x.Verdict != CopyAdopt && !x.isReleased() && !slices.Contains(nodes, x.Node) {
			nodes = append(nodes, x.Node)
		}
	}
	return nodes
}
