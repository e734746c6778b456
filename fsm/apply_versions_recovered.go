package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// After a recovery, disks may have contents that the state has forgotten. An operator may then delete,
// undelete or create a chain with the same id. This file keeps the forgotten contents for
// Config.DeleteGrace in that case (docs/internals/rules.md#s30). It applies from [placement.KeptDataLevel]
// on.

// keepCopyAsVersion keeps a copy whose content the chain does not use. The copy joins the version with its hash,
// or else becomes a new version that expires.
func (t *tx) keepCopyAsVersion(p *versionHistory, sha string, size int64, at VersionCopy) {
	if i := p.indexOfHash(sha); i >= 0 {
		if p.versions[i].copyIndexOn(at.Node) < 0 {
			p.versions[i].Copies = append(p.versions[i].Copies, at)
			p.versions[i].Kept = t.rev
		}
		return
	}
	t.keepVersion(p, Version{
		State: VersionReplaced, SHA256: sha, SizeBytes: size, Copies: []VersionCopy{at},
		Kept: t.rev, Expires: t.now.Add(t.config.DeleteGrace), Wall: t.batch.Wall,
	})
}

// keepUnlistedAsVersions turns a chain's unlisted copies into kept versions, so that they are not discarded
// as superseded or deleted. It skips copies with the given hash, and foreign copies, which are not at that
// risk.
func (t *tx) keepUnlistedAsVersions(p *versionHistory, exceptHash string) {
	for _, s := range t.unlisted.usableCopies(p.chain, t.tombstones) {
		other := s.SHA256 != "" && s.SHA256 != exceptHash && !s.Foreign
		if t.level >= placement.KeptDataLevel && other && t.keepsVersions(s.Node) {
			t.keepCopyAsVersion(p, s.SHA256, s.SizeBytes, s.versionCopy())
		}
	}
}

// keepUnlistedForOperator is called when a chain gets its first copy without adopting one. Nodes may have
// other contents with the chain's id. These become kept versions without an expiry, because no operator has
// rejected them.
func (t *tx) keepUnlistedForOperator(c *placement.Chain) {
	if t.level < placement.KeptDataLevel || t.unlisted.byChain.Len() == 0 || c.Spec.Acks != nil {
		return
	}
	p := t.versions.cloneOf(c.ID)
	known := len(p.versions)
	t.keepUnlistedAsVersions(p, c.SHA256())
	for i := known; i < len(p.versions); i++ {
		p.versions[i].State = VersionFound
		p.versions[i].Expires = placement.Never
	}
	t.versions.set(p) // no notification: the chain's own change wakes the nodes
}

// keepAdoptableCopies is called when a chain without content is deleted. It turns the chain's unlisted
// copies into kept versions, because the chain might still have adopted them.
func (t *tx) keepAdoptableCopies(p *versionHistory) {
	t.keepUnlistedAsVersions(p, "")
	if t.level >= placement.KeptDataLevel && t.restoreGuard != nil {
		p.addLostRange(lostRange{Before: t.rev})
	}
}

// forgetAutoKeptCopies forgets the copies on a node that were kept automatically, if the chain is searching
// for a surviving version. The search then finds these copies in the node's inventory, and keeps them
// without an expiry. The result reports whether any copy was forgotten.
func (t *tx) forgetAutoKeptCopies(p *versionHistory, on placement.NodeID) bool {
	if p.searchSince == 0 || t.level < placement.KeptDataLevel {
		return false
	}
	return t.forgetKeptCopies(p, func(v *Version, at VersionCopy) bool {
		deleted := UnlistedCopy{Chain: p.chain, Epoch: at.Epoch}.isOfDeletedChain(t.tombstones)
		return at.Node == on && v.State == VersionReplaced && v.Actor == "" && !deleted
	})
}

// keepReplacedCopies keeps the reported copies of the chain's previous content, which a recovery has just
// replaced. The state may have known none of these copies.
func (t *tx) keepReplacedCopies(
	p *versionHistory, old *placement.Chain, on placement.NodeID, items []placement.ReportItem,
) {
	for _, x := range items {
		if t.level >= placement.KeptDataLevel && x.SHA256 != "" && x.SHA256 == old.SHA256() && !x.Foreign {
			t.keepCopyAsVersion(p, x.SHA256, x.SizeBytes, VersionCopy{on, x.Epoch, orderOf(&x)})
		}
	}
}

// clashesWithDatabase reports whether the chain is a database, while the copy comes from an ordinary chain with the
// same id. Neither replaces the other.
func (s UnlistedCopy) clashesWithDatabase(v *placement.View, c *placement.Chain) bool {
	return v.FeatureLevel >= placement.KeptDataLevel && c.Spec.Acks != nil && !v.Node(s.Node).HasAdapter()
}

// mayShareIDWithOrphans reports whether the chain is a database, and nodes may have orphans of an ordinary chain with
// the same id. A tombstone for the database would delete those orphans.
func (t *tx) mayShareIDWithOrphans(c *placement.Chain) bool {
	if t.level < placement.KeptDataLevel || c.Spec.Acks == nil {
		return false
	}
	v := t.liveView()
	orphan := func(s UnlistedCopy) bool { return !s.Foreign && s.clashesWithDatabase(&v, c) }
	return slices.ContainsFunc(t.unlisted.usableCopies(c.ID, t.tombstones), orphan) ||
		slices.ContainsFunc(t.nodes.Values(), t.versions.awaitsInventory)
}
