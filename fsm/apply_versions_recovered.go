package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// An operator may delete, undelete or create a chain while disks have contents under its id that a recovery
// has made the state forget. This file keeps them for Config.DeleteGrace (docs/internals/rules.md#s30). All
// of it is of [placement.KeptDataLevel].

// keepUnknown keeps the copy of a content that its chain does not go on with.
func (t *tx) keepUnknown(p *past, sha string, size int64, at VersionCopy) {
	if i := p.index(sha); i >= 0 {
		if p.versions[i].on(at.Node) < 0 {
			p.versions[i].Copies = append(p.versions[i].Copies, at)
			p.versions[i].Kept = t.rev
		}
		return
	}
	t.keep(p, Version{
		State: VersionReplaced, SHA256: sha, SizeBytes: size, Copies: []VersionCopy{at},
		Kept: t.rev, Expires: t.now.Add(t.config.DeleteGrace), Wall: t.batch.Wall,
	})
}

// keepOrphans keeps the unlisted contents under an id, except one. They would count as superseded, or as
// deleted. Foreign ones never do.
func (t *tx) keepOrphans(p *past, except string) {
	for _, s := range t.unlisted.ofUse(p.chain, t.tombstones) {
		other := s.SHA256 != "" && s.SHA256 != except && !s.Foreign
		if t.level >= placement.KeptDataLevel && other && t.keepsVersions(s.Node) {
			t.keepUnknown(p, s.SHA256, s.SizeBytes, s.at())
		}
	}
}

// keepUndecided is called when c gets its first copy without having adopted one. Nobody has chosen between
// that and the contents that nodes have under its id, so they stay until an operator does.
func (t *tx) keepUndecided(c *placement.Chain) {
	if t.level < placement.KeptDataLevel || t.unlisted.byChain.Len() == 0 || c.Spec.Acks != nil {
		return
	}
	p := t.past.edit(c.ID)
	known := len(p.versions)
	t.keepOrphans(p, c.SHA256())
	for i := known; i < len(p.versions); i++ {
		p.versions[i].State = VersionFound
		p.versions[i].Expires = placement.Never
	}
	t.past.set(p) // nodes learn of it with the change of the chain
}

// isDoubted reports whether s is [UnlistedCopy].Doubted. was says whether it has been so far. n is its node
// before the inventory, and c may be nil.
func (t *tx) isDoubted(s UnlistedCopy, c *placement.Chain, n *placement.Node, was bool) bool {
	restored := t.past.Restored
	tomb, deleted := t.tombstones.Get(s.Chain)
	switch {
	case s.Foreign || (c != nil && s.SHA256 != "" && s.SHA256 == c.SHA256()):
		return false
	case n.Surveyed >= restored || placement.Revision(s.Epoch) >= restored || !n.HasRunner():
		return was
	case deleted && s.Epoch <= tomb.Epoch && placement.Revision(tomb.Epoch) < restored:
		return was // the state knew the copy when its chain was deleted
	}
	return was || c == nil || !c.EverReady || t.mayBeForgotten(n, c) || t.onlyInStores(c)
}

// onlyInStores reports whether c has copies, and none of them in a runner.
func (t *tx) onlyInStores(c *placement.Chain) bool {
	inRunner := func(h placement.Holder) bool { return !t.node(h.Node).EmptyReady() }
	return len(c.Holders) > 0 && !slices.ContainsFunc(c.Holders, inRunner)
}

// mayBeForgotten reports whether a node that has not listed its copies since the last restore may have one under
// the id of c that the state knows nothing of.
func (t *tx) mayBeForgotten(n *placement.Node, c *placement.Chain) bool {
	return n.Surveyed < t.past.Lost || placement.Revision(c.Generation) > t.past.Restored
}

// keepUnadopted keeps what a chain that is deleted without content might still have adopted.
func (t *tx) keepUnadopted(p *past) {
	t.keepOrphans(p, "")
	if t.level >= placement.KeptDataLevel && t.guard != nil {
		p.addGap(gap{Before: t.rev})
	}
}

// isPassedOver reports whether n lists a content for the first time since a restore or recovery, and nothing
// proves that a write has replaced it: lost entries may have deleted, created or reverted its chain. all are
// the copies on n under that id. c may be nil.
func (t *tx) isPassedOver(
	p *past, c *placement.Chain, n *placement.Node, item *placement.ReportItem, all []placement.ReportItem,
) bool {
	first := n.Surveyed < t.past.Restored && placement.Revision(item.Epoch) < t.past.Restored
	switch {
	case t.level < placement.KeptDataLevel || isOverwritten(item, all):
		return false
	case UnlistedCopy{Chain: p.chain, Epoch: item.Epoch}.deletedWith(t.tombstones):
		return p.lastDeleted() >= 0 && (first || p.inGap(n, VersionCopy{n.ID, item.Epoch, orderOf(item)}))
	case !first || c == nil || !c.EverReady || item.SHA256 == c.SHA256():
		return false
	}
	h := c.Holder(n.ID)
	lags := h != nil && h.Epoch == item.Epoch && c.Content != nil && orderOf(item) < committed(c.Content.Version)
	return !lags && t.mayBeForgotten(n, c)
}

// isOverwritten reports whether two later writes have followed a copy under its epoch. One is no proof, because
// its commit may have failed.
func isOverwritten(item *placement.ReportItem, all []placement.ReportItem) bool {
	var later placement.Revision
	for i := range all {
		x := &all[i]
		if x.Foreign || x.Epoch != item.Epoch || x.Version <= item.Version {
			continue
		}
		if later != 0 && later != x.Version {
			return true
		}
		later = x.Version
	}
	return false
}

// searchAgain forgets the copies on a node that keepUnknown has kept, if their chain has lost its content since.
// The search then finds them, and they no longer expire.
func (t *tx) searchAgain(p *past, on placement.NodeID) bool {
	if p.search == 0 || t.level < placement.KeptDataLevel {
		return false
	}
	return p.forget(func(v *Version, at VersionCopy) bool {
		deleted := UnlistedCopy{Chain: p.chain, Epoch: at.Epoch}.deletedWith(t.tombstones)
		return at.Node == on && v.State == VersionReplaced && v.Actor == "" && !deleted
	})
}

// keepReported keeps the copies among items of the content that old had before it went forward. The state
// may have known none of them.
func (t *tx) keepReported(p *past, old *placement.Chain, on placement.NodeID, items []placement.ReportItem) {
	for _, x := range items {
		if t.level >= placement.KeptDataLevel && x.SHA256 != "" && x.SHA256 == old.SHA256() && !x.Foreign {
			t.keepUnknown(p, x.SHA256, x.SizeBytes, VersionCopy{on, x.Epoch, orderOf(&x)})
		}
	}
}

// ofOtherKind reports whether c has acks, and s is the copy of a chain without. Neither replaces the other.
func (s UnlistedCopy) ofOtherKind(v *placement.View, c *placement.Chain) bool {
	return v.FeatureLevel >= placement.KeptDataLevel && c.Spec.Acks != nil && !v.Node(s.Node).HasAdapter()
}

// mayShareID reports whether nodes may have orphans of another kind under the id of c. A tombstone of c would
// delete them.
func (t *tx) mayShareID(c *placement.Chain) bool {
	if t.level < placement.KeptDataLevel || c.Spec.Acks == nil {
		return false
	}
	v := t.live()
	orphan := func(s UnlistedCopy) bool { return !s.Foreign && s.ofOtherKind(&v, c) }
	return slices.ContainsFunc(t.unlisted.ofUse(c.ID, t.tombstones), orphan) ||
		slices.ContainsFunc(t.nodes.Values(), t.past.awaits)
}
