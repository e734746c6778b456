package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A chain adopts copies that nodes already have: all of them when the chain is created, and
// later reported ones as long as the chain has never had a copy.

// adopt adds a holder for a copy that node already has. The holder gets a new epoch, so
// that a drop of the old one cannot affect it. The node finds the bytes in place and
// reports ready at once.
func (t *tx) adopt(old *placement.Chain, node placement.NodeID) {
	c := old.Clone()
	c.Holders = append(c.Holders, placement.Holder{Node: node, Phase: placement.Ready, Since: t.now})
	t.pullAgain(c, &c.Holders[len(c.Holders)-1])
	t.drainAgain(node)
	t.putChain(c)
}

// drainAgain sets a drained node back to draining because it has adopted a copy.
func (s *state) drainAgain(id placement.NodeID) {
	if old := s.node(id); old != nil && old.Eligibility == placement.Drained && s.level >= feature.Adoption {
		n := *old
		n.Eligibility = placement.Draining
		s.putNode(&n)
	}
}

// adoptReported lets a chain that has never had a copy adopt the reported ones, unless they
// differ.
func (t *tx) adoptReported(id placement.ChainID) {
	old := t.nonPoolChain(id)
	if old == nil || old.EverReady || old.Spec.Acks != nil || t.guard != nil {
		return
	}
	// Ignore copies without content that this cluster made, if others have data: they were
	// meant to be the chain's first copy.
	hasAcks := func(s UnlistedCopy) bool { return s.Data != "" }
	all := slices.DeleteFunc(t.unlisted.usable(id, t.tombstones), hasAcks)
	all = withoutUnlessAll(all, func(s UnlistedCopy) bool { return s.madeByCluster() && s.SHA256 == "" })
	if copies, verdict := chooseCopies(all, id, ""); verdict.OK() && len(copies) > 0 && t.adapterWith(copies) == "" {
		c := old.Clone()
		t.adoptCopies(c, copies)
		t.noteAdopted(c, copies[0], false)
		t.putChain(c)
	}
}

// adapterWith returns a node that has one of the copies and runs an adapter, or "". An adapter's copy
// belongs to a database, so an ordinary chain cannot adopt it.
func (t *tx) adapterWith(copies []UnlistedCopy) placement.NodeID {
	for _, s := range copies {
		if t.level >= placement.ReplicationLevel && t.node(s.Node).HasAdapter() {
			return s.Node
		}
	}
	return ""
}

// adoptAfterGuard lets the chains that were created under a restore guard adopt the copies
// that nodes have reported, once the guard has ended. This happens before any chain gets an
// empty first copy, which would make the real ones superfluous.
func (t *tx) adoptAfterGuard() {
	if t.guard != nil || t.level < feature.Adoption {
		return
	}
	for _, s := range t.unlisted.all() {
		t.adoptReported(s.Chain)
		t.updateForeign(s.Chain)
	}
}

// adoptable returns the copies that a chain can adopt. See chooseCopies.
func (u unlistedCopies) adoptable(
	id placement.ChainID, from placement.NodeID, deleted tombstones,
) ([]UnlistedCopy, placement.Verdict) {
	empty := func(s UnlistedCopy) bool { return s.madeByCluster() && s.SHA256 == "" && s.SizeBytes == 0 }
	return chooseCopies(withoutUnlessAll(u.usable(id, deleted), empty), id, from)
}

// withoutUnlessAll returns all copies except those for which ignore returns true. If it would ignore
// every copy, without returns them all.
func withoutUnlessAll(all []UnlistedCopy, ignore func(UnlistedCopy) bool) []UnlistedCopy {
	if slices.ContainsFunc(all, func(s UnlistedCopy) bool { return !ignore(s) }) {
		return slices.DeleteFunc(all, ignore)
	}
	return all
}

// usable returns the copies of a chain, except those to be discarded and those of a deleted
// chain with the same id.
func (u unlistedCopies) usable(id placement.ChainID, deleted tombstones) []UnlistedCopy {
	return slices.DeleteFunc(u.of(id), func(s UnlistedCopy) bool {
		return s.Verdict == CopyDiscard || s.isDeleted(deleted)
	})
}

// chooseCopies returns the copies that a chain can adopt: at most one per node, all with the same bytes. If
// the copies differ, or have no hashes to compare, the argument from must name the node with the right one.
// The exception is versions that one cluster made in a known order, of which the newest wins.
func chooseCopies(all []UnlistedCopy, id placement.ChainID, from placement.NodeID) ([]UnlistedCopy, placement.Verdict) {
	var chosen *UnlistedCopy
	for i := range all {
		if s := &all[i]; from == "" && chosen == nil || s.Node == from {
			chosen = s // the last one on a node is the newest
		}
	}
	switch {
	case chosen == nil && from != "":
		return nil, placement.Refuse(placement.NotHolder, "from: node %s has reported no copy of chain %s", from, id)
	case chosen == nil:
		return nil, placement.Verdict{}
	}
	right := *chosen
	choice := slices.DeleteFunc(slices.Clone(all), func(s UnlistedCopy) bool { return from != "" && s.Node != from })
	mixed := slices.ContainsFunc(choice, func(s UnlistedCopy) bool { return s.Origin != right.Origin })
	if mixed && from != "" { // choose one origin, preferably this cluster
		right = slices.MinFunc(choice, func(a, b UnlistedCopy) int { return strings.Compare(a.Origin, b.Origin) })
		choice = slices.DeleteFunc(choice, func(s UnlistedCopy) bool { return s.Origin != right.Origin })
	}
	latest, ordered := newestCopy(choice)
	unknown := slices.ContainsFunc(all, func(s UnlistedCopy) bool { return !s.madeByCluster() })
	ordered = ordered && (from != "" || (!unknown && !mixed))
	if ordered {
		right = latest
	}
	same := func(s UnlistedCopy) bool { return s == right || s.SHA256 != "" && s.SHA256 == right.SHA256 }
	if i := slices.IndexFunc(all, func(s UnlistedCopy) bool { return !same(s) }); i >= 0 && from == "" && !ordered {
		return nil, placement.Refuse(placement.CopiesDiffer,
			"chain %s exists on several nodes with different or unknown content: %s; say which is right (--from NODE)",
			id, describeCopies(all))
	}
	copies := slices.DeleteFunc(all, func(s UnlistedCopy) bool { return !same(s) })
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

// adoptCopies adopts existing copies: their hash and size become the chain's content. It adds
// up to desired of them as holders, preferring nodes that are alive; the others stay
// unlisted. c must be a writable clone.
func (t *tx) adoptCopies(c *placement.Chain, copies []UnlistedCopy) {
	t.endAdoption(c.ID)
	first := !c.EverReady
	c.EverReady, c.Content = true, nil
	// An external runner may report neither hash nor size for a copy that has data. Only
	// the file store knows that a copy is empty, and its copies never have epoch 0.
	if s := copies[0]; s.SHA256 != "" || s.Foreign && (s.SizeBytes > 0 || s.Epoch == 0) {
		c.Content = &placement.Content{Version: t.nextRevision(), SHA256: s.SHA256, Size: s.SizeBytes}
	}
	for _, h := range slices.Clone(c.Holders) {
		if m := moveTo(c, h.Node, h.Epoch); h.Phase == placement.Pulling && m != nil { // not the adopted content
			t.cancelOpenMove(c, m, placement.ReasonSuperseded, "the chain adopts the copy on node "+string(copies[0].Node))
			if first && !slices.ContainsFunc(copies, func(s UnlistedCopy) bool { return s.Node == h.Node }) {
				t.doubtFirstCopy(c.ID, h)
			}
		}
	}
	listed := 0 // holders that continue, with the adopted content
	for i := range c.Holders {
		switch h := &c.Holders[i]; {
		case h.Lost: // its copy, perhaps without a hash, is no longer the current content
			h.Epoch = placement.Epoch(t.nextRevision())
		case h.Phase == placement.Ready:
			t.pullAgain(c, h)
			listed++
		}
	}
	away := func(s UnlistedCopy) int {
		if n := t.node(s.Node); n == nil || n.State != placement.NodeAlive {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(copies, func(a, b UnlistedCopy) int { return away(a) - away(b) })
	for i, s := range copies {
		if t.level >= feature.Steady && s.SHA256 != "" {
			s.Doubted = false // it has the current content
			t.unlisted.set(s)
		}
		h := c.Holder(s.Node)
		switch {
		case h == nil && i > 0 && listed >= c.Spec.Desired:
			continue
		case h == nil:
			c.Holders = append(c.Holders, placement.Holder{Node: s.Node, SizeBytes: s.SizeBytes})
			h = &c.Holders[len(c.Holders)-1]
			t.pullAgain(c, h)
			t.drainAgain(s.Node)
			listed++
		case h.Phase == placement.Dropping || h.Lost:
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

// askForInventory makes a node list its copies again.
func (t *tx) askForInventory(id placement.NodeID) {
	n := *t.node(id)
	n.Inventoried = false
	t.putNode(&n)
	t.setMinInventory(id, t.rev)
}

// endAdoption cancels pending adoptions because the chain gets other content.
func (t *tx) endAdoption(id placement.ChainID) {
	for _, s := range t.unlisted.of(id) {
		if s.Verdict == CopyAdopt {
			s.Verdict = CopyWait
			t.unlisted.set(s)
		}
	}
}

// forgetAdoption forgets the pending adoptions of a chain that is deleted, and asks their nodes for a new
// inventory. A node may have finished the adoption without reporting it, so the state no longer knows what
// the node has.
func (t *tx) forgetAdoption(c *placement.Chain) {
	for _, s := range t.unlisted.of(c.ID) {
		if s.Verdict != CopyAdopt || t.level < feature.Adoption {
			continue
		}
		t.unlisted.delete(s)
		if t.node(s.Node) == nil {
			continue // an older build has restored the copy of a removed node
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
	return slices.ContainsFunc(u.on(node, chain), func(s UnlistedCopy) bool { return s.Verdict == CopyAdopt })
}

// forgetSuperseded forgets a chain's unlisted copies on a node whose copy has just become ready. An adopted
// copy is now the ready one, and the node deletes older copies by itself.
func (t *tx) forgetSuperseded(c *placement.Chain, node placement.NodeID) {
	for _, s := range t.unlisted.on(node, c.ID) {
		if s.Verdict == CopyDiscard && (t.hasNoTask(c, node) || t.level >= feature.Steady) {
			continue
		}
		if t.level >= feature.Adoption && (s.Verdict == CopyAdopt || !s.isUnproven() || s.GivesWay) {
			t.unlisted.delete(s)
		}
		if s.Interrupted {
			t.unlisted.delete(s)
			t.setForeign(c)
		}
	}
}

// hasNoTask reports whether node has no task for its empty copy of c, and so does not drop
// older copies by itself.
func (t *tx) hasNoTask(c *placement.Chain, node placement.NodeID) bool {
	return t.level >= feature.EmptyReady && c.Content == nil && t.node(node).EmptyReady()
}
