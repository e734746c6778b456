package fsm

import (
	"cmp"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The state knows the history of a copy only if it has followed the node since the copy was made. This file
// finds the other copies, which are kept and listed (docs/internals/rules.md#s38).

// Origins returns the ids of the clusters whose copies are this one's own, for a node that has been in the
// clusters with the given ids, the present one first. New copies are made under the first id of the result.
func (v *View) Origins(ids []string) []string {
	if v.FeatureLevel < feature.Steady && v.past.Lost != 0 {
		return ids // the state does not record which of them it continues
	}
	return []string{cmp.Or(v.past.Origin, ids[0])}
}

// listedFrom returns the revision from which on a node must have listed its copies once, before the state knows
// what it has.
func (s *state) listedFrom() placement.Revision {
	if s.level < feature.Steady {
		return s.past.Restored
	}
	return max(s.past.Restored, 1)
}

// predates reports whether n lists a copy for the first time since it has joined, or since a restore or recovery
// that came after the copy. n is the node before this inventory.
func (s *state) predates(n *placement.Node, epoch placement.Epoch) bool {
	return n.Surveyed == 0 || (n.Surveyed < s.past.Restored && placement.Revision(epoch) < s.past.Restored)
}

// isDoubted reports whether s is [UnlistedCopy].Doubted. was says whether it has been so far. n is its node
// before the inventory, and c may be nil.
func (t *tx) isDoubted(s UnlistedCopy, c *placement.Chain, n *placement.Node, was bool) bool {
	if t.level < feature.Steady {
		return t.isDoubtedLevel12(s, c, n, was)
	}
	return s.mayBeDoubted(n) && !s.isContentOf(c) && !t.keptTwice(s, c) && (was || t.predates(n, s.Epoch))
}

// keptTwice reports whether the node of s keeps the same bytes as a version, under another epoch. c may be nil.
func (t *tx) keptTwice(s UnlistedCopy, c *placement.Chain) bool {
	p := t.past.of(s.Chain)
	i := p.index(s.SHA256)
	return t.level >= feature.Steady && !s.Foreign && !s.isContentOf(c) && i >= 0 && p.versions[i].on(s.Node) >= 0
}

// mayBeDoubted reports whether s, a copy on n, may have bytes, and only its epoch says whose they are. The copy
// of an adapter has a data ID.
func (s UnlistedCopy) mayBeDoubted(n *placement.Node) bool {
	return !s.Foreign && (s.SHA256 != "" || n.HasRunner())
}

// isPassedOver reports whether a content on the built-in store of n must become a version, because the state
// does not know what has replaced it: lost entries may have deleted, created or reverted its chain. A content
// that a chain may yet adopt is an orphan instead. all are the copies on n under that id, and c may be nil.
func (t *tx) isPassedOver(
	p *past, c *placement.Chain, n *placement.Node, item *placement.ReportItem, all []placement.ReportItem,
) bool {
	switch {
	case t.level < feature.Steady:
		return t.isPassedOverLevel12(p, c, n, item, all)
	case c != nil && item.SHA256 == c.SHA256():
		return false
	case UnlistedCopy{Chain: p.chain, Epoch: item.Epoch}.deletedWith(t.tombstones):
		inGap := p.lastDeleted() >= 0 && p.inGap(n, VersionCopy{n.ID, item.Epoch, orderOf(item)})
		return inGap || t.predates(n, item.Epoch)
	}
	return c != nil && c.EverReady && t.predates(n, item.Epoch)
}

// beginProofs is called when the state reaches level 13. The orphans that it has are doubted, and their nodes list
// them again, now with their origins. Its other copies stay as proven as they were.
func (t *tx) beginProofs() {
	for _, s := range t.unlisted.all() {
		if s.Unadopted() {
			s.Doubted = s.mayBeDoubted(t.node(s.Node))
			t.unlisted.set(s)
			t.past.Survey = t.rev + 1
		}
	}
	for _, old := range t.nodes.Values() {
		if old.Surveyed == 0 && (old.Inventoried || t.chains.Len() > 0) {
			n := *old
			n.Surveyed = 1
			t.nodes.Set(n.ID, &n)
		}
	}
}

// keepOrigin records that a restored state continues the counter of the saved one.
func (s *state) keepOrigin(present *View, from origin, savedOrigin, savedLineage string) {
	if s.level < feature.Steady {
		return
	}
	s.past.Origin = savedOrigin
	if from != ownSnapshot {
		s.past.Lineage = savedLineage
	}
	if from != ownLog && savedOrigin != cmp.Or(present.past.Origin, present.ClusterID) {
		s.separateNumbers(present)
	}
}

// separateNumbers keeps the numbers of the present cluster apart from those of a restored state of another origin.
// What the present cluster has made counts as made after the restore, so nothing on a disk can be newer.
func (s *state) separateNumbers(present *View) {
	for _, id := range s.past.byChain.Keys() {
		p := s.past.edit(id)
		p.gaps = nil
		p.refused = nil
		p.chosen = 0
		s.past.set(p)
	}
	for _, old := range s.chains.Values() {
		is := present.Chain(old.ID)
		if is == nil {
			continue
		}
		c := old.Clone()
		inRunner := func(h placement.Holder) bool { return present.Node(h.Node).HasRunner() }
		if old == is || slices.ContainsFunc(is.Holders, inRunner) { // see continues and mayBeStranger
			c.Generation = placement.Generation(s.nextRevision())
		}
		if old.Content != nil && old.Content == is.Content {
			c.Content = &placement.Content{Version: s.nextRevision(), SHA256: is.Content.SHA256, Size: is.Content.Size}
			p := s.past.edit(c.ID)
			p.addGap(gap{Before: s.past.Restored}) // nobody has chosen between this and the other cluster's contents
			s.past.set(p)
		}
		s.chains.Set(c.ID, c)
	}
}

// keptOn appends the copies of a chain that node must keep. A node with a task for the chain deletes superseded
// copies without asking, so it is also told of those that it may have.
func (v *View) keptOn(list []placement.Kept, node placement.NodeID, id placement.ChainID, task bool) []placement.Kept {
	list = v.past.keptOn(list, node, id)
	if !task || v.FeatureLevel < feature.Steady {
		return list
	}
	var unlisted []UnlistedCopy
	if v.unlisted.byNode.Len() > 0 {
		unlisted = v.unlisted.on(node, id)
	}
	for _, s := range unlisted {
		if s.Doubted && s.Verdict != CopyDiscard && s.Verdict != CopyAdopt {
			list = append(list, placement.Kept{Chain: id, Epoch: s.Epoch, SHA256: s.SHA256})
		}
	}
	for _, x := range v.past.of(id).versions {
		gaveWay := func(s UnlistedCopy) bool { return s.SHA256 == x.SHA256 && s.Verdict == CopyDiscard }
		replaced := x.SHA256 != "" && x.Data == "" && x.SHA256 != v.Chain(id).SHA256()
		if replaced && x.on(node) < 0 && v.Node(node).EmptyReady() && !slices.ContainsFunc(unlisted, gaveWay) {
			list = append(list, placement.Kept{Chain: id, SHA256: x.SHA256})
		}
	}
	return list
}
