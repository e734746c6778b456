package fsm

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file ends kept versions automatically: when their copies are gone, when they expire, or when their
// nodes need the space (docs/internals/rules.md#s29).

// forgetVersionsOn forgets the kept copies on a node that is removed.
func (s *state) forgetVersionsOn(node placement.NodeID) {
	for _, id := range s.versions.chainsOn(node) {
		p := s.versions.cloneOf(id)
		s.forgetKeptCopies(p, func(_ *Version, c VersionCopy) bool { return c.Node == node })
		s.putVersionHistory(p)
	}
}

// forgetKeptCopies removes the kept copies for which gone returns true, and reports whether there were any.
//
// It also removes versions that have no copy left, with two exceptions. A deleted chain's version stays,
// because it holds the spec. A replaced content usually stays until it expires, because a node may still
// report a copy.
func (s *state) forgetKeptCopies(p *versionHistory, gone func(*Version, VersionCopy) bool) bool {
	changed := false
	for i := range p.versions {
		v := &p.versions[i]
		before := len(v.Copies)
		v.Copies = slices.DeleteFunc(v.Copies, func(c VersionCopy) bool { return gone(v, c) })
		changed = changed || len(v.Copies) < before
	}
	p.versions = slices.DeleteFunc(p.versions, func(v Version) bool {
		awaited := s.level >= feature.Steady && v.State == VersionReplaced && v.Data == "" && p.searchSince == 0
		awaited = awaited && v.Expires != placement.Never // or its record would stay for ever
		return len(v.Copies) == 0 && v.State != VersionDeleted && !awaited
	})
	return changed
}

// updateEpochs sets the epoch of each kept copy on a node to the epoch that the node's inventory reports
// for the same hash. It reports whether anything changed.
func (p *versionHistory) updateEpochs(
	node placement.NodeID, inventoryRev placement.Revision, items []placement.ReportItem,
) (changed bool) {
	for i := range p.versions {
		v := &p.versions[i]
		var epochs []placement.Epoch
		for _, item := range items {
			if !item.Foreign && item.SHA256 == v.SHA256 {
				epochs = append(epochs, item.Epoch)
			}
		}
		k := v.copyIndexOn(node)
		if k >= 0 && v.Kept <= inventoryRev && len(epochs) > 0 && !slices.Contains(epochs, v.Copies[k].Epoch) {
			v.Copies[k].Epoch = slices.Max(epochs)
			changed = true
		}
	}
	return changed
}

// forgetLostCopy records that a kept copy is gone: its node has deleted it to make room, or it was damaged.
func (t *tx) forgetLostCopy(b *placement.Report, item *placement.ReportItem) {
	if _, ok := t.versions.byChain.Get(item.Chain); !ok {
		return
	}
	p := t.versions.cloneOf(item.Chain)
	if t.forgetKeptCopies(p, func(v *Version, c VersionCopy) bool {
		return c.Node == b.Node && c.Epoch == item.Epoch && v.SHA256 == item.SHA256 && v.Kept <= b.Revision
	}) {
		t.putVersionHistory(p)
	}
}

// expireVersions discards the kept versions that have expired, and the kept copies that no longer fit on
// their nodes.
func (s *state) expireVersions() {
	for {
		_, id, ok := s.versions.expiries.Min()
		if p := s.versions.of(id); !ok || s.now < p.firstExpiry() {
			break
		}
		p := s.versions.cloneOf(id)
		for i, v := range slices.Backward(slices.Clone(p.versions)) {
			switch {
			case v.Expires == placement.Never || s.now < v.Expires:
			case len(v.Copies) > 0 && s.hasLostContent(id):
				p.versions[i].Expires = s.now.Add(max(s.config.DeleteGrace, time.Minute))
			default:
				s.discardVersion(id, p.removeAt(i))
			}
		}
		s.putVersionHistory(p)
	}
	for _, node := range mapOf(s.versions.expiringBytes).Keys() {
		s.trimKeptCopies(node)
	}
}

// hasLostContent reports whether no node is known to have a chain's current content, not even one that is down. Its
// versions are then all that an operator can go back to, so they must not expire (docs/internals/rules.md#s29).
func (s *state) hasLostContent(id placement.ChainID) bool {
	c := s.chain(id)
	return s.level >= feature.LastVersions && c != nil && c.SHA256() != "" && !s.hasCopyExceptOn(c, "")
}

// trimKeptCopies discards expiring kept copies on a node until the node's data fits its capacity.
func (s *state) trimKeptCopies(node placement.NodeID) {
	live := s.liveView()
	if s.versions.excessBytes(&live, node) <= 0 {
		return
	}
	for _, id := range mapOf(s.versions.expiries).Values() {
		excess, p := s.versions.excessBytes(&live, node), s.versions.cloneOf(id)
		if excess <= 0 {
			return
		}
		if s.forgetKeptCopies(p, func(v *Version, c VersionCopy) bool {
			if c.Node != node || v.Data != "" || v.Expires == placement.Never || excess <= 0 {
				return false
			}
			excess -= v.SizeBytes
			s.discardVersion(id, Version{SHA256: v.SHA256, SizeBytes: v.SizeBytes, Copies: []VersionCopy{c}})
			if s.level >= feature.Steady { // without an order, the node would keep the copy
				s.discardCopy(v.asUnlisted(id, c))
			}
			return true
		}) {
			s.putVersionHistory(p)
		}
	}
}

// excessBytes returns how many bytes of kept copies the node must delete to fit its capacity.
func (t versionTable) excessBytes(v *placement.View, node placement.NodeID) int64 {
	kept, _ := t.expiringBytes.Get(node)
	n, u := v.Node(node), v.Usage(node)
	if n == nil || n.CapacityBytes == 0 {
		return 0
	}
	return min(kept, u.UsedBytes+u.ReservedBytes+kept-n.CapacityBytes)
}

// VersionsExpire tells the leader whether expiries need a tick. The first result is true if any kept
// version or unsaved copy has an expiry. The second is true if a log entry at the given cluster time would
// discard or update one.
func (v *View) VersionsExpire(now placement.Time) (later, due bool) {
	later, due = v.keptVersionsExpire(now)
	return later || v.unlisted.expiring.Len() > 0, due || v.needsUnsavedSweep(now)
}

func (v *View) keptVersionsExpire(now placement.Time) (later, due bool) {
	_, id, later := v.versions.expiries.Min()
	if p := v.versions.of(id); !later || now >= p.firstExpiry() {
		return later, later
	}
	v.versions.expiringBytes.Scan(func(node placement.NodeID, _ int64) bool {
		due = v.versions.excessBytes(&v.View, node) > 0
		return !due
	})
	return true, due
}
