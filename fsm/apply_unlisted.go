package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/erasure"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file decides whether a copy that a node reports, but that is not among a chain's holders, is
// adopted, kept or discarded (docs/internals/rules.md#s1). Feature level 1 had other rules; see
// apply_unlisted_level1.go.

type tombstones = tree[placement.ChainID, Tombstone]

// evidence is the part of a state that verdicts depend on.
type evidence struct {
	*placement.View
	deleted tombstones
}

func (s *state) evidence() evidence { return evidence{new(s.liveView()), s.tombstones} }
func (v *View) evidence() evidence  { return evidence{&v.View, v.tombstones} }

// isDeleted reports whether the copy belongs to a deleted chain.
func (s UnlistedCopy) isDeleted(all tombstones) bool {
	tomb, deleted := all.Get(s.Chain)
	return deleted && !s.isUnproven() && s.Epoch <= tomb.Epoch
}

// judge returns the verdict on an unlisted copy on a node that is not a holder of c. c is
// nil if the chain does not exist. old is the previous verdict, or "". The first case that
// applies decides.
func (e evidence) judge(c *placement.Chain, s UnlistedCopy, old CopyVerdict) CopyVerdict {
	c = s.chainOf(e.View, c)
	facts := e.erasureFacts(c, s, old)
	switch {
	case erasure.Allowed(facts):
		return CopyDiscard
	case facts.Guarded:
		return CopyWait
	case c == nil:
		return CopyOrphan
	case !c.EverReady: // adoptReported decides when it has seen all copies
		return CopyWait
	}
	live := e.LiveCount(c)
	fits := s.countsAsCurrent(c, old) && (old == CopyAdopt || !e.mayDiffer(c, s))
	if live < c.Spec.Desired && fits && (live == 0 || mayStay(e.View, c, s.Node)) {
		return CopyAdopt
	}
	return CopyWait
}

// chainOf returns the given chain if the copy can belong to it. It returns nil if c is nil, or is another
// kind of chain that merely has the same id.
func (s UnlistedCopy) chainOf(v *placement.View, c *placement.Chain) *placement.Chain {
	if c != nil && (c.Spec.Pool != "" || s.isOtherKind(v, c)) {
		return nil
	}
	return c
}

// erasureFacts collects what [erasure.Allowed] needs to know about an unlisted copy. c may be nil.
func (e evidence) erasureFacts(c *placement.Chain, s UnlistedCopy, old CopyVerdict) erasure.Facts {
	_, wasDeleted := e.deleted.Get(s.Chain)
	whole := c != nil && c.EverReady && e.LiveCount(c) >= c.Spec.Desired
	// If an orphan, foreign or doubted copy was to be discarded, it was purged or its version has ended. A
	// copy with an Origin may instead have been a duplicate, so it also needs the Purged flag.
	released := old == CopyDiscard && (c == nil || s.isUnproven()) && (s.Origin == "" || s.Purged)
	guarded := e.RestoreGuard != nil && (c != nil || wasDeleted) // see docs/internals/rules.md#s5
	steady := e.FeatureLevel >= feature.Steady
	replaced := whole && (!s.hasOnlyData(e.View, c) || (steady && old == CopyDiscard)) // its version has ended
	return erasure.Facts{
		Guarded:   guarded && !released && old != CopyAdopt && !s.isNeededNow(e.View, c, e.deleted),
		Kept:      steady && !whole && !released && s.isContentOf(c),
		Released:  released,
		Duplicate: whole && s.Origin != "" && (s.SHA256 == "" || s.SHA256 == c.SHA256()),
		Unproven:  s.isUnproven(),
		Obsolete:  s.isDeleted(e.deleted) || (replaced && !s.isOnlyInRunner(e.View, c)),
	}
}

// mayDiffer reports whether a doubted copy without a hash may have different data than the chain's holders.
// If the chain adopted such a copy, either set of data could later be dropped as surplus.
func (e evidence) mayDiffer(c *placement.Chain, s UnlistedCopy) bool {
	return e.FeatureLevel >= feature.Steady && s.Doubted && s.SHA256 == "" && len(c.Holders) > 0
}

// judgeOnHolder returns the verdict on an unlisted copy on a node that is a holder of c. It
// returns "" if the state need not know of the copy: it is the listed one, an older
// version, or work in progress.
func (e evidence) judgeOnHolder(c *placement.Chain, s UnlistedCopy, old CopyVerdict) CopyVerdict {
	h := c.Holder(s.Node)
	steady := e.FeatureLevel >= feature.Steady
	// Two clusters may have used one epoch for different bytes.
	other := steady && s.isUnproven() && s.SHA256 != c.SHA256()
	// A node deletes superseded copies by itself, with three exceptions: foreign or doubted copies, copies
	// with a later epoch that a restore has left, and copies with content while the chain has none.
	stays := s.isUnproven() || (steady && (s.Epoch > h.Epoch || s.hasOnlyData(e.View, c)))
	switch {
	case s.Epoch == h.Epoch && !other:
		return ""
	case old == CopyAdopt && (h.Phase == placement.Pulling || h.Lost || h.Unconfirmed):
		return CopyAdopt // the node has not taken over the epoch yet
	case stays && erasure.Allowed(e.erasureFacts(c, s, old)):
		return CopyDiscard
	case stays, !c.EverReady:
		return CopyWait
	case steady && old == CopyDiscard:
		return CopyDiscard // the copy's version has ended, or its space is needed
	}
	return ""
}

// isContentOf reports whether a hash shows that the copy has the current content of c, which may be nil.
func (s UnlistedCopy) isContentOf(c *placement.Chain) bool {
	return c != nil && s.SHA256 != "" && s.SHA256 == c.SHA256()
}

// isNeededNow reports whether the copy has the current content of a chain that has no live copy. The chain
// may adopt it even under the restore guard, because the chain is otherwise unavailable.
func (s UnlistedCopy) isNeededNow(v *placement.View, c *placement.Chain, deleted tombstones) bool {
	return v.FeatureLevel >= VersionsLevel && v.Node(s.Node).EmptyReady() &&
		s.isContentOf(c) && !s.isDeleted(deleted) && v.LiveCount(c) == 0
}

// hasOnlyData reports whether the copy has content while its chain has none, so that nothing
// could replace it.
func (s UnlistedCopy) hasOnlyData(v *placement.View, c *placement.Chain) bool {
	return v.FeatureLevel >= feature.Adoption && s.SHA256 != "" && c.Content == nil
}

// isOnlyInRunner reports whether s is a runner's own data, while c has only the empty copies of the built-in store
// (docs/internals/rules.md#s2).
func (s UnlistedCopy) isOnlyInRunner(v *placement.View, c *placement.Chain) bool {
	inRunner := func(h placement.Holder) bool { return h.Phase == placement.Ready && !v.Node(h.Node).EmptyReady() }
	return v.FeatureLevel >= feature.Steady && v.Node(s.Node).HasRunner() && c.Content == nil &&
		!slices.ContainsFunc(c.Holders, inRunner)
}

// countsAsCurrent reports whether the copy counts as having the chain's current content. A copy without a
// hash counts only if the chain is adopting it, or if this cluster made it after the content was set.
func (s UnlistedCopy) countsAsCurrent(c *placement.Chain, verdict CopyVerdict) bool {
	later := !s.Foreign && (c.Content == nil || placement.Revision(s.Epoch) > c.Content.Version)
	return s.SHA256 == c.SHA256() && (verdict == CopyAdopt || s.SHA256 != "" || later)
}

// mayStay reports whether a copy of the chain may remain on the node. If not, the copy is adopted only when
// no other is live. Otherwise the chain would adopt it and the scheduler would remove it, over and over.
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

// wouldAdopt reports whether the copy's chain is short of copies, and would adopt this one with the node's
// next inventory. An external runner sends an inventory only when asked.
func (v *View) wouldAdopt(s UnlistedCopy) bool {
	c := v.Chain(s.Chain)
	return c != nil && v.FeatureLevel >= feature.Adoption && v.RestoreGuard == nil && s.Verdict != CopyDiscard &&
		c.Holder(s.Node) == nil && !c.BackedOff(s.Node, v.Now) && v.Missing(c) > 0 &&
		v.evidence().judge(c, s, s.Verdict) == CopyAdopt
}

// wouldDiscard reports whether the node's next inventory would make the state discard or forget the copy.
// The node may send an inventory only when asked.
func (v *View) wouldDiscard(s UnlistedCopy) bool {
	c := v.Chain(s.Chain)
	if c != nil && c.Holder(s.Node) != nil {
		next := v.evidence().judgeOnHolder(c, s, s.Verdict)
		superseded := next == "" && c.Content != nil && v.Live(c, c.Holder(s.Node))
		return s.Verdict != CopyDiscard && (next == CopyDiscard || superseded)
	}
	return s.Verdict != CopyDiscard && v.evidence().judge(c, s, s.Verdict) == CopyDiscard
}

// mayDiscard checks a discard verdict again just before the node gets the order. The copies that replaced
// this one may be gone by now, and under a restore guard nothing is discarded (docs/internals/rules.md#s5).
func (v *View) mayDiscard(s UnlistedCopy) bool {
	return s.Verdict == CopyDiscard && v.RestoreGuard == nil &&
		v.evidence().judge(v.Chain(s.Chain), s, CopyDiscard) == CopyDiscard
}
