package fsm

import (
	"cmp"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Revisions compare only within one origin: the cluster whose counter a state continues
// (docs/internals/rules.md#s38).

// Origins returns the ids of the clusters whose copies are this one's own, for a node that has been in the
// clusters with the given ids, the present one first. New copies are made under the first id of the result.
func (v *View) Origins(ids []string) []string {
	if v.FeatureLevel < feature.Steady && v.past.Lost != 0 {
		return ids // the state does not record which of them it continues
	}
	return []string{cmp.Or(v.past.Origin, ids[0])}
}

// keepOrigin records that a restored state continues the counter of the saved one.
func (s *state) keepOrigin(present *View, from origin, savedOrigin, savedLineage string) {
	if s.level < feature.Steady {
		return
	}
	s.past.Origin = savedOrigin
	if from != ownSnapshot {
		s.past.Lineage = savedLineage
	}
	if from != ownLog && savedOrigin != cmp.Or(present.past.Origin, present.ClusterID) {
		s.separateNumbers(present)
	}
}

// separateNumbers keeps the numbers of the present cluster apart from those of a restored state of another origin.
// What the present cluster has made counts as made after the restore, so nothing on a disk can be newer.
func (s *state) separateNumbers(present *View) {
	for _, id := range mapOf(s.past.byChain).Keys() {
		p := s.past.edit(id)
		p.gaps = nil
		p.refused = nil
		p.chosen = 0
		s.past.set(p)
	}
	for _, old := range s.chains.Values() {
		is := present.Chain(old.ID)
		if is == nil {
			continue
		}
		c := old.Clone()
		if old == is { // see continues
			c.Generation = placement.Generation(s.nextRevision())
		}
		if old.Content != nil && old.Content == is.Content {
			c.Content = &placement.Content{Version: s.nextRevision(), SHA256: is.Content.SHA256, Size: is.Content.Size}
			p := s.past.edit(c.ID)
			p.addGap(gap{Before: s.past.Restored}) // nobody has chosen between this and the other cluster's contents
			s.past.set(p)
		}
		s.chains.Set(c.ID, c)
	}
}
