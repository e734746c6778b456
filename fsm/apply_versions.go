package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// When a chain is deleted, or an operator replaces its content, the old content stays on disk as a kept
// version for Config.DeleteGrace (docs/internals/rules.md#s29). The operator can undo the change during
// that time. This file covers the built-in store; apply_versions_replicas.go covers databases.

// UndeleteChain brings back a deleted chain with its spec and content. Added in feature level 6.
type UndeleteChain struct {
	Chain placement.ChainID `cbor:"1,keyasint"`
}

// RevertChain makes one of [View.Versions] the current content of a chain, and keeps the replaced one. The
// chain's owner must yield, and may no longer write. Added in feature level 6.
type RevertChain struct {
	Chain  placement.ChainID `cbor:"1,keyasint"`
	SHA256 string            `cbor:"2,keyasint"`
}

// PurgeVersions erases the kept versions of a chain, which may be deleted. Added in feature level 6.
type PurgeVersions struct {
	Chain placement.ChainID `cbor:"1,keyasint"`
}

// PurgeChain is a [DeleteChain] that cannot be undone. It also erases the kept versions of the chain, which
// may be deleted already. Added in feature level 6.
type PurgeChain DeleteChain

// ReplaceContent is a [CommitContent] that keeps the replaced content. Added in feature level 6.
type ReplaceContent CommitContent

func (*PurgeChain) kind() opKind     { return opPurgeChain }
func (*ReplaceContent) kind() opKind { return opReplaceContent }
func (*UndeleteChain) kind() opKind  { return opUndeleteChain }
func (*RevertChain) kind() opKind    { return opRevertChain }
func (*PurgeVersions) kind() opKind  { return opPurgeVersions }

// keepsVersions reports whether a node can keep old contents. That needs the built-in store, and
// [VersionsLevel].
func (s *state) keepsVersions(node placement.NodeID) bool {
	return s.level >= VersionsLevel && s.node(node).EmptyReady()
}

// contentAsVersion describes the chain's current content as a kept version that expires. The version lists
// only copies in built-in stores. Its hash is empty if no built-in store can have the content.
func (s *state) contentAsVersion(c *placement.Chain, why VersionState) Version {
	v := Version{State: why, Kept: s.rev, Expires: s.now.Add(s.config.DeleteGrace)}
	if c.SHA256() == "" {
		return v
	}
	steady := s.level >= feature.Steady
	inRunner := func(h placement.Holder) bool { return !s.keepsVersions(h.Node) }
	if steady && !slices.ContainsFunc(c.Holders, inRunner) { // a built-in store may still report a copy
		v.SHA256 = c.Content.SHA256
		v.SizeBytes = c.Content.Size
	}
	add := func(node placement.NodeID, epoch placement.Epoch) {
		if s.keepsVersions(node) && v.copyIndexOn(node) < 0 {
			v.SHA256, v.SizeBytes = c.Content.SHA256, c.Content.Size
			v.Copies = append(v.Copies, VersionCopy{node, epoch, orderOfVersion(c.Content.Version)})
		}
	}
	for _, h := range c.Holders {
		// A node that has not finished adopting its copy still stores it under the old, unlisted epoch.
		adopts := s.level >= placement.KeptDataLevel && s.unlisted.isAdopting(h.Node, c.ID)
		if h.Phase != placement.Pulling && h.SHA256 == c.SHA256() && !adopts {
			add(h.Node, h.Epoch)
		}
	}
	for _, x := range s.unlisted.ofChain(c.ID) { // such as those of a chain that has just been undeleted
		if x.SHA256 == c.SHA256() && !x.Foreign && (steady || x.Verdict != CopyDiscard) {
			add(x.Node, x.Epoch)
		}
	}
	// With no known copy to pull from, a pulling holder can only be looking on its own disk. It may find the
	// content there, so the version lists that holder too.
	noCopyKnown := len(v.Copies) == 0 && why == VersionDeleted
	if s.level >= feature.Unadopted {
		adopts := func(h placement.Holder) bool { return s.keepsVersions(h.Node) && s.unlisted.isAdopting(h.Node, c.ID) }
		noCopyKnown = noCopyKnown && !slices.ContainsFunc(c.Holders, adopts)
	}
	for _, h := range c.Holders { // a holder may have adopted a copy without reporting it yet
		pulls := noCopyKnown && h.Phase == placement.Pulling
		if s.level >= placement.KeptDataLevel && (pulls || s.unlisted.isAdopting(h.Node, c.ID)) {
			add(h.Node, h.Epoch)
		}
	}
	return v
}

// keepContent keeps the current content of c, which is about to be deleted or replaced.
func (t *tx) keepContent(p *versionHistory, c *placement.Chain, why VersionState) Version {
	v := t.contentAsVersion(c, why)
	v.Wall, v.Actor, v.Reason = t.batch.Wall, t.op.Actor, t.op.Reason
	if why == VersionDeleted {
		v.Spec = c.Spec
	}
	if why == VersionDeleted || v.SHA256 != "" {
		t.keepVersion(p, v)
	}
	return v
}

// keepVersion adds a version to a chain's kept versions. It replaces any version with the same hash, and
// takes over that version's copies.
func (s *state) keepVersion(p *versionHistory, v Version) {
	if i := p.indexOfHash(v.SHA256); i >= 0 {
		for _, c := range p.removeAt(i).Copies {
			if v.copyIndexOn(c.Node) < 0 {
				v.Copies = append(v.Copies, c)
			}
		}
	}
	for _, c := range v.Copies { // a kept copy is no longer an unlisted one
		s.unlisted.delete(v.asUnlisted(p.chain, c))
	}
	p.versions = append(p.versions, v)
	// Versions without an Actor were found in inventories. They do not count towards versionsMax, or they
	// would push out the versions with which an operator can undo a change.
	countsToLimit := func(x Version) bool { return s.level < feature.Steady || x.Actor != "" }
	expires := func(x Version) bool { return countsToLimit(x) && x.Expires != placement.Never }
	counted := slices.DeleteFunc(slices.Clone(p.versions), func(x Version) bool { return !countsToLimit(x) })
	if i := slices.IndexFunc(p.versions, expires); len(counted) > versionsMax && i >= 0 {
		s.discardVersion(p.chain, p.removeAt(i))
	}
}

// asUnlisted converts one of the version's copies to an [UnlistedCopy] with the verdict CopyWait.
func (v *Version) asUnlisted(id placement.ChainID, c VersionCopy) UnlistedCopy {
	if v.Data != "" {
		return UnlistedCopy{Node: c.Node, Chain: id, Epoch: c.Epoch, Verdict: CopyWait, Foreign: true, Data: v.Data}
	}
	return UnlistedCopy{
		Node: c.Node, Chain: id, Epoch: c.Epoch, SHA256: v.SHA256, SizeBytes: v.SizeBytes, Verdict: CopyWait,
		Foreign: v.State == VersionForeign, Order: c.Order,
	}
}

// discardVersion orders nodes to delete the copies of a version that is no longer kept. A copy under the
// epoch of a node's current task needs no order, because the node deletes superseded contents of that epoch
// by itself.
func (s *state) discardVersion(id placement.ChainID, v Version) {
	c := s.chain(id)
	for _, at := range v.Copies {
		if v.Data != "" {
			s.ignoreInventoriesBefore(at.Node, s.nextRevision()) // an older inventory would undo the discard
		}
		hasTask := v.Data == "" && c != nil && c.Content != nil && c.Holder(at.Node) != nil
		if !hasTask || (s.level >= feature.Steady && c.Holder(at.Node).Epoch != at.Epoch) {
			s.discardCopy(v.asUnlisted(id, at))
		}
	}
}

// discardCopy orders a node to delete a copy that is no longer kept.
func (s *state) discardCopy(x UnlistedCopy) {
	x.Verdict = CopyDiscard
	s.unlisted.set(x)
}

// discardAllVersions ends all kept versions of a chain, so that their copies are deleted.
func (s *state) discardAllVersions(p *versionHistory) {
	for _, v := range p.versions {
		s.discardVersion(p.chain, v)
	}
	p.versions = nil
}

// keepDeletedContent prepares the deletion of a chain. It returns the chain's updated version history,
// which the caller stores, and the version that keeps the content for an undelete. A purge keeps no such
// version.
func (t *tx) keepDeletedContent(c *placement.Chain, purge bool) (p *versionHistory, kept Version) {
	if t.canKeepDatabase(c) {
		return t.keepDeletedDatabase(c, purge), kept
	}
	purge = purge || (c.Spec.Acks != nil && t.level < placement.KeptDataLevel)
	p = t.versions.cloneOf(c.ID)
	t.startExpiries(p)
	t.noteContentReplaced(p, c) // an absent node may have newer content, which must be kept for an undelete
	p.refusedUploads, p.fencedToken = nil, 0
	if purge || t.config.DeleteGrace == 0 {
		p.lostRanges = nil
		return p, kept
	}
	if c.Content == nil && c.Spec.Acks == nil {
		t.keepAdoptableCopies(p)
	}
	return p, t.keepContent(p, c, VersionDeleted)
}

func (t *tx) purgeChain(b *PurgeChain) Result {
	switch {
	case t.level < VersionsLevel:
		return t.needsUpgrade("purge")
	case t.chain(b.Chain) == nil && b.IfGeneration == 0 && len(t.versions.of(b.Chain).versions) > 0:
		return t.purgeVersions(&PurgeVersions{b.Chain})
	}
	return t.deleteOrPurge((*DeleteChain)(b), true)
}

func (t *tx) replaceContent(b *ReplaceContent) Result {
	if t.level < VersionsLevel {
		return t.needsUpgrade("keep")
	}
	return t.commitOrRefuse((*CommitContent)(b), true)
}

func (t *tx) undeleteChain(b *UndeleteChain) Result {
	if t.level < VersionsLevel {
		return t.needsUpgrade("undelete")
	}
	p := t.versions.cloneOf(b.Chain)
	i := p.lastDeletedIndex()
	var orphans []UnlistedCopy
	var isGone bool
	if i >= 0 && p.versions[i].SHA256 != "" && len(p.versions[i].Copies) == 0 {
		if t.level >= feature.Unadopted {
			orphans = t.unlisted.orphansWithContent(b.Chain, p.versions[i].SHA256, t.tombstones)
		}
		isGone = len(orphans) == 0
	}
	switch {
	case t.chain(b.Chain) != nil && i >= 0 && t.level >= placement.KeptDataLevel &&
		(t.chain(b.Chain).Spec.Acks == nil) != (p.versions[i].Spec.Acks == nil):
		return refuse(placement.Exists, "chain %s has been created again, and only one of the two has acks; "+
			"to get the deleted data, delete this chain, create it as it was, and see: "+
			"holdfast chain versions %[1]s", b.Chain)
	case t.nonPoolChain(b.Chain) != nil && i >= 0 && len(p.versions[i].Copies) > 0:
		return refuse(placement.Exists, "chain %s has been created again; to give it the deleted content: holdfast chain revert %[1]s --to %.12s", b.Chain, p.versions[i].SHA256)
	case t.chain(b.Chain) != nil:
		return refuse(placement.Exists, "chain %s exists", b.Chain)
	case i < 0 && len(t.unlisted.usableCopies(b.Chain, t.tombstones)) > 0:
		return refuse(placement.UnknownChain, "chain %s was not deleted, but nodes have copies of it; to create it from them: holdfast chain adopt --dry-run", b.Chain)
	case i < 0 && t.level >= placement.KeptDataLevel:
		return refuse(placement.UnknownChain, "nothing is kept of a chain %s: it never existed, belonged to a "+
			"pool, was purged, or was deleted more than delete_grace (%v) ago", b.Chain, t.config.DeleteGrace)
	case i < 0 && t.level >= placement.PoolsLevel:
		return refuse(placement.UnknownChain, "nothing is kept of a chain %s: it never existed, belonged to a pool, had acks, was purged, "+
			"or was deleted more than delete_grace (%v) ago", b.Chain, t.config.DeleteGrace)
	case i < 0:
		return refuse(placement.UnknownChain, "nothing is kept of a chain %s: it never existed, was purged, or was deleted more than delete_grace (%v) ago", b.Chain, t.config.DeleteGrace)
	case t.level >= feature.Steady && isGone &&
		slices.ContainsFunc(p.versions, func(v Version) bool { return len(v.Copies) > 0 }):
		return refuse(placement.LastCopy, "no node has the content with which chain %s was deleted, but there are "+
			"others; create the chain, and then see: holdfast chain versions %[1]s", b.Chain)
	case isGone:
		return refuse(placement.LastCopy, "no copy of the deleted chain %s is left: they gave way to other data, or their nodes were removed", b.Chain)
	}
	if r := t.mayCreateChain(b.Chain, p.versions[i].Spec); !r.OK() {
		return r
	}
	if r := t.checkNoEarlierOwner(b.Chain); p.versions[i].Data != "" && !r.OK() {
		return r
	}
	v := p.removeAt(i)
	for k := range p.versions {
		if p.versions[k].State == VersionFound {
			p.versions[k].Expires = placement.Never
		}
	}
	c := &placement.Chain{ID: b.Chain, Spec: v.Spec, Generation: placement.Generation(t.nextRevision())}
	if v.Data != "" {
		t.adoptDatabaseVersion(c, v)
	} else if v.SHA256 != "" {
		t.keepUnlistedAsVersions(p, v.SHA256)
		if len(orphans) > 0 {
			t.adoptCopies(c, orphans)
		} else {
			t.adoptVersion(c, v)
		}
	}
	if v.SHA256 != "" || len(p.lostRanges) > 0 { // copies on returning nodes must no longer count as deleted
		t.confirmDiscards(c.ID)
		t.forgetTombstone(c.ID)
	}
	t.setForeignNodes(c)
	t.putChain(c)
	t.putVersionHistory(p)
	return Result{Created: true, Chain: t.chain(c.ID)}
}

// orphansWithContent returns the orphans that have a deleted chain's content, at most one per node. A copy remains an
// orphan if the chain is deleted before its node has adopted it.
func (u unlistedCopies) orphansWithContent(id placement.ChainID, hash string, deleted tombstones) []UnlistedCopy {
	orphans := slices.DeleteFunc(u.usableCopies(id, deleted), func(s UnlistedCopy) bool {
		return !s.Foreign || s.SHA256 != hash
	})
	return slices.CompactFunc(orphans, func(a, b UnlistedCopy) bool { return a.Node == b.Node })
}

// confirmDiscards makes sure that runners still delete a deleted chain's copies after an undelete has
// removed the tombstone. These copies have no hash, so they could otherwise be mistaken for copies of the
// undeleted chain.
func (t *tx) confirmDiscards(id placement.ChainID) {
	for _, s := range t.unlisted.ofChain(id) {
		ordered := s.Verdict == CopyDiscard && s.SHA256 == "" && s.isOfDeletedChain(t.tombstones)
		if t.level >= feature.Steady && ordered && t.node(s.Node).HasRunner() {
			s.Doubted = true // a discard verdict on a doubted copy is final
			t.unlisted.set(s)
		}
	}
}

func (t *tx) revertChain(b *RevertChain) Result {
	if t.level < VersionsLevel {
		return t.needsUpgrade("revert")
	}
	old := t.chain(b.Chain)
	switch {
	case old == nil:
		return unknownChain(b.Chain)
	case old.Spec.Acks != nil && t.level >= placement.KeptDataLevel:
		return t.revertDatabase(b)
	case old.Spec.Acks != nil:
		return refused(old.MayHaveContent())
	case !isSHA256(b.SHA256):
		return refuse(placement.Invalid, "sha256: %.80q is not a lower-case hexadecimal SHA-256", b.SHA256)
	case b.SHA256 == old.SHA256() && t.versions.of(b.Chain).searchSince == 0:
		return Result{Chain: old}
	}
	p := t.versions.cloneOf(b.Chain)
	all := versionsOf(p, old, t.unlisted, t.level)
	i := slices.IndexFunc(all, func(v Version) bool { return v.SHA256 == b.SHA256 && len(v.Copies) > 0 })
	if i < 0 {
		return refuse(placement.NotHolder, "no node is known to have version %.12s of chain %s; to list the versions: holdfast chain versions %[2]s", b.SHA256, b.Chain)
	}
	if all[i].Data != "" {
		return refuse(placement.Invalid, "version %.12s is the data of a chain with acks, and chain %s has none",
			b.SHA256, b.Chain)
	}
	if node := all[i].Copies[0].Node; !t.keepsVersions(node) {
		return refuse(placement.Unsupported, "node %s has a runner of its own, which could not keep the replaced content; if chain %s has lost all copies: holdfast chain update %[2]s --from %[1]s", node, b.Chain)
	}
	if refusal := t.mayRevertTo(b, &all[i]); !refusal.OK() {
		return refusal
	}
	c := old.Clone()
	t.noteContentReplaced(p, old)
	t.startExpiries(p)
	t.switchToVersion(p, c, all[i])
	t.putVersionHistory(p)
	t.putChain(c)
	return Result{Chain: c}
}

// mayRevertTo refuses a version whose nodes are all away.
func (t *tx) mayRevertTo(b *RevertChain, v *Version) Result {
	alive := func(at VersionCopy) bool { return t.node(at.Node).State == placement.NodeAlive }
	if slices.ContainsFunc(v.Copies, alive) {
		return Result{}
	}
	return refuse(placement.NoSource, "no node with version %.12s of chain %s is alive; start node %s first",
		b.SHA256, b.Chain, v.Copies[0].Node)
}

// switchToVersion makes a version the chain's current content, and keeps the old content as a version. It
// also fences the chain's owner, whose next upload would be based on the old content. c must be a writable
// clone.
func (t *tx) switchToVersion(p *versionHistory, c *placement.Chain, v Version) {
	if i := p.indexOfHash(v.SHA256); i >= 0 {
		p.removeAt(i)
	}
	if v.SHA256 != c.SHA256() {
		t.keepContent(p, c, VersionReplaced)
	}
	if !c.EverReady {
		t.keepUnlistedAsVersions(p, v.SHA256)
	}
	replaced := c.SHA256()
	if m := c.Rebalance(); m != nil && m.MayCallOff() { // the move's victim may have the version's only copy
		t.cancelOpenMove(c, m, placement.ReasonSuperseded, "the chain takes another version")
	} else if m != nil {
		removeMove(c, m.ID)
	}
	t.adoptVersion(c, v)
	for i := range c.Holders {
		if h := &c.Holders[i]; h.Phase == placement.Pulling && h.SHA256 == replaced {
			h.SHA256 = "" // the kept versions now track the replaced content
		}
	}
	t.setForeignNodes(c)
	c.AwaitsContent = false
	c.Quarantine, c.Failures, c.Backoffs = nil, 0, nil // these failures concern the old content
	t.fenceOwner(p)
}

// fenceOwner asks the owner of a chain to yield, and refuses its further uploads.
func (t *tx) fenceOwner(p *versionHistory) {
	if o := t.owners.of(p.chain); !o.Vacant() {
		p.fencedToken = o.Token
		t.askToYield(o, "", placement.YieldReverted)
	}
}

// adoptVersion makes the chain adopt the copies of a version.
func (t *tx) adoptVersion(c *placement.Chain, v Version) {
	copies := convert(v.Copies, func(at VersionCopy) UnlistedCopy { return v.asUnlisted(c.ID, at) })
	for _, x := range copies {
		t.unlisted.set(x)
	}
	t.adoptCopies(c, copies)
}

func (t *tx) purgeVersions(b *PurgeVersions) Result {
	if t.level < VersionsLevel {
		return t.needsUpgrade("purge")
	}
	p := t.versions.cloneOf(b.Chain)
	// Purge only doubted copies that the operator could see in the list of versions. That list shows each hash
	// once, so another entry with the same hash can hide a doubted copy.
	offered := map[string]bool{}
	for _, v := range versionsOf(p, t.chain(b.Chain), t.unlisted, t.level) {
		offered[v.SHA256] = len(v.Copies) > 0 && v.State != VersionForeign && v.State != VersionOlder
	}
	doubted := slices.DeleteFunc(t.unlisted.ofChain(b.Chain), func(s UnlistedCopy) bool {
		listed := t.chain(b.Chain) != nil && s.SHA256 != "" && s.Verdict == CopyWait // versionsOf lists these as VersionFound
		hidden := t.level >= feature.Unheard && !offered[s.SHA256]
		return t.level < feature.Steady || !s.Doubted || !listed || hidden
	})
	switch {
	case t.op.Reason == "":
		return refuse(placement.Invalid, "reason: erasing versions needs one")
	case p.searchSince != 0:
		return refuse(placement.LastCopy, "chain %s has nothing but these versions; choose one with holdfast chain revert, or delete the chain", b.Chain)
	case len(p.versions)+len(doubted) == 0 && t.level >= feature.Steady && len(t.foreignNodes(b.Chain)) > 0:
		return refuse(placement.UnknownChain, "chain %s has only foreign versions, which are purged on each node: "+
			"holdfast node orphans %s --purge %[1]s", b.Chain, t.foreignNodes(b.Chain)[0])
	case len(p.versions)+len(doubted) == 0:
		return refuse(placement.UnknownChain, "no versions of a chain %s are kept", b.Chain)
	}
	for _, s := range doubted {
		t.discardCopy(s)
		t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangeNode, ID: string(s.Node)})
	}
	t.discardAllVersions(p)
	t.putVersionHistory(p)
	return Result{}
}

// needsUpgrade returns the refusal for something that the cluster's feature level does not support yet.
func (t *tx) needsUpgrade(what string) Result {
	return refuse(placement.Unsupported, "%s: every server must first be upgraded; the cluster is at feature level %d", what, t.level)
}
