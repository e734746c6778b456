package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// From feature level 13 on, a copy of unknown history is doubted by default. Level 12 doubted it only in
// certain cases. This file keeps those rules, so that old log entries replay with the same result.

// isDoubtedLevel12 is isDoubted below feature level 13. It is false for the built-in store.
func (t *tx) isDoubtedLevel12(s UnlistedCopy, c *placement.Chain, n *placement.Node, wasDoubted bool) bool {
	restored := t.versions.Restored
	tomb, deleted := t.tombstones.Get(s.Chain)
	switch {
	case s.Foreign || (c != nil && s.SHA256 != "" && s.SHA256 == c.SHA256()):
		return false
	case n.Surveyed >= restored || placement.Revision(s.Epoch) >= restored || !n.HasRunner():
		return wasDoubted
	case deleted && s.Epoch <= tomb.Epoch && placement.Revision(tomb.Epoch) < restored:
		return wasDoubted // the state knew the copy when its chain was deleted
	}
	return wasDoubted || c == nil || !c.EverReady || t.mayHaveForgottenCopy(n, c) || t.usesOnlyBuiltInStores(c)
}

// usesOnlyBuiltInStores reports whether the chain has holders, and all of them use the built-in store.
func (t *tx) usesOnlyBuiltInStores(c *placement.Chain) bool {
	inRunner := func(h placement.Holder) bool { return !t.node(h.Node).EmptyReady() }
	return len(c.Holders) > 0 && !slices.ContainsFunc(c.Holders, inRunner)
}

// mayHaveForgottenCopy reports whether a restore or recovery may have made the state forget a copy with the
// chain's id on the node. Call it only for a node that has sent no inventory since the last restore.
func (t *tx) mayHaveForgottenCopy(n *placement.Node, c *placement.Chain) bool {
	return n.Surveyed < t.versions.Lost || placement.Revision(c.Generation) > t.versions.Restored
}

// mustKeepAsVersionLevel12 is mustKeepAsVersion below feature level 13.
func (t *tx) mustKeepAsVersionLevel12(
	p *versionHistory, c *placement.Chain, n *placement.Node, item *placement.ReportItem, all []placement.ReportItem,
) bool {
	first := n.Surveyed < t.versions.Restored && placement.Revision(item.Epoch) < t.versions.Restored
	switch {
	case t.level < placement.KeptDataLevel || isOverwritten(item, all):
		return false
	case UnlistedCopy{Chain: p.chain, Epoch: item.Epoch}.isOfDeletedChain(t.tombstones):
		return p.lastDeletedIndex() >= 0 && (first || p.inLostRange(n, VersionCopy{n.ID, item.Epoch, orderOf(item)}))
	case !first || c == nil || !c.EverReady || item.SHA256 == c.SHA256():
		return false
	}
	h := c.Holder(n.ID)
	lags := h != nil && h.Epoch == item.Epoch && c.Content != nil && orderOf(item) < orderOfVersion(c.Content.Version)
	return !lags && t.mayHaveForgottenCopy(n, c)
}

// isOverwritten reports whether the node has two later versions with the same epoch as the item. A single
// later version proves nothing, because its commit may have failed.
func isOverwritten(item *placement.ReportItem, all []placement.ReportItem) bool {
	var later placement.Revision
	for i := range all {
		x := &all[i]
		if x.Foreign || x.Epoch != item.Epoch || x.Version <= item.Version {
			continue
		}
		if later != 0 && later != x.Version {
			return true
		}
		later = x.Version
	}
	return false
}
