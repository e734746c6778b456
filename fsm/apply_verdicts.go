package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/erasure"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Verdicts on copies that the state does not list (docs/internals/rules.md#s1). Feature level 1
// judged them differently, see apply_unlisted_level1.go.

type tombstones = tree[placement.ChainID, Tombstone]

// evidence is the part of a state that verdicts depend on.
type evidence struct {
	*placement.View
	deleted tombstones
}

func (s *state) evidence() evidence { return evidence{new(s.live()), s.tombstones} }
func (v *View) evidence() evidence  { return evidence{&v.View, v.tombstones} }

// deletedWith reports whether the copy belongs to a deleted chain.
func (s UnlistedCopy) deletedWith(all tombstones) bool {
	tomb, deleted := all.Get(s.Chain)
	return deleted && !s.unrelated() && s.Epoch <= tomb.Epoch
}

// judge returns the verdict on an unlisted copy on a node that is not a holder of c. c is
// nil if the chain does not exist. old is the previous verdict, or "". The first case that
// applies decides.
func (e evidence) judge(c *placement.Chain, s UnlistedCopy, old CopyVerdict) CopyVerdict {
	c = s.chainOf(e.View, c)
	facts := e.facts(c, s, old)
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
	fits := s.contentOf(c, old) && (old == CopyAdopt || !e.mayBeStranger(c, s))
	if live < c.Spec.Desired && fits && (live == 0 || mayStay(e.View, c, s.Node)) {
		return CopyAdopt
	}
	return CopyWait
}

// chainOf returns c, which may be nil, or nil if s is the copy of another kind of chain with the same id.
func (s UnlistedCopy) chainOf(v *placement.View, c *placement.Chain) *placement.Chain {
	if c != nil && (c.Spec.Pool != "" || s.ofOtherKind(v, c)) {
		return nil
	}
	return c
}

// facts returns what the state knows about an unlisted copy of c, which may be nil.
func (e evidence) facts(c *placement.Chain, s UnlistedCopy, old CopyVerdict) erasure.Facts {
	_, wasDeleted := e.deleted.Get(s.Chain)
	whole := c != nil && c.EverReady && e.LiveCount(c) >= c.Spec.Desired
	// Only a purge or the end of a version orders such a copy to go. One with an origin may be a duplicate instead.
	released := old == CopyDiscard && (c == nil || s.unrelated()) && (s.Origin == "" || s.Purged)
	guarded := e.RestoreGuard != nil && (c != nil || wasDeleted) // see docs/internals/rules.md#s5
	steady := e.FeatureLevel >= feature.Steady
	replaced := whole && (!s.onlyData(e.View, c) || (steady && old == CopyDiscard)) // its version has ended
	return erasure.Facts{
		Guarded:   guarded && !released && old != CopyAdopt && !s.onlyCurrent(e.View, c, e.deleted),
		Kept:      steady && !whole && !released && s.isContentOf(c),
		Released:  released,
		Duplicate: whole && s.Origin != "" && (s.SHA256 == "" || s.SHA256 == c.SHA256()),
		Unproven:  s.unrelated(),
		Obsolete:  s.deletedWith(e.deleted) || (replaced && !s.onlyInRunner(e.View, c)),
	}
}

// mayBeStranger reports whether s may have other data than the holders of c. Without a hash, nothing shows that a
// doubted copy is one of theirs. Adopting it would let either be dropped as surplus.
func (e evidence) mayBeStranger(c *placement.Chain, s UnlistedCopy) bool {
	return e.FeatureLevel >= feature.Steady && s.Doubted && s.SHA256 == "" && len(c.Holders) > 0
}

// judgeBeside returns the verdict on an unlisted copy on a node that is a holder of c. It
// returns "" if the state need not know of the copy: it is the listed one, an older
// version, or work in progress.
func (e evidence) judgeBeside(c *placement.Chain, s UnlistedCopy, old CopyVerdict) CopyVerdict {
	h := c.Holder(s.Node)
	steady := e.FeatureLevel >= feature.Steady
	// Two clusters may have used one epoch for different bytes.
	other := steady && s.unrelated() && s.SHA256 != c.SHA256()
	// The node does not supersede such a copy, nor one with a later epoch, which a restore has left, nor any while
	// the chain is empty.
	stays := s.unrelated() || (steady && (s.Epoch > h.Epoch || s.onlyData(e.View, c)))
	switch {
	case s.Epoch == h.Epoch && !other:
		return ""
	case old == CopyAdopt && (h.Phase == placement.Pulling || h.Lost || h.Unconfirmed):
		return CopyAdopt // the node has not taken over the epoch yet
	case stays && erasure.Allowed(e.facts(c, s, old)):
		return CopyDiscard
	case stays, !c.EverReady:
		return CopyWait
	case steady && old == CopyDiscard:
		return CopyDiscard // its version has ended, or it has given way
	}
	return ""
}

// isContentOf reports whether a hash shows that the copy has the current content of c, which may be nil.
func (s UnlistedCopy) isContentOf(c *placement.Chain) bool {
	return c != nil && s.SHA256 != "" && s.SHA256 == c.SHA256()
}

// onlyCurrent reports whether the copy has the current content of c, of which no copy is live. Not
// even a restore guard keeps such a chain unavailable.
func (s UnlistedCopy) onlyCurrent(v *placement.View, c *placement.Chain, deleted tombstones) bool {
	return v.FeatureLevel >= VersionsLevel && v.Node(s.Node).EmptyReady() &&
		s.isContentOf(c) && !s.deletedWith(deleted) && v.LiveCount(c) == 0
}

// onlyData reports whether the copy has content while its chain has none, so that nothing
// could replace it.
func (s UnlistedCopy) onlyData(v *placement.View, c *placement.Chain) bool {
	return v.FeatureLevel >= feature.Adoption && s.SHA256 != "" && c.Content == nil
}

// onlyInRunner reports whether s is a runner's own data, while c has only the empty copies of the built-in store
// (docs/internals/rules.md#s2).
func (s UnlistedCopy) onlyInRunner(v *placement.View, c *placement.Chain) bool {
	inRunner := func(h placement.Holder) bool { return h.Phase == placement.Ready && !v.Node(h.Node).EmptyReady() }
	return v.FeatureLevel >= feature.Steady && v.Node(s.Node).HasRunner() && c.Content == nil &&
		!slices.ContainsFunc(c.Holders, inRunner)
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
		v.evidence().judge(c, s, s.Verdict) == CopyAdopt
}

// needless reports whether the next inventory would discard s, or forget it. Its node may send one only when asked.
func (v *View) needless(s UnlistedCopy) bool {
	c := v.Chain(s.Chain)
	if c != nil && c.Holder(s.Node) != nil {
		next := v.evidence().judgeBeside(c, s, s.Verdict)
		superseded := next == "" && c.Content != nil && v.Live(c, c.Holder(s.Node))
		return s.Verdict != CopyDiscard && (next == CopyDiscard || superseded)
	}
	return s.Verdict != CopyDiscard && v.evidence().judge(c, s, s.Verdict) == CopyDiscard
}

// superfluous reports whether a copy may still be discarded when the node is told so: the
// copies that replaced it may be gone, and under a restore guard nothing is discarded
// (docs/internals/rules.md#s5).
func (v *View) superfluous(s UnlistedCopy) bool {
	return s.Verdict == CopyDiscard && v.RestoreGuard == nil &&
		v.evidence().judge(v.Chain(s.Chain), s, CopyDiscard) == CopyDiscard
}
