package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// After a recovery, disks may have versions that the state has never heard of, or has forgotten.
// This file finds them in inventories, before any verdict can discard them (docs/internals/rules.md#s30).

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

// awaits reports whether n may have files that the state does not know, because it has not listed its copies
// since the last restore or recovery.
func (r recoveries) awaits(n *placement.Node) bool { return n.Surveyed < r.Restored && !n.HasAdapter() }

// versionGap is a range of a chain's versions that the state has lost track of: those newer than Order and
// Epoch, and made before the revision Before. A node that has sent no inventory since then may have such a
// version.
type versionGap struct {
	Order  Order              `cbor:"1,keyasint,omitempty"`
	Epoch  placement.Epoch    `cbor:"2,keyasint,omitempty"`
	Before placement.Revision `cbor:"3,keyasint"`
}

// gapsMax is how many gaps a chain remembers.
const gapsMax = 8

func gapAfter(c VersionCopy, before placement.Revision) versionGap {
	return versionGap{c.Order, c.Epoch, before}
}

// contains reports whether a copy that n lists belongs to the gap.
func (g versionGap) contains(n *placement.Node, c VersionCopy) bool {
	return n.Surveyed < g.Before && placement.Revision(c.Epoch) < g.Before && c.Order.version() < g.Before &&
		c.newerThan(VersionCopy{Order: g.Order, Epoch: g.Epoch})
}

func (p *chainPast) inGap(n *placement.Node, c VersionCopy) bool {
	return slices.ContainsFunc(p.gaps, func(g versionGap) bool { return g.contains(n, c) })
}

func (p *chainPast) addGap(g versionGap) {
	p.gaps = append(p.gaps[max(0, len(p.gaps)+1-gapsMax):], g)
}

// lostAfter returns the range of versions that lost log entries may have added after the chain's current
// content. It returns false if the content, or the spec of an empty chain, is newer than the last such
// loss.
func (s *state) lostAfter(c *placement.Chain) (versionGap, bool) {
	if c.Content == nil {
		return versionGap{Before: s.past.Lost}, placement.Revision(c.Generation) < s.past.Lost
	}
	v := c.Content.Version
	return versionGap{orderOfVersion(v), placement.Epoch(v), s.past.Lost}, v < s.past.Lost
}

// openGap returns the range of unknown versions after the chain's current content. It returns true if no
// client has written since they were lost, so that a version from this range should become current.
func (s *state) openGap(p *chainPast, c *placement.Chain) (versionGap, bool) {
	g, lost := s.lostAfter(c)
	if n := len(p.gaps); n > 0 && p.autoChosen != 0 && (c.Content == nil || c.Content.Version == p.autoChosen) {
		return versionGap{p.gaps[n-1].Order, p.gaps[n-1].Epoch, max(p.gaps[n-1].Before, s.past.Lost)}, true
	}
	return g, lost
}

// refusedUpload is an upload whose commit was refused after disks had stored it. They are told to
// delete it, but may miss that.
type refusedUpload struct {
	Base   placement.Revision `cbor:"1,keyasint,omitempty"`
	SHA256 string             `cbor:"2,keyasint"`
}

// refusedMax is how many refused uploads a chain remembers.
const refusedMax = 16

// noteRefused remembers a refused upload, so that no recovery makes it the current content. It adds no
// revision, because no reader waits for this change.
func (t *tx) noteRefused(b *CommitContent) {
	c, x := t.chain(b.Chain), refusedUpload{b.Base, b.SHA256}
	stored := slices.ContainsFunc(b.Holders, func(h StoredCopy) bool { return t.keepsVersions(h.Node) })
	if !stored || c == nil || !isSHA256(b.SHA256) || b.SHA256 == c.SHA256() {
		return
	}
	if p := t.past.edit(b.Chain); !slices.Contains(p.refused, x) {
		p.refused = append(p.refused[max(0, len(p.refused)+1-refusedMax):], x)
		t.past.set(p)
	}
}

// noteCommit updates the chainPast of a chain whose content a client replaces.
func (t *tx) noteCommit(old *placement.Chain, b *CommitContent, keep bool) {
	_, known := t.past.byChain.Get(old.ID)
	if _, lost := t.lostAfter(old); t.level < VersionsLevel || !known && !lost && !keep {
		return
	}
	p, live := t.past.edit(old.ID), t.liveView()
	settled := old.Content != nil && live.LiveCount(old) >= old.Spec.Desired // so the holders have deleted what is superseded
	p.refused = slices.DeleteFunc(p.refused, func(x refusedUpload) bool {
		return x == refusedUpload{b.Base, b.SHA256} || settled && x.Base < old.Content.Version
	})
	if t.level >= feature.Steady && old.Content != nil {
		keep = keep || p.autoChosen == old.Content.Version // the client may not know that its chain has taken old data
	}
	visible := p.searchSince != 0 || keep
	t.noteReplaced(p, old)
	if _, lost := t.lostAfter(old); lost && t.level >= feature.Steady && old.Content != nil && live.LiveCount(old) == 0 {
		p.addGap(versionGap{Before: t.past.Lost}) // the client could not read what it replaces, so an operator must decide
	}
	if p.fencedToken = 0; keep {
		t.keepContent(p, old, VersionReplaced)
	}
	if visible {
		t.putPast(p)
	} else {
		t.past.set(p)
	}
}

// noteReplaced records that a chain's content is replaced on purpose. Versions that are found later are
// shown to the operator, but no longer become current by themselves.
func (t *tx) noteReplaced(p *chainPast, old *placement.Chain) {
	if g, lost := t.lostAfter(old); lost {
		p.addGap(g)
	}
	if p.searchSince != 0 {
		t.endSearch(p, VersionCopy{})
	}
	p.autoChosen = 0
}

// noteAdopted records which content a chain has adopted, and keeps the other contents with its id as
// versions. Unless an operator made the choice, a returning node with a newer version may still replace the
// content.
func (t *tx) noteAdopted(c *placement.Chain, adopted UnlistedCopy, byOperator bool) {
	p := t.past.edit(c.ID)
	if adopted.Order == 0 || adopted.Foreign || c.Content == nil {
		t.keepOrphans(p, adopted.SHA256)
		if t.level >= feature.Steady && c.Content != nil && !byOperator {
			p.autoChosen = c.Content.Version
		}
		t.past.set(p)
		return
	}
	for _, s := range t.unlisted.usable(c.ID, t.tombstones) {
		if s.SHA256 != "" && s.SHA256 != adopted.SHA256 && !s.Foreign && t.keepsVersions(s.Node) {
			v := Version{
				State: VersionReplaced, SHA256: s.SHA256, SizeBytes: s.SizeBytes, Copies: []VersionCopy{s.versionCopy()},
				Kept: t.rev, Expires: t.now.Add(t.config.DeleteGrace), Wall: t.batch.Wall,
			}
			if t.level >= feature.Unproven && !byOperator && t.nodeAlsoHas(adopted, s.SHA256) {
				v.State = VersionFound
				v.Expires = placement.Never
			}
			t.keepVersion(p, v)
		}
	}
	if !byOperator {
		p.addGap(gapAfter(adopted.versionCopy(), c.Content.Version))
		p.autoChosen = c.Content.Version
	}
	t.past.set(p) // no notification: the chain's own change wakes the nodes
}

// nodeAlsoHas reports whether the node of an adopted copy also has another content of the chain. A node deletes the old
// content when it learns that an upload is committed. If it has both, the upload may have failed, and the other
// content may be the last one that a client was promised.
func (t *tx) nodeAlsoHas(adopted UnlistedCopy, sha string) bool {
	return slices.ContainsFunc(t.unlisted.on(adopted.Node, adopted.Chain), func(s UnlistedCopy) bool {
		return s.SHA256 == sha && s.Epoch == adopted.Epoch
	})
}

// survey looks in a node's inventory for copies that belong to kept versions, or must become kept versions,
// and records them. It returns the other copies.
func (t *tx) survey(b *placement.Report, held []placement.ReportItem) []placement.ReportItem {
	n := t.node(b.Node)
	if t.level >= placement.KeptDataLevel && n.HasAdapter() {
		return t.surveyData(b, held)
	}
	known := n.Surveyed >= max(t.past.Lost, t.minInventoryRev())
	if !t.keepsVersions(b.Node) || (t.past.byChain.Len() == 0 && known) {
		return held
	}
	var chains []placement.ChainID
	byChain := map[placement.ChainID][]placement.ReportItem{}
	for _, item := range held {
		chains = append(chains, item.Chain)
		byChain[item.Chain] = append(byChain[item.Chain], item)
	}
	chains = append(chains, slices.DeleteFunc(t.past.chainsOn(b.Node), func(id placement.ChainID) bool { return !b.Covers(id) })...)
	slices.Sort(chains)
	var rest []placement.ReportItem
	for _, id := range slices.Compact(chains) {
		rest = append(rest, t.surveyChain(b, n, id, byChain[id])...)
	}
	return rest
}

// surveyChain does the work of survey for the copies of one chain.
func (t *tx) surveyChain(b *placement.Report, n *placement.Node, id placement.ChainID, items []placement.ReportItem) []placement.ReportItem {
	p, c := t.past.edit(id), t.nonPoolChain(id)
	if c != nil && c.Spec.Acks != nil && t.level >= placement.KeptDataLevel {
		c = nil // the copies are those of another chain with the same id
	}
	missing := func(v *Version, at VersionCopy) bool {
		return at.Node == n.ID && !slices.ContainsFunc(items, func(x placement.ReportItem) bool { return !x.Foreign && x.Epoch == at.Epoch && x.SHA256 == v.SHA256 })
	}
	changed := t.level >= feature.Steady && p.updateEpochs(n.ID, b.Revision, items)
	gone := func(v *Version, at VersionCopy) bool { return v.Kept <= b.Revision && missing(v, at) }
	changed = t.forgetCopies(p, gone) || changed
	changed = t.searchAgain(p, n.ID) || changed
	var foreign []Version
	for i := range items {
		item := &items[i]
		at := t.rankCopy(p, c, n, item)
		switch k := p.index(item.SHA256); {
		case item.SHA256 == "" || item.Epoch == 0:
		case item.Foreign && t.level >= feature.Steady: // its epoch and version are another cluster's
		case item.Foreign:
			foreign = append(foreign, Version{State: VersionForeign, SHA256: item.SHA256, SizeBytes: item.SizeBytes, Copies: []VersionCopy{at}})
		case k >= 0 && p.versions[k].indexOn(n.ID) >= 0:
			if known := &p.versions[k].Copies[p.versions[k].indexOn(n.ID)]; p.searchSince != 0 && at.newerThan(*known) {
				*known, changed = at, true // the same bytes were stored again
			}
		case c != nil && t.isCandidate(p, c, n, item):
			t.keepFound(p, c, item, at, items)
			changed = true
		case c == nil && p.lastDeleted() >= 0 && k < 0 && p.inGap(n, at): // keep it with the deleted chain
			expires := p.versions[p.lastDeleted()].Expires
			if t.level >= placement.KeptDataLevel {
				expires = max(expires, t.now.Add(t.config.DeleteGrace))
			}
			p.versions = append(p.versions, Version{
				State: VersionFound, SHA256: item.SHA256, SizeBytes: item.SizeBytes, Copies: []VersionCopy{at},
				Kept: t.rev, Expires: expires, Wall: t.batch.Wall,
			})
			changed = true
		case k >= 0 && t.belongsTo(&p.versions[k], c, item) && !t.hasVerdict(n.ID, item, CopyDiscard):
			p.versions[k].Copies, changed = append(p.versions[k].Copies, at), true
		case t.mustKeepAsVersion(p, c, n, item, items):
			t.keepUnknown(p, item.SHA256, item.SizeBytes, at)
			if k < 0 && t.mustNotExpire(p, c, n, at) {
				found := &p.versions[p.index(item.SHA256)]
				found.State = VersionFound
				found.Expires = placement.Never
			}
			changed = true
		}
	}
	if c != nil && p.searchSince == 0 && t.rollForward(p, c, n, foreign) {
		// The node may have deleted what is replaced.
		t.forgetCopies(p, func(v *Version, at VersionCopy) bool { return v.SHA256 == c.SHA256() && missing(v, at) })
		t.keepReported(p, c, n.ID, items)
		changed = true
	}
	if changed {
		t.putPast(p)
	}
	kept, current := t.past.appendKept(nil, n.ID, id), t.nonPoolChain(id)
	return slices.DeleteFunc(items, func(x placement.ReportItem) bool {
		return !x.Foreign && slices.Contains(kept, placement.Kept{Chain: id, Epoch: x.Epoch, SHA256: x.SHA256}) &&
			(current == nil || x.SHA256 != current.SHA256())
	})
}

// belongsTo reports whether a reported copy with a kept version's hash belongs to that version, and not to
// the chain's current content, which may have the same hash. c may be nil.
func (t *tx) belongsTo(v *Version, c *placement.Chain, item *placement.ReportItem) bool {
	replaced := t.level >= feature.Steady && (c == nil || c.SHA256() != item.SHA256)
	return replaced || placement.Revision(item.Epoch) <= v.Kept
}

// rankCopy returns a reported copy with its [Order] among the chain's versions. c may be nil.
//
// A chain's first upload replaces no version, and so would rank as the oldest. But lost log entries may
// have deleted the chain and created it again, so such an upload is ranked by its epoch. During a search,
// and below feature level 14, this happens only if the epoch is later than a known content that no client
// has replaced since.
func (t *tx) rankCopy(p *chainPast, c *placement.Chain, n *placement.Node, item *placement.ReportItem) VersionCopy {
	at := VersionCopy{n.ID, item.Epoch, orderOf(item)}
	if t.level < feature.KeptData || c == nil || !item.Staged || item.Version != 0 {
		return at
	}
	g, open := t.openGap(p, c)
	assigned := placement.Revision(item.Epoch)
	lost := t.level >= feature.Unheard && p.searchSince == 0 && max(assigned, n.Surveyed) < t.past.Lost
	if known := g.Order.version(); lost || (open && known != 0 && known < assigned && assigned < g.Before) {
		at.Order = firstUpload(item.Epoch)
	}
	return at
}

// hasVerdict reports whether the state has that verdict on a reported copy.
func (t *tx) hasVerdict(node placement.NodeID, item *placement.ReportItem, verdict CopyVerdict) bool {
	s, ok := t.unlisted.get(UnlistedCopy{Node: node, Chain: item.Chain, Epoch: item.Epoch, SHA256: item.SHA256})
	return ok && s.Verdict == verdict
}

// isCandidate reports whether a reported copy is a version that the chain may need for a recovery. During a
// search, any version is. Otherwise the version must be in a range that the state has lost track of.
func (t *tx) isCandidate(p *chainPast, c *placement.Chain, n *placement.Node, item *placement.ReportItem) bool {
	if (UnlistedCopy{Chain: c.ID, Epoch: item.Epoch}).isDeleted(t.tombstones) {
		return false
	}
	if p.searchSince != 0 {
		return true
	}
	at := t.rankCopy(p, c, n, item)
	g, open := t.openGap(p, c)
	return item.SHA256 != c.SHA256() && (open && g.contains(n, at) || p.inGap(n, at))
}

// keepFound keeps a copy that a recovery has found. The argument all lists the chain's copies on the same
// node.
func (t *tx) keepFound(
	p *chainPast, c *placement.Chain, item *placement.ReportItem, at VersionCopy, all []placement.ReportItem,
) {
	uncommitted := t.isUncommitted(p, c, item, at, all)
	i := p.index(item.SHA256)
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
	p *chainPast, c *placement.Chain, item *placement.ReportItem, at VersionCopy, all []placement.ReportItem,
) bool {
	h := c.Holder(at.Node)
	_, lost := t.lostAfter(c)
	switch {
	case !item.Staged || item.SHA256 == c.SHA256() || slices.ContainsFunc(c.Holders, func(x placement.Holder) bool { return x.SHA256 == item.SHA256 }):
		return false
	case slices.Contains(p.refused, refusedUpload{item.Version, item.SHA256}):
		return true
	case p.searchSince == 0 || lost:
		return false
	case item.Version >= c.Content.Version:
		return true
	}
	// A commit confirms the copy on each disk that has stored it.
	return h != nil && slices.ContainsFunc(all, func(x placement.ReportItem) bool {
		return x.SHA256 == h.SHA256 && at.newerThan(VersionCopy{at.Node, x.Epoch, orderOf(&x)})
	})
}

// rollForward makes the newest found version the chain's content, if no client has written the chain since
// the state lost track of it. It reports whether it did. foreign lists the node's copies that another
// cluster made; they are candidates while such a cluster's snapshot is being restored.
func (t *tx) rollForward(p *chainPast, old *placement.Chain, n *placement.Node, foreign []Version) bool {
	g, open := t.openGap(p, old)
	if !open || t.needsOperator(old) {
		return false
	}
	intact := slices.ContainsFunc(old.Holders, func(h placement.Holder) bool { return h.Phase == placement.Ready && h.SHA256 == old.SHA256() })
	if t.past.Imported != t.past.Lost || t.guard == nil && intact {
		foreign = nil
	}
	found := slices.DeleteFunc(slices.Concat(p.versions, foreign), func(v Version) bool {
		return v.State != VersionFound && v.State != VersionForeign || v.SHA256 == old.SHA256() ||
			slices.ContainsFunc(v.Copies, func(c VersionCopy) bool {
				return c.Order.isUpload() && slices.Contains(p.refused, refusedUpload{c.Order.version(), v.SHA256})
			}) ||
			!slices.ContainsFunc(v.Copies, func(c VersionCopy) bool { return g.contains(n, c) })
	})
	i := newestVersion(found)
	if i < 0 {
		return false
	}
	for k, v := range p.versions {
		if v.State == VersionFound && found[i].newerThan(&v) {
			t.startExpiry(&p.versions[k])
		}
	}
	from := found[i].latest()
	p.addGap(gapAfter(from, g.Before))
	// Any true successor of an upload is also newer than the upload's epoch. A version between the upload's
	// base version and its epoch comes from a diverged history, so only an operator may choose it.
	if t.level >= feature.Steady && from.Order.isUpload() && from.Order < firstUpload(from.Epoch) {
		from.Order = firstUpload(from.Epoch)
		p.addGap(gapAfter(from, g.Before))
	}
	t.recoverTo(p, old, found[i], "go-forward", "node "+string(n.ID)+" has a newer version than the recovered state knew")
	return true
}

// needsOperator reports whether only an operator may replace the chain's content. That is the case if a
// runner has a copy, because runners do not keep replaced content.
func (t *tx) needsOperator(c *placement.Chain) bool {
	held := func(h placement.Holder) bool { return t.node(h.Node).HasRunner() }
	unlisted := func(s UnlistedCopy) bool { return !s.isUnproven() && t.node(s.Node).HasRunner() }
	return t.level >= feature.Steady &&
		(slices.ContainsFunc(c.Holders, held) || slices.ContainsFunc(t.unlisted.of(c.ID), unlisted))
}

// latest returns the newest copy of v.
func (v *Version) latest() VersionCopy {
	last := v.Copies[0]
	for _, c := range v.Copies {
		if c.newerThan(last) {
			last = c
		}
	}
	return last
}

// markSurveyed records that a node has listed all copies that it had at a revision.
func (t *tx) markSurveyed(b *placement.Report) {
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
	if old.Surveyed < max(t.past.Survey, t.past.Restored) {
		t.putNode(&n) // its tasks change
	} else {
		t.nodes.Set(n.ID, &n)
	}
}

// Imported returns the first revision after the last restore of another cluster's snapshot, or 0.
// Older decisions and acts exist only in the state.
func (v *View) Imported() placement.Revision { return v.past.Imported }

// Surveyed reports whether the node has sent an inventory since log entries were last lost. Until then the
// node must store no upload, because a new upload could be mistaken for one whose commit was lost.
func (v *View) Surveyed(node placement.NodeID) bool {
	n := v.Node(node)
	return n != nil && n.Surveyed >= v.past.Lost
}

// Awaited reports whether the node still owes an inventory after a restore or recovery. Until the inventory
// arrives, the node's tasks delete nothing. Afterwards, any of its tasks may change.
func (v *View) Awaited(node placement.NodeID) bool {
	if v.past.Restored == 0 {
		return false
	}
	n := v.Node(node)
	return n != nil && v.past.awaits(n)
}
