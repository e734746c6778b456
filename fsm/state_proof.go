package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The state knows the history of a copy only if it has followed the node since the copy was made. This file
// finds the other copies, which are kept and listed (docs/internals/rules.md#s38).

// listedFrom returns the revision from which on a node must have listed its copies once, before the state knows
// what it has.
func (s *state) listedFrom() placement.Revision {
	if s.level < feature.Steady {
		return s.past.Restored
	}
	return max(s.past.Restored, 1)
}

// predates reports whether n lists a copy for the first time since it has joined, or since a restore or recovery
// that came after the copy. n is the node before this inventory.
func (s *state) predates(n *placement.Node, epoch placement.Epoch) bool {
	return n.Surveyed == 0 || (n.Surveyed < s.past.Restored && placement.Revision(epoch) < s.past.Restored)
}

// isDoubted reports whether s is [UnlistedCopy].Doubted. known is what the state had on it, if anything. n is its
// node before the inventory, and c may be nil.
func (t *tx) isDoubted(s, known UnlistedCopy, c *placement.Chain, n *placement.Node) bool {
	if t.level < feature.Steady {
		return t.isDoubtedLevel12(s, c, n, known.Doubted)
	}
	proven := known.Verdict == CopyWait && s.SHA256 == "" && c != nil // see keepProven
	// The empty copies of the built-in store replace nothing.
	unused := c != nil && c.EverReady && c.Holder(n.ID) == nil && !s.deletedWith(t.tombstones) &&
		t.onlyInStores(c) && s.onlyInRunner(new(t.live()), c)
	// Nor does a chain without content replace one in a runner, which cannot keep it as a version.
	forgotten := t.level >= feature.Unheard && c != nil && c.EverReady && n.HasRunner() &&
		s.onlyData(new(t.live()), c) && !s.deletedWith(t.tombstones) &&
		(c.Holder(n.ID) == nil || c.Holder(n.ID).Epoch != s.Epoch)
	doubted := known.Doubted || unused || forgotten || (!proven && t.predates(n, s.Epoch))
	return doubted && s.mayBeDoubted(n) && !s.isContentOf(c) && !t.keptTwice(s, c)
}

// keptTwice reports whether the node of s keeps the same bytes as a version, under another epoch. c may be nil.
func (t *tx) keptTwice(s UnlistedCopy, c *placement.Chain) bool {
	p := t.past.of(s.Chain)
	i := p.index(s.SHA256)
	return t.level >= feature.Steady && !s.Foreign && !s.isContentOf(c) && i >= 0 && p.versions[i].on(s.Node) >= 0
}

// mayBeDoubted reports whether s, a copy on n, may have bytes, and only its epoch says whose they are. The copy
// of an adapter has a data ID.
func (s UnlistedCopy) mayBeDoubted(n *placement.Node) bool {
	return !s.Foreign && (s.SHA256 != "" || n.HasRunner())
}

// isPassedOver reports whether a content on the built-in store of n must become a version, because the state
// does not know what has replaced it: lost entries may have deleted, created or reverted its chain. A content
// that a chain may yet adopt is an orphan instead. all are the copies on n under that id, and c may be nil.
func (t *tx) isPassedOver(
	p *past, c *placement.Chain, n *placement.Node, item *placement.ReportItem, all []placement.ReportItem,
) bool {
	switch {
	case t.level < feature.Steady:
		return t.isPassedOverLevel12(p, c, n, item, all)
	case c != nil && item.SHA256 == c.SHA256():
		return false
	case UnlistedCopy{Chain: p.chain, Epoch: item.Epoch}.deletedWith(t.tombstones):
		inGap := p.lastDeleted() >= 0 && p.inGap(n, VersionCopy{n.ID, item.Epoch, orderOf(item)})
		return inGap || t.predates(n, item.Epoch)
	}
	return c != nil && c.EverReady && t.predates(n, item.Epoch)
}

// isUnheardOf reports whether a restore or recovery has forgotten a copy on n, and it precedes no content of c that the
// state knew then. Perhaps no client has seen it since, so its expiry would be no proof. c may be nil.
func (t *tx) isUnheardOf(p *past, c *placement.Chain, n *placement.Node, at VersionCopy) bool {
	deleted := UnlistedCopy{Chain: p.chain, Epoch: at.Epoch}.deletedWith(t.tombstones)
	switch made := max(placement.Revision(at.Epoch), at.Order.version()); {
	case t.level < feature.Unheard || c == nil || deleted || made >= max(t.past.Lost, t.past.Restored):
		return false
	case max(n.Surveyed, at.Order.version()) < t.past.Earlier:
		return true // n has missed two restores, and a content from between them need not follow its copy
	case made >= t.past.Lost: // the cluster's own snapshot forgets only whole chains
		return placement.Revision(c.Generation) > t.past.Restored
	}
	precedes := func(g gap) bool {
		return (g.Order != 0 || g.Epoch != 0) && !at.newerThan(VersionCopy{Order: g.Order, Epoch: g.Epoch})
	}
	last, open := t.lostAfter(c)
	return !slices.ContainsFunc(p.gaps, precedes) && (!open || !precedes(last))
}

// beginProofs is called when the state reaches level 13. The orphans that it has are doubted, and their nodes list
// them again, now with their origins. Its other copies stay as proven as they were.
func (t *tx) beginProofs() {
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
