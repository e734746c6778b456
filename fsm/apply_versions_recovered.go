package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// After a recovery, disks may have contents that the state has forgotten. An operator may then delete,
// undelete or create a chain with the same id. This file keeps the forgotten contents for
// Config.DeleteGrace in that case (docs/internals/rules.md#s30). It applies from [placement.KeptDataLevel]
// on.

// keepUnknown keeps a copy whose content the chain does not use. The copy joins the version with its hash,
// or else becomes a new version that expires.
func (t *tx) keepUnknown(p *chainPast, sha string, size int64, at VersionCopy) {
	if i := p.index(sha); i >= 0 {
		if p.versions[i].indexOn(at.Node) < 0 {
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

// keepOrphans turns a chain's unlisted contents into kept versions, except the content with the given hash.
// They would otherwise be discarded as superseded or deleted. Foreign copies are not at that risk, and are
// skipped.
func (t *tx) keepOrphans(p *chainPast, except string) {
	for _, s := range t.unlisted.usable(p.chain, t.tombstones) {
		other := s.SHA256 != "" && s.SHA256 != except && !s.Foreign
		if t.level >= placement.KeptDataLevel && other && t.keepsVersions(s.Node) {
			t.keepUnknown(p, s.SHA256, s.SizeBytes, s.versionCopy())
		}
	}
}

// keepUndecided is called when a chain gets its first copy without adopting one. Nodes may have other
// contents with the chain's id. Nobody has rejected those, so they are kept until an operator decides.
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
	t.past.set(p) // no notification: the chain's own change wakes the nodes
}

// keepUnadopted is called when a chain without content is deleted. It keeps the copies that the chain might
// still have adopted.
func (t *tx) keepUnadopted(p *chainPast) {
	t.keepOrphans(p, "")
	if t.level >= placement.KeptDataLevel && t.guard != nil {
		p.addGap(versionGap{Before: t.rev})
	}
}

// searchAgain applies to a chain that has lost its content, and searches for a surviving version. It
// forgets the copies that keepUnknown has kept on a node, so that the search finds them anew and they no
// longer expire. It reports whether there were any.
func (t *tx) searchAgain(p *chainPast, on placement.NodeID) bool {
	if p.searchSince == 0 || t.level < placement.KeptDataLevel {
		return false
	}
	return t.forgetCopies(p, func(v *Version, at VersionCopy) bool {
		deleted := UnlistedCopy{Chain: p.chain, Epoch: at.Epoch}.isDeleted(t.tombstones)
		return at.Node == on && v.State == VersionReplaced && v.Actor == "" && !deleted
	})
}

// keepReported keeps the reported copies of the chain's previous content, which a recovery has just
// replaced. The state may have known none of these copies.
func (t *tx) keepReported(p *chainPast, old *placement.Chain, on placement.NodeID, items []placement.ReportItem) {
	for _, x := range items {
		if t.level >= placement.KeptDataLevel && x.SHA256 != "" && x.SHA256 == old.SHA256() && !x.Foreign {
			t.keepUnknown(p, x.SHA256, x.SizeBytes, VersionCopy{on, x.Epoch, orderOf(&x)})
		}
	}
}

// isOtherKind reports whether the chain is a database, while the copy comes from an ordinary chain with the
// same id. Neither replaces the other.
func (s UnlistedCopy) isOtherKind(v *placement.View, c *placement.Chain) bool {
	return v.FeatureLevel >= placement.KeptDataLevel && c.Spec.Acks != nil && !v.Node(s.Node).HasAdapter()
}

// mayShareID reports whether the chain is a database, and nodes may have orphans of an ordinary chain with
// the same id. A tombstone for the database would delete those orphans.
func (t *tx) mayShareID(c *placement.Chain) bool {
	if t.level < placement.KeptDataLevel || c.Spec.Acks == nil {
		return false
	}
	v := t.liveView()
	orphan := func(s UnlistedCopy) bool { return !s.Foreign && s.isOtherKind(&v, c) }
	return slices.ContainsFunc(t.unlisted.usable(c.ID, t.tombstones), orphan) ||
		slices.ContainsFunc(t.nodes.Values(), t.past.awaits)
}
