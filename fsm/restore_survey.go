package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// After a recovery, disks may have versions that the state does not know (docs/internals/rules.md#s30).
// This file finds them in inventories and keeps them, before they can be discarded as unlisted copies.

// recoveries is what the state remembers of restores and recoveries.
type recoveries struct {
	// Lost is the first revision after the last recovery or restore that may have lost log entries.
	Lost placement.Revision `cbor:"1,keyasint,omitempty"`
	// Imported is the first revision after the last restore of another cluster's snapshot.
	Imported placement.Revision `cbor:"2,keyasint,omitempty"`
	// Survey requests inventories: every built-in store must send one taken at this revision or later.
	Survey placement.Revision `cbor:"3,keyasint,omitempty"`
	// Restored is the first revision after the last restore or recovery of any kind. Added in feature level
	// 12.
	Restored placement.Revision `cbor:"4,keyasint,omitempty"`
	// Origin is the id of the cluster whose counter this state continues. "" = its own. Added in feature level
	// 13.
	Origin string `cbor:"5,keyasint,omitempty"`
	// Lineage is the lineage of the saved state in the last restore or recovery that may have lost log
	// entries. Added in feature level 13.
	Lineage string `cbor:"6,keyasint,omitempty"`
	// Earlier is like Restored, for the last but one restore or recovery. Added in feature level 14.
	Earlier placement.Revision `cbor:"7,keyasint,omitempty"`
}

// awaitsInventory reports whether n may have files that the state does not know, because it has not listed its copies
// since the last restore or recovery.
func (r recoveries) awaitsInventory(n *placement.Node) bool {
	return n.Surveyed < r.Restored && !n.HasAdapter()
}

// lostRange is a range of a chain's versions that the state has lost track of: those newer than Order and
// Epoch, and made before the revision Before. A node that has sent no inventory since then may have such a
// version.
type lostRange struct {
	Order  Order              `cbor:"1,keyasint,omitempty"`
	Epoch  placement.Epoch    `cbor:"2,keyasint,omitempty"`
	Before placement.Revision `cbor:"3,keyasint"`
}

// lostRangesMax limits how many ranges of lost versions a chain remembers.
const lostRangesMax = 8

func rangeAfterCopy(c VersionCopy, before placement.Revision) lostRange {
	return lostRange{c.Order, c.Epoch, before}
}

// contains reports whether a copy in the node's inventory falls in the range.
func (g lostRange) contains(n *placement.Node, c VersionCopy) bool {
	return n.Surveyed < g.Before && placement.Revision(c.Epoch) < g.Before && c.Order.version() < g.Before &&
		c.newerThan(VersionCopy{Order: g.Order, Epoch: g.Epoch})
}

func (p *versionHistory) inLostRange(n *placement.Node, c VersionCopy) bool {
	return slices.ContainsFunc(p.lostRanges, func(g lostRange) bool { return g.contains(n, c) })
}

func (p *versionHistory) addLostRange(g lostRange) {
	p.lostRanges = append(p.lostRanges[max(0, len(p.lostRanges)+1-lostRangesMax):], g)
}

// lostRangeAfter returns the range of versions that lost log entries may have added after the chain's current
// content. It returns false if the content, or the spec of an empty chain, is newer than the last such
// loss.
func (s *state) lostRangeAfter(c *placement.Chain) (lostRange, bool) {
	if c.Content == nil {
		return lostRange{Before: s.versions.Lost}, placement.Revision(c.Generation) < s.versions.Lost
	}
	v := c.Content.Version
	return lostRange{orderOfVersion(v), placement.Epoch(v), s.versions.Lost}, v < s.versions.Lost
}

// rollForwardRange returns the range of lost versions after the chain's current content. The second result
// is true if no client has written since the loss. A version found in this range should then become the
// current content.
func (s *state) rollForwardRange(p *versionHistory, c *placement.Chain) (lostRange, bool) {
	g, lost := s.lostRangeAfter(c)
	if n := len(p.lostRanges); n > 0 && p.autoChosenVersion != 0 &&
		(c.Content == nil || c.Content.Version == p.autoChosenVersion) {
		return lostRange{
			p.lostRanges[n-1].Order, p.lostRanges[n-1].Epoch, max(p.lostRanges[n-1].Before, s.versions.Lost),
		}, true
	}
	return g, lost
}

// refusedUpload is an upload whose commit was refused after nodes had stored it. The nodes are told to
// delete the upload, but may miss that order.
type refusedUpload struct {
	Base   placement.Revision `cbor:"1,keyasint,omitempty"`
	SHA256 string             `cbor:"2,keyasint"`
}

// refusedUploadsMax is how many refused uploads a chain remembers.
const refusedUploadsMax = 16

// noteRefusedUpload remembers a refused upload, so that no recovery makes it the current content. It adds no
// revision, because no reader waits for this change.
func (t *tx) noteRefusedUpload(b *CommitContent) {
	c, x := t.chain(b.Chain), refusedUpload{b.Base, b.SHA256}
	stored := slices.ContainsFunc(b.Holders, func(h StoredCopy) bool { return t.keepsVersions(h.Node) })
	if !stored || c == nil || !isSHA256(b.SHA256) || b.SHA256 == c.SHA256() {
		return
	}
	if p := t.versions.cloneOf(b.Chain); !slices.Contains(p.refusedUploads, x) {
		p.refusedUploads = append(p.refusedUploads[max(0, len(p.refusedUploads)+1-refusedUploadsMax):], x)
		t.versions.set(p)
	}
}

// noteContentCommit updates the version history of a chain whose content a client replaces.
func (t *tx) noteContentCommit(old *placement.Chain, b *CommitContent, keep bool) {
	_, known := t.versions.byChain.Get(old.ID)
	if _, lost := t.lostRangeAfter(old); t.level < VersionsLevel || !known && !lost && !keep {
		return
	}
	p, live := t.versions.cloneOf(old.ID), t.liveView()
	// Once the chain has all its copies, the holders have deleted the uploads that its content supersedes.
	settled := old.Content != nil && live.LiveCount(old) >= old.Spec.Desired
	p.refusedUploads = slices.DeleteFunc(p.refusedUploads, func(x refusedUpload) bool {
		return x == refusedUpload{b.Base, b.SHA256} || settled && x.Base < old.Content.Version
	})
	if t.level >= feature.Steady && old.Content != nil {
		// The client may not know that a recovery chose this content.
		keep = keep || p.autoChosenVersion == old.Content.Version
	}
	notify := p.searchSince != 0 || keep
	t.noteContentReplaced(p, old)
	if _, lost := t.lostRangeAfter(old); lost && t.level >= feature.Steady && old.Content != nil &&
		live.LiveCount(old) == 0 {
		// The client could not read the old content, so keep any that turns up.
		p.addLostRange(lostRange{Before: t.versions.Lost})
	}
	if p.fencedToken = 0; keep {
		t.keepContent(p, old, VersionReplaced)
	}
	if notify {
		t.putVersionHistory(p)
	} else {
		t.versions.set(p)
	}
}

// noteContentReplaced records that a chain's content is replaced on purpose. Versions that are found later are
// shown to the operator, but no longer become current by themselves.
func (t *tx) noteContentReplaced(p *versionHistory, old *placement.Chain) {
	if g, lost := t.lostRangeAfter(old); lost {
		p.addLostRange(g)
	}
	if p.searchSince != 0 {
		t.endVersionSearch(p, VersionCopy{})
	}
	p.autoChosenVersion = 0
}

// noteAdoptedContent records which content a chain has adopted, and keeps the other contents with its id as
// versions. Unless an operator made the choice, a returning node with a newer version may still replace the
// content.
func (t *tx) noteAdoptedContent(c *placement.Chain, adopted UnlistedCopy, byOperator bool) {
	p := t.versions.cloneOf(c.ID)
	if adopted.Order == 0 || adopted.Foreign || c.Content == nil {
		t.keepUnlistedAsVersions(p, adopted.SHA256)
		if t.level >= feature.Steady && c.Content != nil && !byOperator {
			p.autoChosenVersion = c.Content.Version
		}
		t.versions.set(p)
		return
	}
	mayBeLatest := t.contentsBeside(adopted) // before keepVersion removes their records
	for _, s := range t.unlisted.usableCopies(c.ID, t.tombstones) {
		if s.SHA256 != "" && s.SHA256 != adopted.SHA256 && !s.Foreign && t.keepsVersions(s.Node) {
			v := Version{
				State: VersionReplaced, SHA256: s.SHA256, SizeBytes: s.SizeBytes, Copies: []VersionCopy{s.versionCopy()},
				Kept: t.rev, Expires: t.now.Add(t.config.DeleteGrace), Wall: t.batch.Wall,
			}
			if t.level >= feature.Unproven && !byOperator && mayBeLatest[s.SHA256] {
				v.Expires = placement.Never
			}
			t.keepVersion(p, v)
		}
	}
	if !byOperator {
		p.addLostRange(rangeAfterCopy(adopted.versionCopy(), c.Content.Version))
		p.autoChosenVersion = c.Content.Version
	}
	t.versions.set(p) // no notification: the chain's own change wakes the nodes
}

// contentsBeside returns the hashes of the chain's other contents that some node has beside its upload of the
// adopted one. When a node learns of a commit, it deletes the old content, or records the upload's version. If it
// has done neither, the upload may have failed, and the other content may be the last one that a client was promised.
func (t *tx) contentsBeside(adopted UnlistedCopy) map[string]bool {
	hashes := map[string]bool{}
	for _, upload := range t.unlisted.ofChain(adopted.Chain) {
		if upload.SHA256 != adopted.SHA256 || !upload.Order.isUpload() {
			continue
		}
		for _, s := range t.unlisted.onNode(upload.Node, upload.Chain) {
			if s.SHA256 != upload.SHA256 && s.Epoch == upload.Epoch {
				hashes[s.SHA256] = true
			}
		}
	}
	return hashes
}

// isBesideUpload is like contentsBeside, for a node that lists its copies after the adoption. It reports whether the
// node has a copy beside a later upload, which the chain adopted at the start of g.
func (t *tx) isBesideUpload(g lostRange, at VersionCopy, all []placement.ReportItem) bool {
	isUpload := func(x placement.ReportItem) bool { return x.Staged && x.Epoch == at.Epoch && orderOf(&x) == g.Order }
	return t.level >= feature.Unproven && at.Order < g.Order && slices.ContainsFunc(all, isUpload)
}

// findKeptVersions looks in a node's inventory for copies that belong to kept versions, or must become kept versions,
// and records them. It returns the other copies.
func (t *tx) findKeptVersions(b *placement.Report, held []placement.ReportItem) []placement.ReportItem {
	n := t.node(b.Node)
	if t.level >= placement.KeptDataLevel && n.HasAdapter() {
		return t.findDatabaseVersions(b, held)
	}
	known := n.Surveyed >= max(t.versions.Lost, t.minInventoryRev())
	if !t.keepsVersions(b.Node) || (t.versions.byChain.Len() == 0 && known) {
		return held
	}
	var chains []placement.ChainID
	byChain := map[placement.ChainID][]placement.ReportItem{}
	for _, item := range held {
		chains = append(chains, item.Chain)
		byChain[item.Chain] = append(byChain[item.Chain], item)
	}
	chains = append(chains, slices.DeleteFunc(t.versions.chainsOn(b.Node), func(id placement.ChainID) bool {
		return !b.Covers(id)
	})...)
	slices.Sort(chains)
	var rest []placement.ReportItem
	for _, id := range slices.Compact(chains) {
		rest = append(rest, t.findChainVersions(b, n, id, byChain[id])...)
	}
	return rest
}

// findChainVersions does the work of findKeptVersions for the copies of one chain.
func (t *tx) findChainVersions(
	b *placement.Report, n *placement.Node, id placement.ChainID, items []placement.ReportItem,
) []placement.ReportItem {
	p, c := t.versions.cloneOf(id), t.nonPoolChain(id)
	if c != nil && c.Spec.Acks != nil && t.level >= placement.KeptDataLevel {
		c = nil // the copies are those of another chain with the same id
	}
	missing := func(v *Version, at VersionCopy) bool {
		return at.Node == n.ID && !slices.ContainsFunc(items, func(x placement.ReportItem) bool { return !x.Foreign && x.Epoch == at.Epoch && x.SHA256 == v.SHA256 })
	}
	changed := t.level >= feature.Steady && p.updateEpochs(n.ID, b.Revision, items)
	gone := func(v *Version, at VersionCopy) bool { return v.Kept <= b.Revision && missing(v, at) }
	changed = t.forgetKeptCopies(p, gone) || changed
	changed = t.forgetAutoKeptCopies(p, n.ID) || changed
	// A node may have deleted a copy since it took a stale inventory, unless it is awaited. A search records the copy
	// all the same: that makes the node keep it, and the search wait for the node.
	mayBeGone := t.level >= feature.Discarded && t.isStaleInventory(b) && !t.versions.awaitsInventory(n) &&
		p.searchSince == 0
	var foreign []Version
	for i := range items {
		item := &items[i]
		at := t.rankCopy(p, c, n, item)
		k := p.indexOfHash(item.SHA256)
		wasHidden := k >= 0 && p.versions[k].awaitsCopyReport()
		switch {
		case item.SHA256 == "" || item.Epoch == 0:
		case item.Foreign && t.level >= feature.Steady: // its epoch and version are another cluster's
		case item.Foreign:
			foreign = append(foreign, Version{State: VersionForeign, SHA256: item.SHA256, SizeBytes: item.SizeBytes, Copies: []VersionCopy{at}})
		case k >= 0 && p.versions[k].copyIndexOn(n.ID) >= 0:
			if known := &p.versions[k].Copies[p.versions[k].copyIndexOn(n.ID)]; p.searchSince != 0 && at.newerThan(*known) {
				*known, changed = at, true // the same bytes were stored again
			}
		case c != nil && t.isRecoveryCandidate(p, c, n, item):
			if !mayBeGone {
				t.keepFoundCopy(p, c, item, at, items)
				changed = true
			}
		case c == nil && p.lastDeletedIndex() >= 0 && k < 0 && p.inLostRange(n, at): // keep it with the deleted chain
			expires := p.versions[p.lastDeletedIndex()].Expires
			if t.level >= placement.KeptDataLevel {
				expires = max(expires, t.now.Add(t.config.DeleteGrace))
			}
			p.versions = append(p.versions, Version{
				State: VersionFound, SHA256: item.SHA256, SizeBytes: item.SizeBytes, Copies: []VersionCopy{at},
				Kept: t.rev, Expires: expires, Wall: t.batch.Wall,
			})
			changed = true
		case k >= 0 && t.belongsToVersion(&p.versions[k], c, item) && !t.hasVerdict(n.ID, item, CopyDiscard):
			p.versions[k].Copies, changed = append(p.versions[k].Copies, at), true
		case t.mustKeepAsVersion(p, c, n, item, items):
			t.keepCopyAsVersion(p, item.SHA256, item.SizeBytes, at)
			if k < 0 && t.mustNotExpire(p, c, n, at, items) {
				v := &p.versions[p.indexOfHash(item.SHA256)]
				v.Expires = placement.Never
				if !slices.ContainsFunc(p.lostRanges, func(g lostRange) bool { return t.isBesideUpload(g, at, items) }) {
					v.State = VersionFound
				}
			}
			changed = true
		}
		if wasHidden {
			t.restartGrace(&p.versions[k])
		}
	}
	if c != nil && p.searchSince == 0 && t.rollForward(p, c, n, foreign) {
		// Forget the node's kept copy of the replaced content if the inventory shows that it is gone.
		t.forgetKeptCopies(p, func(v *Version, at VersionCopy) bool { return v.SHA256 == c.SHA256() && missing(v, at) })
		t.keepReplacedCopies(p, c, n.ID, items)
		changed = true
	}
	if changed {
		t.putVersionHistory(p)
	}
	kept, current := t.versions.appendKept(nil, n.ID, id), t.nonPoolChain(id)
	return slices.DeleteFunc(items, func(x placement.ReportItem) bool {
		return !x.Foreign && slices.Contains(kept, placement.Kept{Chain: id, Epoch: x.Epoch, SHA256: x.SHA256}) &&
			(current == nil || x.SHA256 != current.SHA256())
	})
}

// restartGrace gives a version the whole grace once its first copy is reported. No operator could see it before.
func (t *tx) restartGrace(v *Version) {
	if t.level >= feature.LateCopy && len(v.Copies) > 0 && v.Expires != placement.Never {
		v.Expires = max(v.Expires, t.now.Add(t.config.DeleteGrace))
	}
}

// belongsToVersion reports whether a reported copy with a kept version's hash belongs to that version, and not to
// the chain's current content, which may have the same hash. c may be nil.
func (t *tx) belongsToVersion(v *Version, c *placement.Chain, item *placement.ReportItem) bool {
	replaced := t.level >= feature.Steady && (c == nil || c.SHA256() != item.SHA256)
	return replaced || placement.Revision(item.Epoch) <= v.Kept
}

// rankCopy returns a reported copy with its [Order] among the chain's versions. c may be nil.
//
// A chain's first upload replaces no version, and so would rank as the oldest. But it may be the newest, if
// lost log entries deleted the chain and created it again. Where that is possible, the upload is ranked by
// its epoch instead.
func (t *tx) rankCopy(
	p *versionHistory, c *placement.Chain, n *placement.Node, item *placement.ReportItem,
) VersionCopy {
	at := VersionCopy{n.ID, item.Epoch, orderOf(item)}
	if t.level < feature.KeptData || c == nil || !item.Staged || item.Version != 0 {
		return at
	}
	g, open := t.rollForwardRange(p, c)
	assigned := placement.Revision(item.Epoch)
	lost := t.level >= feature.Unheard && p.searchSince == 0 && max(assigned, n.Surveyed) < t.versions.Lost
	if known := g.Order.version(); lost || (open && known != 0 && known < assigned && assigned < g.Before) {
		at.Order = firstUploadOrder(item.Epoch)
	}
	return at
}

// hasVerdict reports whether the state has that verdict on a reported copy.
func (t *tx) hasVerdict(node placement.NodeID, item *placement.ReportItem, verdict CopyVerdict) bool {
	s, ok := t.unlisted.get(UnlistedCopy{Node: node, Chain: item.Chain, Epoch: item.Epoch, SHA256: item.SHA256})
	return ok && s.Verdict == verdict
}

// isRecoveryCandidate reports whether a reported copy is a version that the chain may need for a recovery. During a
// search, any version is. Otherwise the version must be in a range that the state has lost track of.
func (t *tx) isRecoveryCandidate(
	p *versionHistory, c *placement.Chain, n *placement.Node, item *placement.ReportItem,
) bool {
	if (UnlistedCopy{Chain: c.ID, Epoch: item.Epoch}).isOfDeletedChain(t.tombstones) {
		return false
	}
	if p.searchSince != 0 {
		return true
	}
	at := t.rankCopy(p, c, n, item)
	g, open := t.rollForwardRange(p, c)
	isAhead := open && g.contains(n, at)
	if t.level >= feature.Discarded && isAhead && t.hasVerdict(n.ID, item, CopyDiscard) {
		return false // the chain must not go forward to a copy that the node may delete at any time
	}
	return item.SHA256 != c.SHA256() && (isAhead || p.inLostRange(n, at))
}

// keepFoundCopy keeps a copy that a recovery has found. The argument all lists the chain's copies on the same
// node.
func (t *tx) keepFoundCopy(
	p *versionHistory, c *placement.Chain, item *placement.ReportItem, at VersionCopy, all []placement.ReportItem,
) {
	uncommitted := t.isUncommitted(p, c, item, at, all)
	i := p.indexOfHash(item.SHA256)
	if i < 0 {
		i = len(p.versions)
		p.versions = append(p.versions, Version{State: VersionUncommitted, SHA256: item.SHA256, SizeBytes: item.SizeBytes, Wall: t.batch.Wall})
	}
	v := &p.versions[i]
	sameUpload := slices.ContainsFunc(v.Copies, func(x VersionCopy) bool { return x.Order == at.Order })
	switch {
	case v.State == VersionDeleted && p.searchSince == 0:
	case uncommitted && sameUpload, v.State == VersionUncommitted && (uncommitted || sameUpload):
		if v.State, v.Expires = VersionUncommitted, placement.Never; p.searchSince == 0 {
			t.startExpiry(v)
		}
	case !uncommitted:
		v.State, v.Spec, v.Expires = VersionFound, nil, placement.Never
	}
	v.Copies, v.Kept = append(v.Copies, at), t.rev
}

// isUncommitted reports whether the log shows that a copy is an upload that never became the content
// of c: its commit was refused, or the log is complete and has none.
func (t *tx) isUncommitted(
	p *versionHistory, c *placement.Chain, item *placement.ReportItem, at VersionCopy, all []placement.ReportItem,
) bool {
	h := c.Holder(at.Node)
	_, lost := t.lostRangeAfter(c)
	switch {
	case !item.Staged || item.SHA256 == c.SHA256() || slices.ContainsFunc(c.Holders, func(x placement.Holder) bool { return x.SHA256 == item.SHA256 }):
		return false
	case slices.Contains(p.refusedUploads, refusedUpload{item.Version, item.SHA256}):
		return true
	case p.searchSince == 0 || lost:
		return false
	case item.Version >= c.Content.Version:
		return true
	}
	// A commit would have updated the holder's hash. So an upload that is newer than the holder's recorded
	// content was never committed.
	return h != nil && slices.ContainsFunc(all, func(x placement.ReportItem) bool {
		return x.SHA256 == h.SHA256 && at.newerThan(VersionCopy{at.Node, x.Epoch, orderOf(&x)})
	})
}

// rollForward makes the newest found version the chain's content, if no client has written the chain since
// the state lost track of it. It reports whether it did. foreign lists the node's copies that another
// cluster made; they are candidates while such a cluster's snapshot is being restored.
func (t *tx) rollForward(p *versionHistory, old *placement.Chain, n *placement.Node, foreign []Version) bool {
	g, open := t.rollForwardRange(p, old)
	if !open || t.needsOperator(old) {
		return false
	}
	intact := slices.ContainsFunc(old.Holders, func(h placement.Holder) bool { return h.Phase == placement.Ready && h.SHA256 == old.SHA256() })
	if t.versions.Imported != t.versions.Lost || t.restoreGuard == nil && intact {
		foreign = nil
	}
	found := slices.DeleteFunc(slices.Concat(p.versions, foreign), func(v Version) bool {
		return v.State != VersionFound && v.State != VersionForeign || v.SHA256 == old.SHA256() ||
			slices.ContainsFunc(v.Copies, func(c VersionCopy) bool {
				return c.Order.isUpload() && slices.Contains(p.refusedUploads, refusedUpload{c.Order.version(), v.SHA256})
			}) ||
			!slices.ContainsFunc(v.Copies, func(c VersionCopy) bool { return g.contains(n, c) })
	})
	i := newestVersion(found)
	if i < 0 {
		return false
	}
	for k, v := range p.versions {
		if (v.State == VersionFound || v.State == VersionReplaced) && found[i].newerThan(&v) {
			t.startExpiry(&p.versions[k])
		}
	}
	from := found[i].newestCopy()
	p.addLostRange(rangeAfterCopy(from, g.Before))
	// Any true successor of an upload is also newer than the upload's epoch. A version between the upload's
	// base version and its epoch comes from a diverged history, so only an operator may choose it.
	if t.level >= feature.Steady && from.Order.isUpload() && from.Order < firstUploadOrder(from.Epoch) {
		from.Order = firstUploadOrder(from.Epoch)
		p.addLostRange(rangeAfterCopy(from, g.Before))
	}
	t.recoverToVersion(p, old, found[i], "go-forward",
		"node "+string(n.ID)+" has a newer version than the recovered state knew")
	return true
}

// needsOperator reports whether only an operator may replace the chain's content. That is the case if a
// runner has a copy, because runners do not keep replaced content.
func (t *tx) needsOperator(c *placement.Chain) bool {
	held := func(h placement.Holder) bool { return t.node(h.Node).HasRunner() }
	unlisted := func(s UnlistedCopy) bool { return !s.isForeignOrDoubted() && t.node(s.Node).HasRunner() }
	return t.level >= feature.Steady &&
		(slices.ContainsFunc(c.Holders, held) || slices.ContainsFunc(t.unlisted.ofChain(c.ID), unlisted))
}

// newestCopy returns the newest copy of v.
func (v *Version) newestCopy() VersionCopy {
	last := v.Copies[0]
	for _, c := range v.Copies {
		if c.newerThan(last) {
			last = c
		}
	}
	return last
}

// noteInventoryRevision records that a node has listed all copies that it had at a revision.
func (t *tx) noteInventoryRevision(b *placement.Report) {
	old := t.node(b.Node)
	runner := t.level >= placement.KeptDataLevel && old.HasRunner() && old.Surveyed < t.minInventoryRev()
	at := b.Revision
	if t.level >= feature.Steady {
		at = max(at, 1) // a report need not name a revision
	}
	if (!t.keepsVersions(b.Node) && !runner) || at <= old.Surveyed {
		return
	}
	n := *old
	n.Surveyed = min(at, t.rev)
	if old.Surveyed < max(t.versions.Survey, t.versions.Restored) {
		t.putNode(&n) // wake the node, because its tasks change
	} else {
		t.nodes.Set(n.ID, &n)
	}
}

// Imported returns the first revision after the last restore of another cluster's snapshot, or 0. Older
// decisions and audit records exist only in the state, not in the history on disk.
func (v *View) Imported() placement.Revision { return v.versions.Imported }

// Surveyed reports whether the node has sent an inventory since log entries were last lost. Until then the
// node must store no upload, because a new upload could be mistaken for one whose commit was lost.
func (v *View) Surveyed(node placement.NodeID) bool {
	n := v.Node(node)
	return n != nil && n.Surveyed >= v.versions.Lost
}

// Awaited reports whether the node still owes an inventory after a restore or recovery. Until the inventory
// arrives, the node's tasks delete nothing. Afterwards, any of its tasks may change.
func (v *View) Awaited(node placement.NodeID) bool {
	if v.versions.Restored == 0 {
		return false
	}
	n := v.Node(node)
	return n != nil && v.versions.awaitsInventory(n)
}
