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

// minInventoryRev returns the revision from which inventories are up to date. An inventory from before the
// last restore or recovery is outdated, because the state may have forgotten the copies in it.
func (s *state) minInventoryRev() placement.Revision {
	if s.level < feature.Steady {
		return s.versions.Restored
	}
	return max(s.versions.Restored, 1)
}

// isFirstReport reports whether this inventory is the state's first chance to learn of a copy. That is so
// if the node has never sent an inventory, or if both the copy and the node's last inventory predate the
// last restore or recovery. n is the node as it was before this inventory.
func (s *state) isFirstReport(n *placement.Node, epoch placement.Epoch) bool {
	return n.Surveyed == 0 || (n.Surveyed < s.versions.Restored && placement.Revision(epoch) < s.versions.Restored)
}

// isDoubted reports whether a reported copy has an unknown history; see [UnlistedCopy].Doubted. known is
// the state's earlier record of the copy, or zero. n is the node as it was before the inventory. c may be
// nil.
func (t *tx) isDoubted(s, known UnlistedCopy, c *placement.Chain, n *placement.Node) bool {
	if t.level < feature.Steady {
		return t.isDoubtedLevel12(s, c, n, known.Doubted)
	}
	proven := known.Verdict == CopyWait && s.SHA256 == "" && c != nil // see carryOverRunnerCopies
	// Doubt a runner's copy if the chain has only empty copies in built-in stores, which cannot replace it.
	onlyInRunner := c != nil && c.EverReady && c.Holder(n.ID) == nil && !s.isOfDeletedChain(t.tombstones) &&
		t.usesOnlyBuiltInStores(c) && s.isOnlyInRunner(new(t.liveView()), c)
	// Also doubt a runner's copy that has content while its chain has none. Runners keep no versions, so
	// nothing else would protect that content.
	irreplaceable := t.level >= feature.Unheard && c != nil && c.EverReady && n.HasRunner() &&
		s.hasContentChainLacks(new(t.liveView()), c) && !s.isOfDeletedChain(t.tombstones) &&
		(c.Holder(n.ID) == nil || c.Holder(n.ID).Epoch != s.Epoch)
	// Also doubt a copy without a hash that turns up after an operator has given up its data.
	givenUp := c != nil && s.isGivenUp(c) && !s.isOfDeletedChain(t.tombstones)
	doubted := known.Doubted || onlyInRunner || irreplaceable || givenUp || (!proven && t.isFirstReport(n, s.Epoch))
	return doubted && s.mayBeDoubted(n) && !s.isContentOf(c) && !t.duplicatesVersion(s, c)
}

// duplicatesVersion reports whether the copy's node already keeps the same bytes as a [Version], under
// another epoch. c may be nil.
func (t *tx) duplicatesVersion(s UnlistedCopy, c *placement.Chain) bool {
	p := t.versions.of(s.Chain)
	i := p.indexOfHash(s.SHA256)
	return t.level >= feature.Steady && !s.Foreign && !s.isContentOf(c) && i >= 0 && p.versions[i].copyIndexOn(s.Node) >= 0
}

// mayBeDoubted reports whether the copy is of a kind that can be doubted: it is not foreign, and it has a
// hash or belongs to a runner. An adapter's copy is never in doubt, because its data ID identifies its
// database.
func (s UnlistedCopy) mayBeDoubted(n *placement.Node) bool {
	return !s.Foreign && (s.SHA256 != "" || n.HasRunner())
}

// mustKeepAsVersion reports whether a copy in a node's built-in store must become a kept version. A copy
// that looks obsolete may not be: lost log entries may have deleted, created or reverted its chain.
//
// The result is false for a copy that a chain may still adopt. The last argument lists the node's copies
// with the same chain id. c may be nil.
func (t *tx) mustKeepAsVersion(
	p *versionHistory, c *placement.Chain, n *placement.Node, item *placement.ReportItem, all []placement.ReportItem,
) bool {
	switch {
	case t.level < feature.Steady:
		return t.mustKeepAsVersionLevel12(p, c, n, item, all)
	case c != nil && item.SHA256 == c.SHA256():
		return false
	case UnlistedCopy{Chain: p.chain, Epoch: item.Epoch}.isOfDeletedChain(t.tombstones):
		lost := p.lastDeletedIndex() >= 0 && p.inLostRange(n, VersionCopy{n.ID, item.Epoch, orderOf(item)})
		return lost || t.isFirstReport(n, item.Epoch)
	}
	return c != nil && c.EverReady && t.isFirstReport(n, item.Epoch)
}

// mustNotExpire reports whether a copy may have the chain's latest data, and so must be kept until an
// operator decides. Two things must hold: a restore or recovery made the state forget the copy, and the
// copy is not older than a content that the state knew at that time. The last argument lists the node's
// copies with the same chain id. c may be nil.
func (t *tx) mustNotExpire(
	p *versionHistory, c *placement.Chain, n *placement.Node, at VersionCopy, all []placement.ReportItem,
) bool {
	deleted := UnlistedCopy{Chain: p.chain, Epoch: at.Epoch}.isOfDeletedChain(t.tombstones)
	switch made := max(placement.Revision(at.Epoch), at.Order.version()); {
	case t.level < feature.Unheard || c == nil || deleted || made >= max(t.versions.Lost, t.versions.Restored):
		return false
	case max(n.Surveyed, at.Order.version()) < t.versions.Earlier:
		return true // the node missed two restores, so content written between them may not include its data
	case made >= t.versions.Lost: // restoring the cluster's own snapshot forgets only chains that were created after it
		return placement.Revision(c.Generation) > t.versions.Restored
	}
	precedes := func(g lostRange) bool {
		if t.isBesideUpload(g, at, all) {
			return false // that upload may have failed
		}
		return (g.Order != 0 || g.Epoch != 0) && !at.newerThan(VersionCopy{Order: g.Order, Epoch: g.Epoch})
	}
	last, open := t.lostRangeAfter(c)
	return !slices.ContainsFunc(p.lostRanges, precedes) && (!open || !precedes(last))
}

// doubtExistingOrphans migrates the state to feature level 13. It marks the known orphans as doubted where
// possible, and asks for new inventories, which now include each copy's origin. Other copies stay trusted.
func (t *tx) doubtExistingOrphans() {
	for _, s := range t.unlisted.all() {
		if s.Unadopted() {
			s.Doubted = s.mayBeDoubted(t.node(s.Node))
			t.unlisted.set(s)
			t.versions.Survey = t.rev + 1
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
