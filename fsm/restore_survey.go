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
	// Survey is the revision from which on each built-in store must have listed its copies once.
	Survey placement.Revision `cbor:"3,keyasint,omitempty"`
	// Restored is the first revision after the last restore or recovery of any kind. Level 12.
	Restored placement.Revision `cbor:"4,keyasint,omitempty"`
	// Origin is the id of the cluster whose counter this state continues. "" = its own. Level 13.
	Origin string `cbor:"5,keyasint,omitempty"`
	// Lineage is that of the state whose later log entries were last lost. Level 13.
	Lineage string `cbor:"6,keyasint,omitempty"`
	// Earlier is like Restored, for the last but one restore or recovery. Level 14.
	Earlier placement.Revision `cbor:"7,keyasint,omitempty"`
}

// awaits reports whether n may have files that the state does not know, because it has not listed its copies
// since the last restore or recovery.
func (r recoveries) awaits(n *placement.Node) bool { return n.Surveyed < r.Restored && !n.HasAdapter() }

// gap is a part of a chain's history that the state has lost: the versions after one, that were
// made before a revision. A node that has not listed its copies since may have one of them.
type gap struct {
	Order  Order              `cbor:"1,keyasint,omitempty"`
	Epoch  placement.Epoch    `cbor:"2,keyasint,omitempty"`
	Before placement.Revision `cbor:"3,keyasint"`
}

// gapsMax is how many gaps a chain remembers.
const gapsMax = 8

func gapAfter(c VersionCopy, before placement.Revision) gap { return gap{c.Order, c.Epoch, before} }

// has reports whether a copy that n lists belongs to the gap.
func (g gap) has(n *placement.Node, c VersionCopy) bool {
	return n.Surveyed < g.Before && placement.Revision(c.Epoch) < g.Before && c.Order.version() < g.Before &&
		c.newerThan(VersionCopy{Order: g.Order, Epoch: g.Epoch})
}

func (p *past) inGap(n *placement.Node, c VersionCopy) bool {
	return slices.ContainsFunc(p.gaps, func(g gap) bool { return g.has(n, c) })
}

func (p *past) addGap(g gap) {
	p.gaps = append(p.gaps[max(0, len(p.gaps)+1-gapsMax):], g)
}

// lostAfter returns the gap behind the current content of c if that is from before the last loss
// of log entries.
func (s *state) lostAfter(c *placement.Chain) (gap, bool) {
	if c.Content == nil {
		return gap{Before: s.past.Lost}, placement.Revision(c.Generation) < s.past.Lost
	}
	v := c.Content.Version
	return gap{committed(v), placement.Epoch(v), s.past.Lost}, v < s.past.Lost
}

// openGap returns the gap behind the current content of c, if nobody has written since: a version
// from that gap should then be the current one.
func (s *state) openGap(p *past, c *placement.Chain) (gap, bool) {
	g, lost := s.lostAfter(c)
	if n := len(p.gaps); n > 0 && p.chosen != 0 && (c.Content == nil || c.Content.Version == p.chosen) {
		return gap{p.gaps[n-1].Order, p.gaps[n-1].Epoch, max(p.gaps[n-1].Before, s.past.Lost)}, true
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

// noteRefused remembers an upload that no recovery may make current. No reader waits for that.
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

// noteCommit updates the past of a chain whose content a client replaces.
func (t *tx) noteCommit(old *placement.Chain, b *CommitContent, keep bool) {
	_, known := t.past.byChain.Get(old.ID)
	if _, lost := t.lostAfter(old); t.level < VersionsLevel || !known && !lost && !keep {
		return
	}
	p, live := t.past.edit(old.ID), t.live()
	settled := old.Content != nil && live.LiveCount(old) >= old.Spec.Desired // so the holders have deleted what is superseded
	p.refused = slices.DeleteFunc(p.refused, func(x refusedUpload) bool {
		return x == refusedUpload{b.Base, b.SHA256} || settled && x.Base < old.Content.Version
	})
	if t.level >= feature.Steady && old.Content != nil {
		keep = keep || p.chosen == old.Content.Version // the client may not know that its chain has taken old data
	}
	visible := p.search != 0 || keep
	t.contentReplaced(p, old)
	if _, lost := t.lostAfter(old); lost && t.level >= feature.Steady && old.Content != nil && live.LiveCount(old) == 0 {
		p.addGap(gap{Before: t.past.Lost}) // the client could not read what it replaces, so an operator must decide
	}
	if p.fenced = 0; keep {
		t.keepContent(p, old, VersionReplaced)
	}
	if visible {
		t.putPast(p)
	} else {
		t.past.set(p)
	}
}

// contentReplaced records that the content of old is replaced on purpose. Versions that are found
// later are listed, but no longer take its place.
func (t *tx) contentReplaced(p *past, old *placement.Chain) {
	if g, lost := t.lostAfter(old); lost {
		p.addGap(g)
	}
	if p.search != 0 {
		t.endSearch(p, VersionCopy{})
	}
	p.chosen = 0
}

// noteAdopted records that a chain which a restore had forgotten goes on with one of its versions, and
// keeps the others for a while. Unless an operator has chosen, a node that is away may have a newer one.
func (t *tx) noteAdopted(c *placement.Chain, adopted UnlistedCopy, byOperator bool) {
	p := t.past.edit(c.ID)
	if adopted.Order == 0 || adopted.Foreign || c.Content == nil {
		t.keepOrphans(p, adopted.SHA256)
		if t.level >= feature.Steady && c.Content != nil && !byOperator {
			p.chosen = c.Content.Version
		}
		t.past.set(p)
		return
	}
	for _, s := range t.unlisted.ofUse(c.ID, t.tombstones) {
		if s.SHA256 != "" && s.SHA256 != adopted.SHA256 && !s.Foreign && t.keepsVersions(s.Node) {
			v := Version{
				State: VersionReplaced, SHA256: s.SHA256, SizeBytes: s.SizeBytes, Copies: []VersionCopy{s.at()},
				Kept: t.rev, Expires: t.now.Add(t.config.DeleteGrace), Wall: t.batch.Wall,
			}
			if t.level >= feature.Unproven && !byOperator && t.liesBeside(adopted, s.SHA256) {
				v.State = VersionFound
				v.Expires = placement.Never
			}
			t.keep(p, v)
		}
	}
	if !byOperator {
		p.addGap(gapAfter(adopted.at(), c.Content.Version))
		p.chosen = c.Content.Version
	}
	t.past.set(p) // nodes learn of it with the change of the chain
}

// liesBeside reports whether the node of an adopted copy also has another content of the chain. A node deletes the old
// content when it learns that an upload is committed. If it has both, the upload may have failed, and the other
// content may be the last one that a client was promised.
func (t *tx) liesBeside(adopted UnlistedCopy, sha string) bool {
	return slices.ContainsFunc(t.unlisted.on(adopted.Node, adopted.Chain), func(s UnlistedCopy) bool {
		return s.SHA256 == sha && s.Epoch == adopted.Epoch
	})
}

// survey processes the copies in an inventory that are kept versions, or must become ones. It
// returns the others.
func (t *tx) survey(b *placement.Report, held []placement.ReportItem) []placement.ReportItem {
	n := t.node(b.Node)
	if t.level >= placement.KeptDataLevel && n.HasAdapter() {
		return t.surveyData(b, held)
	}
	known := n.Surveyed >= max(t.past.Lost, t.listedFrom())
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

// surveyChain is survey for the copies of one chain.
func (t *tx) surveyChain(b *placement.Report, n *placement.Node, id placement.ChainID, items []placement.ReportItem) []placement.ReportItem {
	p, c := t.past.edit(id), t.withCopies(id)
	if c != nil && c.Spec.Acks != nil && t.level >= placement.KeptDataLevel {
		c = nil // the copies are those of another chain with the same id
	}
	missing := func(v *Version, at VersionCopy) bool {
		return at.Node == n.ID && !slices.ContainsFunc(items, func(x placement.ReportItem) bool { return !x.Foreign && x.Epoch == at.Epoch && x.SHA256 == v.SHA256 })
	}
	changed := t.level >= feature.Steady && p.follow(n.ID, b.Revision, items)
	gone := func(v *Version, at VersionCopy) bool { return v.Kept <= b.Revision && missing(v, at) }
	changed = t.forget(p, gone) || changed
	changed = t.searchAgain(p, n.ID) || changed
	var foreign []Version
	for i := range items {
		item := &items[i]
		at := t.copyAt(p, c, n, item)
		switch k := p.index(item.SHA256); {
		case item.SHA256 == "" || item.Epoch == 0:
		case item.Foreign && t.level >= feature.Steady: // its numbers are those of another cluster
		case item.Foreign:
			foreign = append(foreign, Version{State: VersionForeign, SHA256: item.SHA256, SizeBytes: item.SizeBytes, Copies: []VersionCopy{at}})
		case k >= 0 && p.versions[k].on(n.ID) >= 0:
			if known := &p.versions[k].Copies[p.versions[k].on(n.ID)]; p.search != 0 && at.newerThan(*known) {
				*known, changed = at, true // the same bytes were stored again
			}
		case c != nil && t.isNews(p, c, n, item):
			t.keepFound(p, c, item, at, items)
			changed = true
		case c == nil && p.lastDeleted() >= 0 && k < 0 && p.inGap(n, at): // it goes with the deleted chain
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
		case t.isPassedOver(p, c, n, item, items):
			t.keepUnknown(p, item.SHA256, item.SizeBytes, at)
			if k < 0 && t.isUnheardOf(p, c, n, at) {
				found := &p.versions[p.index(item.SHA256)]
				found.State = VersionFound
				found.Expires = placement.Never
			}
			changed = true
		}
	}
	if c != nil && p.search == 0 && t.goForward(p, c, n, foreign) {
		// The node may have deleted what is replaced.
		t.forget(p, func(v *Version, at VersionCopy) bool { return v.SHA256 == c.SHA256() && missing(v, at) })
		t.keepReported(p, c, n.ID, items)
		changed = true
	}
	if changed {
		t.putPast(p)
	}
	kept, current := t.past.keptOn(nil, n.ID, id), t.withCopies(id)
	return slices.DeleteFunc(items, func(x placement.ReportItem) bool {
		return !x.Foreign && slices.Contains(kept, placement.Kept{Chain: id, Epoch: x.Epoch, SHA256: x.SHA256}) &&
			(current == nil || x.SHA256 != current.SHA256())
	})
}

// belongsTo reports whether a reported copy with the bytes of v is one of its copies, and not one of the
// current content of c, which may be nil.
func (t *tx) belongsTo(v *Version, c *placement.Chain, item *placement.ReportItem) bool {
	replaced := t.level >= feature.Steady && (c == nil || c.SHA256() != item.SHA256)
	return replaced || placement.Revision(item.Epoch) <= v.Kept
}

// copyAt returns the place of a reported copy among the versions of c, which may be nil. The first upload of a
// chain follows no version. Lost entries may have created the chain again, so the upload follows its epoch. In a
// search, and below level 14, it does so only if that is later than a known content which nobody has replaced since.
func (t *tx) copyAt(p *past, c *placement.Chain, n *placement.Node, item *placement.ReportItem) VersionCopy {
	at := VersionCopy{n.ID, item.Epoch, orderOf(item)}
	if t.level < feature.KeptData || c == nil || !item.Staged || item.Version != 0 {
		return at
	}
	g, open := t.openGap(p, c)
	assigned := placement.Revision(item.Epoch)
	lost := t.level >= feature.Unheard && p.search == 0 && max(assigned, n.Surveyed) < t.past.Lost
	if known := g.Order.version(); lost || (open && known != 0 && known < assigned && assigned < g.Before) {
		at.Order = firstUpload(item.Epoch)
	}
	return at
}

// hasVerdict reports whether the state has that verdict on a reported copy.
func (t *tx) hasVerdict(node placement.NodeID, item *placement.ReportItem, verdict CopyVerdict) bool {
	s, ok := t.unlisted.has(UnlistedCopy{Node: node, Chain: item.Chain, Epoch: item.Epoch, SHA256: item.SHA256})
	return ok && s.Verdict == verdict
}

// isNews reports whether a copy is a version that c may need: any during a search, otherwise one
// from a gap.
func (t *tx) isNews(p *past, c *placement.Chain, n *placement.Node, item *placement.ReportItem) bool {
	if (UnlistedCopy{Chain: c.ID, Epoch: item.Epoch}).deletedWith(t.tombstones) {
		return false
	}
	if p.search != 0 {
		return true
	}
	at := t.copyAt(p, c, n, item)
	g, open := t.openGap(p, c)
	return item.SHA256 != c.SHA256() && (open && g.has(n, at) || p.inGap(n, at))
}

// keepFound keeps a copy that a recovery has found. all are the copies of c on its node.
func (t *tx) keepFound(p *past, c *placement.Chain, item *placement.ReportItem, at VersionCopy, all []placement.ReportItem) {
	uncommitted := t.uncommitted(p, c, item, at, all)
	i := p.index(item.SHA256)
	if i < 0 {
		i = len(p.versions)
		p.versions = append(p.versions, Version{State: VersionUncommitted, SHA256: item.SHA256, SizeBytes: item.SizeBytes, Wall: t.batch.Wall})
	}
	v := &p.versions[i]
	sameUpload := slices.ContainsFunc(v.Copies, func(x VersionCopy) bool { return x.Order == at.Order })
	switch {
	case v.State == VersionDeleted && p.search == 0:
	case uncommitted && sameUpload, v.State == VersionUncommitted && (uncommitted || sameUpload):
		if v.State, v.Expires = VersionUncommitted, placement.Never; p.search == 0 {
			t.settle(v)
		}
	case !uncommitted:
		v.State, v.Spec, v.Expires = VersionFound, nil, placement.Never
	}
	v.Copies, v.Kept = append(v.Copies, at), t.rev
}

// uncommitted reports whether the log shows that a copy is an upload that never became the content
// of c: its commit was refused, or the log is complete and has none.
func (t *tx) uncommitted(p *past, c *placement.Chain, item *placement.ReportItem, at VersionCopy, all []placement.ReportItem) bool {
	h := c.Holder(at.Node)
	_, lost := t.lostAfter(c)
	switch {
	case !item.Staged || item.SHA256 == c.SHA256() || slices.ContainsFunc(c.Holders, func(x placement.Holder) bool { return x.SHA256 == item.SHA256 }):
		return false
	case slices.Contains(p.refused, refusedUpload{item.Version, item.SHA256}):
		return true
	case p.search == 0 || lost:
		return false
	case item.Version >= c.Content.Version:
		return true
	}
	// A commit confirms the copy on each disk that has stored it.
	return h != nil && slices.ContainsFunc(all, func(x placement.ReportItem) bool {
		return x.SHA256 == h.SHA256 && at.newerThan(VersionCopy{at.Node, x.Epoch, orderOf(&x)})
	})
}

// goForward makes the newest found version the content of a chain that nobody has written since
// the state lost track of it. It reports whether it did. foreign are the copies on n that another
// cluster made: they count while the snapshot of such a cluster is being restored.
func (t *tx) goForward(p *past, old *placement.Chain, n *placement.Node, foreign []Version) bool {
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
				return c.Order.staged() && slices.Contains(p.refused, refusedUpload{c.Order.version(), v.SHA256})
			}) ||
			!slices.ContainsFunc(v.Copies, func(c VersionCopy) bool { return g.has(n, c) })
	})
	i := newest(found)
	if i < 0 {
		return false
	}
	for k, v := range p.versions {
		if v.State == VersionFound && found[i].newerThan(&v) {
			t.settle(&p.versions[k])
		}
	}
	from := found[i].latest()
	p.addGap(gapAfter(from, g.Before))
	// What follows an upload also follows its epoch. A version between its base and its epoch is of another history,
	// so an operator must choose.
	if t.level >= feature.Steady && from.Order.staged() && from.Order < firstUpload(from.Epoch) {
		from.Order = firstUpload(from.Epoch)
		p.addGap(gapAfter(from, g.Before))
	}
	t.recoverTo(p, old, found[i], "go-forward", "node "+string(n.ID)+" has a newer version than the recovered state knew")
	return true
}

// needsOperator reports whether only an operator may replace the content of c, because a runner has it, which
// would not keep it.
func (t *tx) needsOperator(c *placement.Chain) bool {
	held := func(h placement.Holder) bool { return t.node(h.Node).HasRunner() }
	unlisted := func(s UnlistedCopy) bool { return !s.unrelated() && t.node(s.Node).HasRunner() }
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

// surveyed records that a node has listed all copies that it had at a revision.
func (t *tx) surveyed(b *placement.Report) {
	old := t.node(b.Node)
	runner := t.level >= placement.KeptDataLevel && old.HasRunner() && old.Surveyed < t.listedFrom()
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

// Surveyed reports whether node has listed its copies since log entries were last lost. Until then
// it must store no upload, which could be taken for one whose commit was lost.
func (v *View) Surveyed(node placement.NodeID) bool {
	n := v.Node(node)
	return n != nil && n.Surveyed >= v.past.Lost
}

// Awaited reports whether node has yet to list its files after a restore or recovery. Its tasks delete nothing
// until then, and all of them may change afterwards.
func (v *View) Awaited(node placement.NodeID) bool {
	if v.past.Restored == 0 {
		return false
	}
	n := v.Node(node)
	return n != nil && v.past.awaits(n)
}
