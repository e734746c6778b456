package fsm

import "github.com/holdfast-cluster/holdfast/internal/feature"

// StretchLeases lengthens all leases while the servers are overloaded, or returns them to normal
// (docs/internals/rules.md#w20).
type StretchLeases struct {
	On bool `cbor:"1,keyasint,omitempty"`
}

func (*StretchLeases) kind() opKind { return opStretchLeases }

// stretchLeases turns longer leases on or off. It advances the configuration's generation, so that a
// [SettleLeases] that was prepared earlier is refused.
func (t *tx) stretchLeases(b *StretchLeases) Result {
	if t.level < feature.Stretch {
		return t.needsUpgrade("stretching leases")
	}
	if b.On != t.owners.leasesStretched {
		t.owners.leasesStretched = b.On
		t.raiseLeaseMax()
		t.bumpConfigGen()
	}
	return Result{}
}

// stretchWorkersMin is the number of workers at which a restore assumes that [StretchLeases] was on. For
// safety, it is half the number that a leader requires.
const stretchWorkersMin = 100

// mayHaveStretchedLeases reports whether the leader may have lengthened leases in log entries that the
// saved state lacks.
func (s *state) mayHaveStretchedLeases(from restoreKind) bool {
	return from != ownSnapshot && s.level >= feature.Stretch && s.pools.workers.Len() >= stretchWorkersMin
}
