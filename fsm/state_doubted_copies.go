package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A copy may be erased only if the state can prove that it is obsolete. A lower epoch is no such proof for a
// copy that was made before its node joined, or before a restore or recovery. This file identifies those
// copies, so that they are kept and shown to the operator (docs/internals/rules.md#s38).
//
// For example, every log is lost, and a service creates its chain again in a new cluster. Then the old node
// n1 joins. Its copy has a lower epoch, and so looks superseded, but it is the only copy of the old
// content.

// minInventoryRev returns the lowest revision of an inventory that tells the state what a node has on disk.
// An inventory from before the last restore or recovery does not.
func (s *state) minInventoryRev() placement.Revision {
	if s.level < feature.Steady {
		return s.past.Restored
	}
	return max(s.past.Restored, 1)
}

// isFirstReport reports whether a node reports a copy for the first time since joining, or since a restore
// or recovery that is later than the copy's epoch. n is the node as it was before this inventory.
func (s *state) isFirstReport(n *placement.Node, epoch placement.Epoch) bool {
	return n.Surveyed == 0 || (n.Surveyed < s.past.Restored && placement.Revision(epoch) < s.past.Restored)
}

// isDoubted reports whether a reported copy has an unknown history; see [UnlistedCopy].Doubted. known is
// the state's earlier record of the copy, or zero. n is the node as it was before the inventory. c may be
// nil.
func (t *tx) isDoubted(s, known UnlistedCopy, c *placement.Chain, n *placement.Node) bool {
	if t.level < feature.Steady {
		return t.isDoubtedLevel12(s, c, n, known.Doubted)
	}
	proven := known.Verdict == CopyWait && s.SHA256 == "" && c != nil // see keepProven
	// If the chain has only empty copies in built-in stores, they cannot replace a runner's data.
	unused := c != nil && c.EverReady && c.Holder(n.ID) == nil && !s.isDeleted(t.tombstones) &&
		t.onlyInStores(c) && s.isOnlyInRunner(new(t.liveView()), c)
	// A chain without content cannot replace a runner's content either, and runners keep no versions.
	forgotten := t.level >= feature.Unheard && c != nil && c.EverReady && n.HasRunner() &&
		s.hasOnlyData(new(t.liveView()), c) && !s.isDeleted(t.tombstones) &&
		(c.Holder(n.ID) == nil || c.Holder(n.ID).Epoch != s.Epoch)
	doubted := known.Doubted || unused || forgotten || (!proven && t.isFirstReport(n, s.Epoch))
	return doubted && s.mayBeDoubted(n) && !s.isContentOf(c) && !t.duplicatesVersion(s, c)
}

// duplicatesVersion reports whether the copy's node already keeps the same bytes as a [Version], under
// another epoch. c may be nil.
func (t *tx) duplicatesVersion(s UnlistedCopy, c *placement.Chain) bool {
	p := t.past.of(s.Chain)
	i := p.index(s.SHA256)
	return t.level >= feature.Steady && !s.Foreign && !s.isContentOf(c) && i >= 0 && p.versions[i].indexOn(s.Node) >= 0
}

// mayBeDoubted reports whether the copy, on node n, may have data that only its epoch ties to a chain. An
// adapter's copy has a data ID for that purpose.
func (s UnlistedCopy) mayBeDoubted(n *placement.Node) bool {
	return !s.Foreign && (s.SHA256 != "" || n.HasRunner())
}

// mustKeepAsVersion reports whether a content in a node's built-in store must be kept as a version, because
// the state does not know what has replaced it: lost log entries may have deleted, created or reverted its
// chain. A content that a chain may still adopt becomes an orphan instead. all lists the node's copies with
// the same chain id. c may be nil.
func (t *tx) mustKeepAsVersion(
	p *chainPast, c *placement.Chain, n *placement.Node, item *placement.ReportItem, all []placement.ReportItem,
) bool {
	switch {
	case t.level < feature.Steady:
		return t.mustKeepAsVersionLevel12(p, c, n, item, all)
	case c != nil && item.SHA256 == c.SHA256():
		return false
	case UnlistedCopy{Chain: p.chain, Epoch: item.Epoch}.isDeleted(t.tombstones):
		inGap := p.lastDeleted() >= 0 && p.inGap(n, VersionCopy{n.ID, item.Epoch, orderOf(item)})
		return inGap || t.isFirstReport(n, item.Epoch)
	}
	return c != nil && c.EverReady && t.isFirstReport(n, item.Epoch)
}

// mustNotExpire reports whether a copy must be kept until an operator decides. This applies if a restore or
// recovery made the state forget the copy, and the copy is not older than a content that the state knew
// then. It may have the chain's latest data without anybody having noticed. c may be nil.
func (t *tx) mustNotExpire(p *chainPast, c *placement.Chain, n *placement.Node, at VersionCopy) bool {
	deleted := UnlistedCopy{Chain: p.chain, Epoch: at.Epoch}.isDeleted(t.tombstones)
	switch made := max(placement.Revision(at.Epoch), at.Order.version()); {
	case t.level < feature.Unheard || c == nil || deleted || made >= max(t.past.Lost, t.past.Restored):
		return false
	case max(n.Surveyed, at.Order.version()) < t.past.Earlier:
		return true // the node missed two restores, so content written between them may not include its data
	case made >= t.past.Lost: // the cluster's own snapshot forgets only whole chains
		return placement.Revision(c.Generation) > t.past.Restored
	}
	precedes := func(g versionGap) bool {
		return (g.Order != 0 || g.Epoch != 0) && !at.newerThan(VersionCopy{Order: g.Order, Epoch: g.Epoch})
	}
	last, open := t.lostAfter(c)
	return !slices.ContainsFunc(p.gaps, precedes) && (!open || !precedes(last))
}

// doubtExistingOrphans migrates the state to feature level 13. It marks the known orphans as doubted where
// possible, and asks for new inventories, which now include each copy's origin. Other copies stay trusted.
func (t *tx) doubtExistingOrphans() {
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
