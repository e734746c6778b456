package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A chain can adopt copies that are already on the nodes' disks, instead of starting empty. A new chain
// adopts the copies that nodes have reported so far. It can also adopt copies that are reported later, as
// long as it has never had a ready copy.

// adoptOnNode makes a node a holder of the chain, using a copy that is already on the node's disk. The
// holder gets a new epoch, so that a delayed order to drop the old epoch cannot delete the copy. The node
// has nothing to pull, and reports ready at once.
func (t *tx) adoptOnNode(old *placement.Chain, node placement.NodeID) {
	c := old.Clone()
	c.Holders = append(c.Holders, placement.Holder{Node: node, Phase: placement.Ready, Since: t.now})
	t.pullAgain(c, &c.Holders[len(c.Holders)-1])
	t.resumeDrain(node)
	t.putChain(c)
}

// resumeDrain sets a drained node back to draining because it has adopted a copy.
func (s *state) resumeDrain(id placement.NodeID) {
	if old := s.node(id); old != nil && old.Eligibility == placement.Drained && s.level >= feature.Adoption {
		n := *old
		n.Eligibility = placement.Draining
		s.putNode(&n)
	}
}

// adoptReportedCopies lets a chain that has never had a ready copy adopt the copies that nodes have
// reported. It does nothing if only an operator can choose between those copies.
func (t *tx) adoptReportedCopies(id placement.ChainID) {
	old := t.nonPoolChain(id)
	if old == nil || old.EverReady || old.Spec.Acks != nil || t.restoreGuard != nil {
		return
	}
	// Ignore database copies. Also ignore copies without a hash that a Holdfast cluster made, unless there are
	// no others: such a copy was created as the chain's empty first copy.
	isDatabaseCopy := func(s UnlistedCopy) bool { return s.Data != "" }
	all := slices.DeleteFunc(t.unlisted.usableCopies(id, t.tombstones), isDatabaseCopy)
	all = deleteUnlessAllMatch(all, func(s UnlistedCopy) bool { return s.madeByCluster() && s.SHA256 == "" })
	if copies, verdict := chooseCopies(all, id, ""); verdict.OK() && len(copies) > 0 && t.findAdapterNode(copies) == "" {
		c := old.Clone()
		t.adoptCopies(c, copies)
		t.noteAdoptedContent(c, copies[0], false)
		t.putChain(c)
	}
}

// findAdapterNode returns a node that has one of the copies and runs an adapter, or "". An adapter's copy
// belongs to a database, so an ordinary chain cannot adopt it.
func (t *tx) findAdapterNode(copies []UnlistedCopy) placement.NodeID {
	for _, s := range copies {
		if t.level >= placement.ReplicationLevel && t.node(s.Node).HasAdapter() {
			return s.Node
		}
	}
	return ""
}

// adoptAfterGuard runs the adoptions that the restore guard has postponed, if the guard has ended. They
// must run before the scheduler gives a new chain an empty first copy. Otherwise the empty copy would count
// as current, and the existing data as surplus.
func (t *tx) adoptAfterGuard() {
	if t.restoreGuard != nil || t.level < feature.Adoption {
		return
	}
	for _, s := range t.unlisted.all() {
		t.adoptReportedCopies(s.Chain)
		t.updateForeignNodes(s.Chain)
	}
}

// adoptableCopies returns the copies that a chain can adopt. See chooseCopies.
func (u unlistedCopies) adoptableCopies(
	id placement.ChainID, from placement.NodeID, deleted tombstones,
) ([]UnlistedCopy, placement.Verdict) {
	empty := func(s UnlistedCopy) bool { return s.madeByCluster() && s.SHA256 == "" && s.SizeBytes == 0 }
	return chooseCopies(deleteUnlessAllMatch(u.usableCopies(id, deleted), empty), id, from)
}

// deleteUnlessAllMatch deletes the copies for which ignore returns true. If that would leave no copy, it
// returns the list unchanged.
func deleteUnlessAllMatch(all []UnlistedCopy, ignore func(UnlistedCopy) bool) []UnlistedCopy {
	if slices.ContainsFunc(all, func(s UnlistedCopy) bool { return !ignore(s) }) {
		return slices.DeleteFunc(all, ignore)
	}
	return all
}

// usableCopies returns a chain's unlisted copies. It omits copies that are to be discarded, and copies left
// by a deleted chain with the same id.
func (u unlistedCopies) usableCopies(id placement.ChainID, deleted tombstones) []UnlistedCopy {
	return slices.DeleteFunc(u.ofChain(id), func(s UnlistedCopy) bool {
		return s.Verdict == CopyDiscard || s.isOfDeletedChain(deleted)
	})
}

// chooseCopies selects the copies that a chain can adopt: at most one per node, all with the same bytes.
//
// If the copies are versions that one cluster made in a known order, the newest wins. If they differ in any
// other way, or have no hashes to compare, an operator must choose. The argument from is the node that the
// operator chose, or "".
func chooseCopies(all []UnlistedCopy, id placement.ChainID, from placement.NodeID) ([]UnlistedCopy, placement.Verdict) {
	var chosen *UnlistedCopy
	for i := range all {
		if s := &all[i]; from == "" && chosen == nil || s.Node == from {
			chosen = s // a node's last copy in the list is its newest
		}
	}
	switch {
	case chosen == nil && from != "":
		return nil, placement.Refuse(placement.NotHolder, "from: node %s has reported no copy of chain %s", from, id)
	case chosen == nil:
		return nil, placement.Verdict{}
	}
	winner := *chosen
	candidates := slices.DeleteFunc(slices.Clone(all), func(s UnlistedCopy) bool { return from != "" && s.Node != from })
	mixedOrigins := slices.ContainsFunc(candidates, func(s UnlistedCopy) bool { return s.Origin != winner.Origin })
	if mixedOrigins && from != "" { // choose one origin, preferably this cluster
		winner = slices.MinFunc(candidates, func(a, b UnlistedCopy) int { return strings.Compare(a.Origin, b.Origin) })
		candidates = slices.DeleteFunc(candidates, func(s UnlistedCopy) bool { return s.Origin != winner.Origin })
	}
	latest, ordered := newestCopy(candidates)
	unknownOrigin := slices.ContainsFunc(all, func(s UnlistedCopy) bool { return !s.madeByCluster() })
	ordered = ordered && (from != "" || (!unknownOrigin && !mixedOrigins))
	if ordered {
		winner = latest
	}
	matchesWinner := func(s UnlistedCopy) bool { return s == winner || s.SHA256 != "" && s.SHA256 == winner.SHA256 }
	if i := slices.IndexFunc(all, func(s UnlistedCopy) bool { return !matchesWinner(s) }); i >= 0 && from == "" &&
		!ordered {
		return nil, placement.Refuse(placement.CopiesDiffer,
			"chain %s exists on several nodes with different or unknown content: %s; say which is right (--from NODE)",
			id, describeCopies(all))
	}
	copies := slices.DeleteFunc(all, func(s UnlistedCopy) bool { return !matchesWinner(s) })
	return slices.CompactFunc(copies, func(a, b UnlistedCopy) bool { return a.Node == b.Node }), placement.Verdict{}
}

// describeCopies lists copies for an error message.
func describeCopies(copies []UnlistedCopy) string {
	var b strings.Builder
	for i, s := range copies {
		if i > 0 {
			b.WriteString(", ")
		}
		hash := "no hash"
		if s.SHA256 != "" {
			hash = "sha256 " + s.SHA256[:min(12, len(s.SHA256))]
		}
		fmt.Fprintf(&b, "%s (%s, %d bytes)", s.Node, hash, s.SizeBytes)
	}
	return b.String()
}

// adoptCopies makes existing, identical copies the data of a chain: their hash and size become the chain's
// content. Their nodes become holders, alive nodes first, until the chain has its desired number of copies.
// The remaining copies stay unlisted. c must be a writable clone.
func (t *tx) adoptCopies(c *placement.Chain, copies []UnlistedCopy) {
	t.cancelAdoptions(c.ID)
	hadNoCopy := !c.EverReady
	c.EverReady, c.Content = true, nil
	// A copy with epoch 0 counts as content even without a hash or size, because an external runner may report
	// neither. Only the built-in store knows for sure that a copy is empty, and it never reports epoch 0.
	if s := copies[0]; s.SHA256 != "" || s.Foreign && (s.SizeBytes > 0 || s.Epoch == 0) {
		c.Content = &placement.Content{Version: t.nextRevision(), SHA256: s.SHA256, Size: s.SizeBytes}
	}
	c.AdoptedNode = ""
	if s := copies[0]; s.isGivenUp(c) || (!s.Foreign && c.AbandonedEpoch != 0 && s.Epoch <= c.AbandonedEpoch) {
		c.AdoptedNode = s.Node // even if the copy is doubted: the state may forget the doubt
	}
	for _, h := range slices.Clone(c.Holders) {
		if m := moveTo(c, h.Node, h.Epoch); h.Phase == placement.Pulling && m != nil { // it pulls the old content
			t.cancelOpenMove(c, m, placement.ReasonSuperseded, "the chain adopts the copy on node "+string(copies[0].Node))
			if hadNoCopy && !slices.ContainsFunc(copies, func(s UnlistedCopy) bool { return s.Node == h.Node }) {
				t.doubtFirstCopy(c.ID, h)
			}
		}
	}
	holderCount := 0 // the holders that will have the adopted content
	for i := range c.Holders {
		switch h := &c.Holders[i]; {
		case h.Lost: // a new epoch keeps the lost copy from counting as the adopted content
			h.Epoch = placement.Epoch(t.nextRevision())
		case h.Phase == placement.Ready:
			t.pullAgain(c, h)
			holderCount++
		}
	}
	livenessRank := func(s UnlistedCopy) int {
		if n := t.node(s.Node); n == nil || n.State != placement.NodeAlive {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(copies, func(a, b UnlistedCopy) int { return livenessRank(a) - livenessRank(b) })
	for i, s := range copies {
		if t.level >= feature.Steady && s.SHA256 != "" {
			s.Doubted = false // the hash proves that the copy has the current content
			t.unlisted.set(s)
		}
		h := c.Holder(s.Node)
		switch {
		case h == nil && i > 0 && holderCount >= c.Spec.Desired:
			continue
		case h == nil:
			c.Holders = append(c.Holders, placement.Holder{Node: s.Node, SizeBytes: s.SizeBytes})
			h = &c.Holders[len(c.Holders)-1]
			t.pullAgain(c, h)
			t.resumeDrain(s.Node)
			holderCount++
		case h.Phase == placement.Dropping || h.Lost:
			if t.level >= feature.Retasked {
				closeDroppingMove(c, s.Node) // the node gets a new task, and will report no drop
			}
			t.pullAgain(c, h)
		}
		s.Verdict = CopyAdopt
		t.unlisted.set(s)
	}
}

// doubtFirstCopy marks a chain's unfinished first copy as doubted, because the chain adopts existing data
// instead. A runner may already have created that copy empty. Without a hash, it could later be mistaken
// for a copy of the adopted data.
func (t *tx) doubtFirstCopy(id placement.ChainID, h placement.Holder) {
	if t.level >= feature.Steady && t.node(h.Node).HasRunner() {
		t.unlisted.set(UnlistedCopy{Node: h.Node, Chain: id, Epoch: h.Epoch, Verdict: CopyWait, Doubted: true})
		t.askForInventory(h.Node)
	}
}

// noteAbandonedCopy remembers an unfinished first copy that is called off. The chain may begin again elsewhere.
// Without a hash, only the epoch tells the two copies apart. c must be a writable clone.
func (t *tx) noteAbandonedCopy(c *placement.Chain, h *placement.Holder) {
	if slices.ContainsFunc(c.Holders, func(other placement.Holder) bool { return other.Epoch < h.Epoch }) {
		return // an earlier first copy may still become ready, and must not count as abandoned
	}
	if n := t.node(h.Node); t.level >= feature.Abandoned && !c.EverReady && n != nil && n.HasRunner() {
		c.AbandonedEpoch = max(c.AbandonedEpoch, h.Epoch)
	}
}

// precedesAdoption reports whether a late inventory lists the foreign copy s, but not yet the holder's copy that the
// node has made of it since. If the state recorded s again, it would count on a copy that is gone.
func (t *tx) precedesAdoption(b *placement.Report, s UnlistedCopy, c *placement.Chain) bool {
	h := c.Holder(s.Node)
	hasContent := h.Phase == placement.Ready && !h.Lost && !h.Unconfirmed
	if t.level < feature.LateList || !s.Foreign || !s.isContentOf(c) || !hasContent || b.Revision >= c.Revision {
		return false
	}
	isOwn := func(x placement.ReportItem) bool { return x.Chain == c.ID && x.Epoch == h.Epoch }
	return !slices.ContainsFunc(b.Items, isOwn)
}

// askForInventory makes a node list its copies again.
func (t *tx) askForInventory(id placement.NodeID) {
	n := *t.node(id)
	n.Inventoried = false
	t.putNode(&n)
	t.ignoreInventoriesBefore(id, t.rev)
}

// cancelAdoptions cancels pending adoptions because the chain gets other content. A node may have finished the adoption
// without reporting it. Its foreign copy is then gone, which only a new inventory shows.
func (t *tx) cancelAdoptions(id placement.ChainID) {
	for _, s := range t.unlisted.ofChain(id) {
		if s.Verdict != CopyAdopt {
			continue
		}
		s.Verdict = CopyWait
		t.unlisted.set(s)
		if t.level >= feature.Relisted && s.Foreign && t.node(s.Node) != nil {
			t.askForInventory(s.Node)
		}
	}
}

// forgetAdoption forgets the pending adoptions of a chain that is deleted, and asks their nodes for a new
// inventory. A node may have finished the adoption without reporting it, so the state no longer knows what
// the node has.
func (t *tx) forgetAdoption(c *placement.Chain) {
	for _, s := range t.unlisted.ofChain(c.ID) {
		if s.Verdict != CopyAdopt || t.level < feature.Adoption {
			continue
		}
		t.unlisted.delete(s)
		if t.node(s.Node) == nil {
			continue // an older build's restore may have left a copy on a removed node
		}
		t.askForInventory(s.Node)
	}
}

// isAdopting reports whether the node has an existing copy of the chain that it has been told to adopt, but
// has not reported ready yet.
func (t *tx) isAdopting(c *placement.Chain, node placement.NodeID) bool {
	return t.unlisted.isAdopting(node, c.ID)
}

// Adopts reports whether node is taking over a copy of a chain that it has already.
func (v *View) Adopts(node placement.NodeID, chain placement.ChainID) bool {
	return v.unlisted.isAdopting(node, chain)
}

func (u unlistedCopies) isAdopting(node placement.NodeID, chain placement.ChainID) bool {
	return slices.ContainsFunc(u.onNode(node, chain), func(s UnlistedCopy) bool { return s.Verdict == CopyAdopt })
}

// forgetSupersededCopies forgets the unlisted copies that a node's newly ready copy has replaced. The state
// need not track them any longer: either the node has adopted the unlisted copy, or the node deletes it
// without an order.
func (t *tx) forgetSupersededCopies(c *placement.Chain, node placement.NodeID) {
	for _, s := range t.unlisted.onNode(node, c.ID) {
		if s.Verdict == CopyDiscard && (t.hasNoTask(c, node) || t.level >= feature.Steady) {
			continue
		}
		if t.level >= feature.Adoption && (s.Verdict == CopyAdopt || !s.isForeignOrDoubted() || s.GivesWay) {
			t.unlisted.delete(s)
		}
		if s.Interrupted {
			t.unlisted.delete(s)
			t.setForeignNodes(c)
		}
	}
}

// hasNoTask reports whether the node gets no task for the chain, because the chain is empty and the node
// uses the built-in store. Without a task, a node does not delete the chain's older copies by itself.
func (t *tx) hasNoTask(c *placement.Chain, node placement.NodeID) bool {
	return t.level >= feature.EmptyReady && c.Content == nil && t.node(node).EmptyReady()
}
