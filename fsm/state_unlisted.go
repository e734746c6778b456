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
	byNode   tree[string, UnlistedCopy] // snapshots store only this index
	byChain  tree[string, UnlistedCopy]
	expiring tree[string, UnlistedCopy] // the copies that have an expiry, keyed like byNode

	// changed lists the chains whose foreign or doubted copies the current log entry has changed; see
	// flushForeignNodes.
	changed []placement.ChainID
}

func newUnlistedCopies() unlistedCopies {
	type copies = btree.Map[string, UnlistedCopy]
	return unlistedCopies{byNode: new(copies), byChain: new(copies), expiring: new(copies)}
}

func (u unlistedCopies) copy() unlistedCopies {
	return unlistedCopies{byNode: copyTree(u.byNode), byChain: copyTree(u.byChain), expiring: copyTree(u.expiring)}
}

// fork is like the method copy, but is safe while other goroutines read the copies.
func (u unlistedCopies) fork() unlistedCopies {
	return unlistedCopies{byNode: forkTree(u.byNode), byChain: forkTree(u.byChain), expiring: forkTree(u.expiring)}
}

func (u *unlistedCopies) set(s UnlistedCopy) {
	key := s.key(string(s.Node), string(s.Chain))
	if s.isExpiring() {
		u.expiring.Set(key, s)
	} else {
		u.expiring.Delete(key)
	}
	if old, _ := u.byNode.Set(key, s); old.isForeignOrDoubted() || s.isForeignOrDoubted() {
		u.changed = append(u.changed, s.Chain)
	}
	u.byChain.Set(s.key(string(s.Chain), string(s.Node)), s)
}

func (u *unlistedCopies) delete(s UnlistedCopy) {
	key := s.key(string(s.Node), string(s.Chain))
	u.expiring.Delete(key)
	if old, _ := u.byNode.Delete(key); old.isForeignOrDoubted() {
		u.changed = append(u.changed, s.Chain)
	}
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

// onNode returns a node's unlisted copies of a chain. If chain is "", it returns those of all chains, in
// chain order.
func (u unlistedCopies) onNode(node placement.NodeID, chain placement.ChainID) []UnlistedCopy {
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

// ofChain returns the copies of a chain, in node order.
func (u unlistedCopies) ofChain(chain placement.ChainID) []UnlistedCopy {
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

// key returns an index key that sorts by the two given ids, and then by epoch. The key includes the hash,
// because an uncommitted upload can leave a second content under the same epoch.
func (s UnlistedCopy) key(first, second string) string {
	return first + "\x00" + second + fmt.Sprintf("\x00%020d", s.Epoch) + s.SHA256 + s.Data
}

// Unadopted reports whether the copy waits for an operator to adopt or purge it: either its chain does not
// exist, or the copy is foreign or doubted.
func (s UnlistedCopy) Unadopted() bool {
	return s.Verdict == CopyOrphan || (s.isForeignOrDoubted() && s.Verdict == CopyWait)
}

// isExpiring reports whether the copy is being kept for a limited time, because it may have a former
// owner's unsaved writes.
func (s UnlistedCopy) isExpiring() bool { return s.Expires != placement.Never && s.Unadopted() }

// isForeignOrDoubted reports whether the copy is foreign or doubted. Its epoch then does not prove that other
// copies have replaced it.
func (s UnlistedCopy) isForeignOrDoubted() bool { return s.Foreign || s.Doubted }

// madeByCluster reports whether a Holdfast cluster, this one or another, is known to have made the copy.
// Otherwise the data counts as having been on the node before Holdfast.
func (s UnlistedCopy) madeByCluster() bool { return !s.Foreign || s.Origin != "" }

// unlistedCoveredBy returns the reporting node's known unlisted copies within the range of chain ids that
// the inventory covers.
func (t *tx) unlistedCoveredBy(b *placement.Report) []UnlistedCopy {
	return slices.DeleteFunc(t.unlisted.onNode(b.Node, ""), func(s UnlistedCopy) bool { return !b.Covers(s.Chain) })
}

func (t *tx) forgetUnlistedOn(node placement.NodeID) {
	for _, s := range t.unlisted.onNode(node, "") {
		t.unlisted.delete(s)
		t.updateForeignNodes(s.Chain)
	}
}

// dropUnlisted forgets a node's unlisted copies that match the chain, epoch and Foreign flag. It reports
// whether there were any.
func (t *tx) dropUnlisted(node placement.NodeID, chain placement.ChainID, epoch placement.Epoch, foreign bool) bool {
	found := false
	for _, s := range t.unlisted.onNode(node, chain) {
		if s.Epoch == epoch && s.Foreign == foreign {
			t.unlisted.delete(s)
			found = true
		}
	}
	return found
}

// reconcileUnlisted replaces the state's record of a node's unlisted copies with the copies in its
// inventory. The result says for each whether to adopt, keep or discard it. A chain that has never had a
// copy adopts the reported ones. n is the node as it was before this inventory.
func (t *tx) reconcileUnlisted(b *placement.Report, held []placement.ReportItem, n *placement.Node) []CopyAnswer {
	if t.isStaleInventory(b) {
		return nil
	}
	startRev, before := t.rev, t.unlistedCoveredBy(b)
	known := newUnlistedCopies()
	var chains []placement.ChainID // chains that have, or had, an unlisted copy on this node
	for _, s := range before {
		known.set(s)
		t.unlisted.delete(s)
		chains = append(chains, s.Chain)
	}
	var reported []UnlistedCopy
	for i := range held {
		item := &held[i]
		s := UnlistedCopy{
			Node: b.Node, Chain: item.Chain, Epoch: item.Epoch, SHA256: item.SHA256, SizeBytes: item.SizeBytes,
			Foreign: item.Foreign || item.Epoch == 0, Data: item.Data, Origin: item.Origin,
		}
		if t.keepsVersions(b.Node) {
			s.Order = orderOf(item)
			if t.level >= feature.Steady && item.Staged && item.Version == 0 {
				s.Order = firstUploadOrder(item.Epoch)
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
		c, e := t.chain(s.Chain), t.copyClassifier()
		s.Doubted = t.isDoubted(s, k, c, n)
		if t.duplicatesVersion(s, c) {
			old = CopyDiscard // the node has another copy of this version
		}
		if c != nil && c.Holder(b.Node) != nil {
			if old == "" && t.precedesAdoption(b, s, c) {
				continue
			}
			s.Verdict = e.classifyOnHolder(c, s, old)
			// Keep tracking a deleted chain's copy while a revert adopts it. A discard order covers a whole epoch,
			// so an order for another copy with this epoch would otherwise erase this copy too.
			reverted := t.level >= feature.Reverted && s.Verdict == CopyAdopt
			if s.isOfDeletedChain(t.tombstones) && t.hasNoTask(c, b.Node) {
				s.Verdict = CopyDiscard
			} else if s.Verdict == "" || (s.isOfDeletedChain(t.tombstones) && s.Verdict != CopyDiscard && !reverted) {
				continue // the listed copy itself, an older version, or work in progress
			}
		} else if s.Verdict = e.classify(c, s, old); s.Verdict == CopyAdopt && !c.BackedOff(s.Node, t.now) {
			t.adoptOnNode(c, b.Node)
		}
		t.unlisted.set(s)
		reported = append(reported, s)
		chains = append(chains, s.Chain)
	}
	slices.Sort(chains)
	for _, id := range slices.Compact(chains) {
		t.discardBeforeAdoption(b.Node, id)
		t.adoptReportedCopies(id)
		t.updateForeignNodes(id)
	}
	minRev := b.Revision
	if t.rev != startRev || !slices.Equal(before, t.unlistedCoveredBy(b)) {
		t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangeNode, ID: string(b.Node)})
		minRev = t.rev // accept only inventories that have seen this change
	}
	if b.Until == "" { // the last part
		t.ignoreInventoriesBefore(b.Node, minRev)
	}
	return t.storedVerdictsFor(reported)
}

// isStaleInventory reports whether unlisted copies have been adopted or dropped since the inventory
// was taken. The node must then list them again.
func (t *tx) isStaleInventory(b *placement.Report) bool {
	return t.level >= feature.Adoption && b.Revision < t.node(b.Node).Listed
}

// ignoreInventoriesBefore makes the state ignore the unlisted copies in a node's inventories from before the given
// revision. The node keeps its revision, because no reader waits for this change.
func (s *state) ignoreInventoriesBefore(id placement.NodeID, at placement.Revision) {
	if old := s.node(id); s.level >= feature.Adoption && old.Listed < at {
		n := *old
		n.Listed = at
		s.nodes.Set(id, &n)
	}
}

func (t *tx) storedVerdictsFor(copies []UnlistedCopy) []CopyAnswer {
	var answers []CopyAnswer
	for _, s := range copies {
		if present, ok := t.unlisted.get(s); ok {
			answers = append(answers, CopyAnswer{s.Chain, s.Epoch, present.Verdict})
		}
	}
	return answers
}

// flushForeignNodes calls updateForeignNodes for the chains whose copies have changed since the last call. A server
// that loads a snapshot derives these lists anew, so one that is outdated would make the servers diverge
// (docs/internals/rules.md#s28).
func (t *tx) flushForeignNodes() {
	if t.level >= feature.ForeignNodes {
		for _, id := range t.unlisted.changed {
			t.updateForeignNodes(id)
		}
	}
	t.unlisted.changed = nil
}

// correctForeignNodes updates the lists in which an older feature level may have left a node. It uses no revision,
// because a server that has loaded a snapshot since then has nothing to correct.
func (t *tx) correctForeignNodes() {
	var chains []*placement.Chain
	t.liveView().Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		if len(c.Foreign) > 0 {
			chains = append(chains, c.Clone())
		}
		return true
	})
	for _, c := range chains {
		t.setForeignNodes(c)
		t.setChain(c)
	}
}

// updateForeignNodes recomputes a chain's Foreign and LastResort lists from its unlisted copies, and stores
// the chain if they have changed.
func (t *tx) updateForeignNodes(id placement.ChainID) {
	old := t.nonPoolChain(id)
	if old == nil || t.level < feature.Adoption {
		return
	}
	c := *old
	t.setForeignNodes(&c)
	if !slices.Equal(c.Foreign, old.Foreign) || !slices.Equal(c.LastResort, old.LastResort) {
		t.putChain(c.Clone())
	}
}

// setForeignNodes derives Foreign and LastResort of c, a writable clone, from the unlisted copies.
func (s *state) setForeignNodes(c *placement.Chain) {
	c.Foreign = s.foreignNodes(c.ID)
	c.LastResort = nil
	stays := func(x UnlistedCopy) bool { return x.isForeignOrDoubted() && !x.Interrupted }
	for _, node := range c.Foreign {
		if !slices.ContainsFunc(s.unlisted.onNode(node, c.ID), stays) {
			c.LastResort = append(c.LastResort, node)
		}
	}
}

// foreignNodes returns the sorted nodes on which a new copy of the chain might overwrite a foreign or
// doubted one. From feature level 13 on, doubted copies in the built-in store are left out, because that
// store can hold both copies.
func (s *state) foreignNodes(chain placement.ChainID) []placement.NodeID {
	var nodes []placement.NodeID
	for _, x := range s.unlisted.ofChain(chain) {
		if x.GivesWay {
			continue
		}
		stored := x.Doubted && s.level >= feature.Steady && s.keepsVersions(x.Node)
		if x.isForeignOrDoubted() && !stored && x.Verdict != CopyAdopt && !x.isDiscardedReplica() &&
			!slices.Contains(nodes, x.Node) {
			nodes = append(nodes, x.Node)
		}
	}
	return nodes
}
