package fsm

import (
	"github.com/holdfast-cluster/holdfast/placement"
)

// specCache is a cache that lets chains with equal specs share one. It has one slot per hash,
// so its size is fixed. A spec that collides with another replaces it.
type specCache [1024]*placement.Spec

// intern returns a spec equal to s, which other chains may use too.
func (p *specCache) intern(s *placement.Spec) *placement.Spec {
	place := &p[specHash(s)%uint64(len(p))]
	if *place == nil || !(*place).Equal(s) {
		*place = s
	}
	return *place
}

// specHash returns the FNV-1a hash of the fields in which specs usually differ.
func specHash(s *placement.Spec) uint64 {
	h := uint64(14695981039346656037)
	mix := func(x uint64) { h = (h ^ x) * 1099511628211 }
	text := func(t string) {
		for i := range len(t) {
			mix(uint64(t[i]))
		}
	}
	for _, n := range []int64{int64(s.Desired), int64(s.MinReady), int64(s.MaxPerZone), s.SizeBytes, s.Weight} {
		mix(uint64(n)) //nolint:gosec // any bits will do
	}
	for _, l := range s.Labels {
		text(l.Key)
		text(l.Value)
	}
	for _, list := range [][]string{s.Require, s.Prefer, s.AntiAffinity, s.Colocate, s.Near} {
		for _, expr := range list {
			text(expr)
		}
	}
	for _, r := range s.Uses {
		text(r.Name)
		mix(uint64(r.Amount)) //nolint:gosec // any bits will do
	}
	if s.Acks != nil {
		mix(uint64(*s.Acks) + 1) //nolint:gosec // any bits will do
	}
	text(string(s.Policy))
	text(string(s.Isolate))
	text(string(s.Pool))
	return h ^ h>>32
}
