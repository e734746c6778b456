package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A kept version ends without an operator's order when its copies are gone, its time is over, or its
// room is needed (docs/internals/rules.md#s29).

// forgetVersionsOn forgets the kept copies on a node that is removed.
func (s *state) forgetVersionsOn(node placement.NodeID) {
	for _, id := range s.past.chainsOn(node) {
		p := s.past.edit(id)
		s.forgetCopies(p, func(_ *Version, c VersionCopy) bool { return c.Node == node })
		s.putPast(p)
	}
}

// forgetCopies removes the kept copies for which gone returns true, and reports whether there were any. A
// version without copies is removed too, unless it records a deleted chain, or is replaced content that a
// node may still report before it expires.
func (s *state) forgetCopies(p *chainPast, gone func(*Version, VersionCopy) bool) bool {
	changed := false
	for i := range p.versions {
		v := &p.versions[i]
		before := len(v.Copies)
		v.Copies = slices.DeleteFunc(v.Copies, func(c VersionCopy) bool { return gone(v, c) })
		changed = changed || len(v.Copies) < before
	}
	p.versions = slices.DeleteFunc(p.versions, func(v Version) bool {
		awaited := s.level >= feature.Steady && v.State == VersionReplaced && v.Data == "" && p.searchSince == 0
		return len(v.Copies) == 0 && v.State != VersionDeleted && !awaited
	})
	return changed
}

// updateEpochs sets the epoch of each kept copy on a node to the epoch that the node's inventory reports
// for the same hash. It reports whether anything changed.
func (p *chainPast) updateEpochs(
	node placement.NodeID, listed placement.Revision, items []placement.ReportItem,
) (changed bool) {
	for i := range p.versions {
		v := &p.versions[i]
		var epochs []placement.Epoch
		for _, item := range items {
			if !item.Foreign && item.SHA256 == v.SHA256 {
				epochs = append(epochs, item.Epoch)
			}
		}
		k := v.indexOn(node)
		if k >= 0 && v.Kept <= listed && len(epochs) > 0 && !slices.Contains(epochs, v.Copies[k].Epoch) {
			v.Copies[k].Epoch = slices.Max(epochs)
			changed = true
		}
	}
	return changed
}

// forgetLostCopy records that a kept copy is gone: its node has deleted it to make room, or it was damaged.
func (t *tx) forgetLostCopy(b *placement.Report, item *placement.ReportItem) {
	if _, ok := t.past.byChain.Get(item.Chain); !ok {
		return
	}
	p := t.past.edit(item.Chain)
	if t.forgetCopies(p, func(v *Version, c VersionCopy) bool {
		return c.Node == b.Node && c.Epoch == item.Epoch && v.SHA256 == item.SHA256 && v.Kept <= b.Revision
	}) {
		t.putPast(p)
	}
}

// expireVersions gives up the versions whose time is over, and the copies that do not fit the
// capacity of their node any more.
func (s *state) expireVersions() {
	for {
		_, id, ok := s.past.expiries.Min()
		if p := s.past.of(id); !ok || s.now < p.firstExpiry() {
			break
		}
		p := s.past.edit(id)
		for i, v := range slices.Backward(slices.Clone(p.versions)) {
			if v.Expires != placement.Never && s.now >= v.Expires {
				s.releaseVersion(id, p.take(i))
			}
		}
		s.putPast(p)
	}
	for _, node := range mapOf(s.past.bytes).Keys() {
		s.makeRoom(node)
	}
}

// makeRoom gives up kept copies on node until the rest fits its capacity.
func (s *state) makeRoom(node placement.NodeID) {
	live := s.liveView()
	if s.past.excess(&live, node) <= 0 {
		return
	}
	for _, id := range mapOf(s.past.expiries).Values() {
		excess, p := s.past.excess(&live, node), s.past.edit(id)
		if excess <= 0 {
			return
		}
		if s.forgetCopies(p, func(v *Version, c VersionCopy) bool {
			if c.Node != node || v.Data != "" || v.Expires == placement.Never || excess <= 0 {
				return false
			}
			excess -= v.SizeBytes
			s.releaseVersion(id, Version{SHA256: v.SHA256, SizeBytes: v.SizeBytes, Copies: []VersionCopy{c}})
			if s.level >= feature.Steady { // else the node would keep it, as a copy that the state does not know
				s.discard(v.asUnlisted(id, c))
			}
			return true
		}) {
			s.putPast(p)
		}
	}
}

// excess returns how many bytes of kept copies the node must delete to fit its capacity.
func (t pastTable) excess(v *placement.View, node placement.NodeID) int64 {
	kept, _ := t.bytes.Get(node)
	n, u := v.Node(node), v.Usage(node)
	if n == nil || n.CapacityBytes == 0 {
		return 0
	}
	return min(kept, u.UsedBytes+u.ReservedBytes+kept-n.CapacityBytes)
}

// VersionsExpire reports whether any kept version or unsaved copy will expire, and whether a log entry at
// that cluster time would give one up.
func (v *View) VersionsExpire(now placement.Time) (later, due bool) {
	later, due = v.pastExpires(now)
	return later || v.unlisted.expiring.Len() > 0, due || v.isUnsavedDue(now)
}

func (v *View) pastExpires(now placement.Time) (later, due bool) {
	_, id, later := v.past.expiries.Min()
	if p := v.past.of(id); !later || now >= p.firstExpiry() {
		return later, later
	}
	v.past.bytes.Scan(func(node placement.NodeID, _ int64) bool {
		due = v.past.excess(&v.View, node) > 0
		return !due
	})
	return true, due
}
