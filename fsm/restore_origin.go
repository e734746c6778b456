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
	if v.FeatureLevel < feature.Steady && v.past.Lost != 0 {
		return ids // the state does not record which of them it continues
	}
	return []string{cmp.Or(v.past.Origin, ids[0])}
}

// keepOrigin records that a restored state continues the counter of the saved one.
func (s *state) keepOrigin(present *View, from restoreKind, savedOrigin, savedLineage string) {
	if s.level < feature.Steady {
		return
	}
	s.past.Origin = savedOrigin
	if from != ownSnapshot {
		s.past.Lineage = savedLineage
	}
	if from != ownLog && savedOrigin != cmp.Or(present.past.Origin, present.ClusterID) {
		s.renumberPresent(present)
	}
}

// renumberPresent is called when a restore changes the origin, so that the two states' revisions cannot be
// compared. It gives the present cluster's contents and databases new revisions. They then count as made
// after the restore, and no old copy on a disk can look newer.
func (s *state) renumberPresent(present *View) {
	for _, id := range mapOf(s.past.byChain).Keys() {
		p := s.past.edit(id)
		p.gaps = nil
		p.refused = nil
		p.autoChosen = 0
		s.past.set(p)
	}
	for _, old := range s.chains.Values() {
		is := present.Chain(old.ID)
		if is == nil {
			continue
		}
		c := old.Clone()
		if old == is { // see shouldSwitchData
			c.Generation = placement.Generation(s.nextRevision())
		}
		if old.Content != nil && old.Content == is.Content {
			c.Content = &placement.Content{Version: s.nextRevision(), SHA256: is.Content.SHA256, Size: is.Content.Size}
			p := s.past.edit(c.ID)
			p.addGap(versionGap{Before: s.past.Restored}) // nobody has chosen between this and the other cluster's contents
			s.past.set(p)
		}
		s.chains.Set(c.ID, c)
	}
}
