package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/erasure"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file decides whether an unlisted copy is adopted, kept or discarded (docs/internals/rules.md#s1).
// That decision is called the copy's verdict. Feature level 1 had other rules; see
// apply_unlisted_level1.go.

type tombstones = tree[placement.ChainID, Tombstone]

// copyClassifier decides whether unlisted copies are adopted, kept or discarded. It works on both the
// mutable state and a published view.
type copyClassifier struct {
	*placement.View
	tombstones tombstones
}

func (s *state) copyClassifier() copyClassifier {
	return copyClassifier{new(s.liveView()), s.tombstones}
}
func (v *View) copyClassifier() copyClassifier { return copyClassifier{&v.View, v.tombstones} }

// isOfDeletedChain reports whether the copy belongs to a deleted chain.
func (s UnlistedCopy) isOfDeletedChain(all tombstones) bool {
	tomb, deleted := all.Get(s.Chain)
	return deleted && !s.isForeignOrDoubted() && s.Epoch <= tomb.Epoch
}

// classify decides whether to adopt, keep or discard an unlisted copy whose node is not a holder of the
// chain. c is nil if the chain does not exist. old is the previous decision, or "".
func (e copyClassifier) classify(c *placement.Chain, s UnlistedCopy, old CopyVerdict) CopyVerdict {
	c = s.matchingChain(e.View, c)
	facts := e.erasureFacts(c, s, old)
	switch {
	case erasure.Allowed(facts):
		return CopyDiscard
	case facts.Guarded:
		return CopyWait
	case c == nil:
		return CopyOrphan
	case !c.EverReady: // adoptReportedCopies decides when it has seen all copies
		return CopyWait
	}
	live := e.LiveCount(c)
	fits := s.countsAsCurrent(c, old) && (old == CopyAdopt || !e.mayDifferFromHolders(c, s))
	if live < c.Spec.Desired && fits && (live == 0 || mayKeepCopyOn(e.View, c, s.Node)) {
		return CopyAdopt
	}
	return CopyWait
}

// matchingChain returns c if the copy can belong to that chain, and nil otherwise. A chain may merely share
// the copy's id: a pool's chain has no copies, and a database has copies only on nodes with an adapter.
func (s UnlistedCopy) matchingChain(v *placement.View, c *placement.Chain) *placement.Chain {
	if c != nil && (c.Spec.Pool != "" || s.clashesWithDatabase(v, c)) {
		return nil
	}
	return c
}

// erasureFacts collects what [erasure.Allowed] needs to know about an unlisted copy. c may be nil.
func (e copyClassifier) erasureFacts(c *placement.Chain, s UnlistedCopy, old CopyVerdict) erasure.Facts {
	_, wasDeleted := e.tombstones.Get(s.Chain)
	fullyReplicated := c != nil && c.EverReady && e.LiveCount(c) >= c.Spec.Desired
	// An earlier decision to discard an orphan, foreign or doubted copy is final: an operator purged the copy,
	// or its kept version ended. A copy with an Origin is the exception, because it may have been discarded
	// only as a duplicate. For such a copy, the decision is final only if Purged is set.
	released := old == CopyDiscard && (c == nil || s.isForeignOrDoubted()) && (s.Origin == "" || s.Purged)
	guarded := e.RestoreGuard != nil && (c != nil || wasDeleted) // see docs/internals/rules.md#s5
	steady := e.FeatureLevel >= feature.Steady
	// A copy whose kept version has ended counts as replaced, even if the chain has no content.
	replaced := fullyReplicated && (!s.hasContentChainLacks(e.View, c) || (steady && old == CopyDiscard))
	return erasure.Facts{
		Guarded:   guarded && !released && old != CopyAdopt && !s.canReviveChain(e.View, c, e.tombstones),
		Kept:      steady && !fullyReplicated && !released && s.isContentOf(c),
		Released:  released,
		Duplicate: fullyReplicated && s.Origin != "" && (s.SHA256 == "" || s.SHA256 == c.SHA256()),
		Unproven:  s.isForeignOrDoubted(),
		Obsolete:  s.isOfDeletedChain(e.tombstones) || (replaced && !s.isOnlyInRunner(e.View, c)),
	}
}

// mayDifferFromHolders reports whether a doubted copy without a hash may have different data than the chain's holders.
// If the chain adopted such a copy, either set of data could later be dropped as surplus.
func (e copyClassifier) mayDifferFromHolders(c *placement.Chain, s UnlistedCopy) bool {
	return e.FeatureLevel >= feature.Steady && s.Doubted && s.SHA256 == "" && len(c.Holders) > 0
}

// classifyOnHolder decides whether to adopt, keep or discard a reported copy whose node is a holder of the
// chain. It returns "" if the state need not track the copy: the holder's own copy, an older version, or
// work in progress.
func (e copyClassifier) classifyOnHolder(c *placement.Chain, s UnlistedCopy, old CopyVerdict) CopyVerdict {
	h := c.Holder(s.Node)
	steady := e.FeatureLevel >= feature.Steady
	// Two clusters may have used the same epoch for different bytes, so compare the hashes too.
	otherContent := steady && s.isForeignOrDoubted() && s.SHA256 != c.SHA256()
	// A node deletes superseded copies by itself, with three exceptions: foreign or doubted copies, copies
	// with a later epoch that a restore has left, and copies with content while the chain has none.
	needsDiscardOrder := s.isForeignOrDoubted() || (steady && (s.Epoch > h.Epoch || s.hasContentChainLacks(e.View, c)))
	// Only a copy that waits for a discard is still pulling although its node has listed it; see makeCopyWait.
	waits := e.FeatureLevel >= feature.GiveWay && old == CopyWait && h.Phase == placement.Pulling &&
		s.SHA256 == c.SHA256() && !s.isForeignOrDoubted()
	switch {
	case s.Epoch == h.Epoch && waits:
		return CopyWait
	case s.Epoch == h.Epoch && !otherContent:
		return ""
	case old == CopyAdopt && (h.Phase == placement.Pulling || h.Lost || h.Unconfirmed):
		return CopyAdopt // the node has not finished adopting the copy
	case needsDiscardOrder && erasure.Allowed(e.erasureFacts(c, s, old)):
		return CopyDiscard
	case needsDiscardOrder, !c.EverReady:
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

// canReviveChain reports whether the copy has the current content of a chain that has no live copy. Such a
// chain is unavailable, so it may adopt the copy even under the restore guard.
func (s UnlistedCopy) canReviveChain(v *placement.View, c *placement.Chain, deleted tombstones) bool {
	return v.FeatureLevel >= VersionsLevel && v.Node(s.Node).EmptyReady() &&
		s.isContentOf(c) && !s.isOfDeletedChain(deleted) && v.LiveCount(c) == 0
}

// hasContentChainLacks reports whether the copy has content while its chain has none, so that nothing
// could replace it.
func (s UnlistedCopy) hasContentChainLacks(v *placement.View, c *placement.Chain) bool {
	return v.FeatureLevel >= feature.Adoption && s.SHA256 != "" && c.Content == nil
}

// isOnlyInRunner reports whether a runner manages the copy, while all ready copies of the chain are empty
// ones in built-in stores (docs/internals/rules.md#s2). Those cannot replace the runner's data.
func (s UnlistedCopy) isOnlyInRunner(v *placement.View, c *placement.Chain) bool {
	inRunner := func(h placement.Holder) bool { return h.Phase == placement.Ready && !v.Node(h.Node).EmptyReady() }
	return v.FeatureLevel >= feature.Steady && v.Node(s.Node).HasRunner() && c.Content == nil &&
		!slices.ContainsFunc(c.Holders, inRunner)
}

// countsAsCurrent reports whether the copy counts as having the chain's current content. A copy without a
// hash counts only if the chain is adopting it, or if this cluster made it after the content was set, after
// any abandoned first copy, and after any data was given up.
func (s UnlistedCopy) countsAsCurrent(c *placement.Chain, verdict CopyVerdict) bool {
	later := !s.Foreign && !s.isAbandoned(c) && !s.isGivenUp(c) &&
		(c.Content == nil || placement.Revision(s.Epoch) > c.Content.Version)
	return s.SHA256 == c.SHA256() && (verdict == CopyAdopt || s.SHA256 != "" || later)
}

// isAbandoned reports whether the copy's epoch shows that it is a first copy that was called off, and is not on the
// node from which the chain has adopted one. For a doubted copy, see mayDifferFromHolders.
func (s UnlistedCopy) isAbandoned(c *placement.Chain) bool {
	return c.AbandonedEpoch != 0 && !s.isForeignOrDoubted() && s.Epoch <= c.AbandonedEpoch && s.Node != c.AdoptedNode
}

// mayKeepCopyOn reports whether the scheduler would leave a copy of the chain on the node. Adoption checks
// this to avoid a loop, in which the chain adopts a copy, the scheduler removes it, and the chain adopts it
// again.
func mayKeepCopyOn(v *placement.View, c *placement.Chain, node placement.NodeID) bool {
	switch n := v.Node(node); {
	case n.Draining():
		return false
	case n.Eligibility == placement.Drained:
		return v.FeatureLevel < feature.Adoption
	}
	_, ok := v.EligibleHolder(c, node)
	return ok
}

// wouldAdopt reports whether the chain is short of copies, and would adopt this copy at the node's next
// inventory. The caller then requests an inventory, because an external runner sends none unasked.
func (v *View) wouldAdopt(s UnlistedCopy) bool {
	c := v.Chain(s.Chain)
	return c != nil && v.FeatureLevel >= feature.Adoption && v.RestoreGuard == nil && s.Verdict != CopyDiscard &&
		c.Holder(s.Node) == nil && !c.BackedOff(s.Node, v.Now) && v.Missing(c) > 0 &&
		v.copyClassifier().classify(c, s, s.Verdict) == CopyAdopt
}

// wouldDiscard reports whether the node's next inventory would make the state discard or forget the copy.
// The caller then requests an inventory, because the node may send none unasked.
func (v *View) wouldDiscard(s UnlistedCopy) bool {
	c := v.Chain(s.Chain)
	if c != nil && c.Holder(s.Node) != nil {
		next := v.copyClassifier().classifyOnHolder(c, s, s.Verdict)
		superseded := next == "" && c.Content != nil && v.Live(c, c.Holder(s.Node))
		return s.Verdict != CopyDiscard && (next == CopyDiscard || superseded)
	}
	return s.Verdict != CopyDiscard && v.copyClassifier().classify(c, s, s.Verdict) == CopyDiscard
}

// mayDiscard reports whether a copy that is marked for discarding is still safe to delete
// (docs/internals/rules.md#s5). The check runs just before the node gets the order, because the chain's
// other copies may have been lost since. Nothing is discarded under a restore guard.
func (v *View) mayDiscard(s UnlistedCopy) bool {
	return s.Verdict == CopyDiscard && v.RestoreGuard == nil &&
		v.copyClassifier().classify(v.Chain(s.Chain), s, CopyDiscard) == CopyDiscard
}
