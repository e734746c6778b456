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

// keepUnadopted keeps what a chain that is deleted without content might still have adopted.
func (t *tx) keepUnadopted(p *past) {
	t.keepOrphans(p, "")
	if t.level >= placement.KeptDataLevel && t.guard != nil {
		p.addGap(gap{Before: t.rev})
	}
}

// searchAgain forgets the copies on a node that keepUnknown has kept, if their chain has lost its content since.
// The search then finds them, and they no longer expire.
func (t *tx) searchAgain(p *past, on placement.NodeID) bool {
	if p.search == 0 || t.level < placement.KeptDataLevel {
		return false
	}
	return t.forget(p, func(v *Version, at VersionCopy) bool {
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
