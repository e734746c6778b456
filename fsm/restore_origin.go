package fsm

import (
	"cmp"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The origin of a state is the id of the cluster whose revision counter the state continues. A restore
// takes the snapshot's origin. Revisions and epochs of different origins cannot be compared
// (docs/internals/rules.md#s38).

// Origins returns the cluster ids whose copies do not count as foreign. ids lists the clusters that a node
// has been in, the present one first. New copies are labelled with the first id of the result.
func (v *View) Origins(ids []string) []string {
	if v.FeatureLevel < feature.Steady && v.versions.Lost != 0 {
		return ids // the state does not record its origin, so accept all
	}
	return []string{cmp.Or(v.versions.Origin, ids[0])}
}

// setRestoredOrigin gives the restored state the snapshot's origin, because it continues the snapshot's
// revision counter.
func (s *state) setRestoredOrigin(present *View, from restoreKind, savedOrigin, savedLineage string) {
	if s.level < feature.Steady {
		return
	}
	s.versions.Origin = savedOrigin
	if from != ownSnapshot {
		s.versions.Lineage = savedLineage
	}
	if from != ownLog && savedOrigin != cmp.Or(present.versions.Origin, present.ClusterID) {
		s.renumberPresentContents(present)
	}
}

// renumberPresentContents is called when a restore changes the origin, so that the two states' revisions cannot be
// compared. It gives the present cluster's contents and databases new revisions. They then count as made
// after the restore, and no old copy on a disk can look newer.
func (s *state) renumberPresentContents(present *View) {
	for _, id := range mapOf(s.versions.byChain).Keys() {
		p := s.versions.cloneOf(id)
		p.lostRanges = nil
		p.refusedUploads = nil
		p.autoChosenVersion = 0
		s.versions.set(p)
	}
	for _, old := range s.chains.Values() {
		current := present.Chain(old.ID)
		if current == nil {
			continue
		}
		c := old.Clone()
		if old == current { // see shouldSwitchData
			c.Generation = placement.Generation(s.nextRevision())
		}
		if old.Content != nil && old.Content == current.Content {
			c.Content = &placement.Content{Version: s.nextRevision(), SHA256: current.Content.SHA256, Size: current.Content.Size}
			p := s.versions.cloneOf(c.ID)
			// An operator has yet to choose between this content and the other cluster's.
			p.addLostRange(lostRange{Before: s.versions.Restored})
			s.versions.set(p)
		}
		s.chains.Set(c.ID, c)
	}
}
