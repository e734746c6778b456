package fsm

import (
	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Verdicts on copies that the state does not list (docs/internals/rules.md#s1). Feature level 1
// judged them differently, see apply_unlisted_level1.go.

type tombstones = *btree.Map[placement.ChainID, Tombstone]

// deletedWith reports whether the copy belongs to a deleted chain.
func (s UnlistedCopy) deletedWith(all tombstones) bool {
	tomb, deleted := all.Get(s.Chain)
	return deleted && !s.unrelated() && s.Epoch <= tomb.Epoch
}

// judge returns the verdict on an unlisted copy on a node that is not a holder of c. c is
// nil if the chain does not exist. old is the previous verdict, or "". The first case that
// applies decides.
func judge(v *placement.View, deleted tombstones, c *placement.Chain, s UnlistedCopy, old CopyVerdict) CopyVerdict {
	if c != nil && (c.Spec.Pool != "" || s.ofOtherKind(v, c)) {
		c = nil // the copy is that of another chain with the same id
	}
	_, wasDeleted := deleted.Get(s.Chain)
	switch {
	case old == CopyDiscard && (c == nil || s.unrelated()): // an operator purged it
		return CopyDiscard
	case v.RestoreGuard != nil && (c != nil || wasDeleted) && old != CopyAdopt && !s.onlyCurrent(v, c, deleted): // see docs/internals/rules.md#s5
		return CopyWait
	case s.deletedWith(deleted):
		return CopyDiscard
	case c == nil:
		return CopyOrphan
	case !c.EverReady: // adoptReported decides when it has seen all copies
		return CopyWait
	}
	live := v.LiveCount(c)
	switch {
	case live >= c.Spec.Desired && !s.unrelated() && !s.onlyData(v, c):
		return CopyDiscard
	case live < c.Spec.Desired && s.contentOf(c, old) && (live == 0 || mayStay(v, c, s.Node)):
		return CopyAdopt
	}
	return CopyWait
}

// judgeBeside returns the verdict on an unlisted copy on a node that is a holder of c. It
// returns "" if the state need not know of the copy: it is the listed one, an older
// version, or work in progress.
func judgeBeside(c *placement.Chain, s UnlistedCopy, old CopyVerdict) CopyVerdict {
	h := c.Holder(s.Node)
	switch {
	case s.Epoch == h.Epoch:
		return ""
	case old == CopyAdopt && (h.Phase == placement.Pulling || h.Lost || h.Unconfirmed):
		return CopyAdopt // the node has not taken over the epoch yet
	case s.unrelated() && old == CopyDiscard:
		return CopyDiscard // an operator purged it
	case s.unrelated(), !c.EverReady:
		return CopyWait
	}
	return ""
}

// onlyCurrent reports whether the copy has the current content of c, of which no copy is live. Not
// even a restore guard keeps such a chain unavailable.
func (s UnlistedCopy) onlyCurrent(v *placement.View, c *placement.Chain, deleted tombstones) bool {
	return v.FeatureLevel >= VersionsLevel && v.Node(s.Node).EmptyReady() && c != nil &&
		s.SHA256 != "" && s.SHA256 == c.SHA256() && !s.deletedWith(deleted) && v.LiveCount(c) == 0
}

// onlyData reports whether the copy has content while its chain has none, so that nothing
// could replace it.
func (s UnlistedCopy) onlyData(v *placement.View, c *placement.Chain) bool {
	return v.FeatureLevel >= feature.Adoption && s.SHA256 != "" && c.Content == nil
}

// contentOf reports whether the copy has the current content of c. A copy without a hash
// has it only if c adopts it or it was made later.
func (s UnlistedCopy) contentOf(c *placement.Chain, verdict CopyVerdict) bool {
	later := !s.Foreign && (c.Content == nil || placement.Revision(s.Epoch) > c.Content.Version)
	return s.SHA256 == c.SHA256() && (verdict == CopyAdopt || s.SHA256 != "" || later)
}

// mayStay reports whether a copy of c may remain on node. Otherwise it would be adopted and
// cancelled forever, so it stays unlisted unless no copy is live.
func mayStay(v *placement.View, c *placement.Chain, node placement.NodeID) bool {
	switch n := v.Node(node); {
	case n.Draining():
		return false
	case n.Eligibility == placement.Drained:
		return v.FeatureLevel < feature.Adoption
	}
	_, ok := v.EligibleHolder(c, node)
	return ok
}

// wanted reports whether c would adopt s with the next inventory, because it lacks a copy.
// An external runner sends an inventory only when asked.
func (v *View) wanted(s UnlistedCopy) bool {
	c := v.Chain(s.Chain)
	return c != nil && v.FeatureLevel >= feature.Adoption && v.RestoreGuard == nil && s.Verdict != CopyDiscard &&
		c.Holder(s.Node) == nil && !c.BackedOff(s.Node, v.Now) && v.Missing(c) > 0 &&
		judge(&v.View, v.tombstones, c, s, s.Verdict) == CopyAdopt
}

// needless reports whether the next inventory would discard s, a copy of a chain with acks. Its server runs until
// then, and its node sends an inventory only when asked.
func (v *View) needless(s UnlistedCopy) bool {
	c := v.Chain(s.Chain)
	return c != nil && c.Spec.Acks != nil && s.Verdict != CopyDiscard && c.Holder(s.Node) == nil &&
		judge(&v.View, v.tombstones, c, s, s.Verdict) == CopyDiscard
}

// superfluous reports whether a copy may still be discarded when the node is told so: the
// copies that replaced it may be gone, and under a restore guard nothing is discarded
// (docs/internals/rules.md#s5).
func (v *View) superfluous(s UnlistedCopy) bool {
	return s.Verdict == CopyDiscard && v.RestoreGuard == nil &&
		judge(&v.View, v.tombstones, v.Chain(s.Chain), s, CopyDiscard) == CopyDiscard
}
