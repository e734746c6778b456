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
	if b.On != t.owners.stretched {
		t.owners.stretched = b.On
		t.raiseLeaseMax()
		t.bumpConfigGen()
	}
	return Result{}
}

// stretchWorkersMin is the number of workers from which a restore assumes that leases were stretched. It is
// half the number from which a leader stretches them.
const stretchWorkersMin = 100

// mayHaveStretched reports whether leases may have been stretched after the last entry that a saved state has.
func (s *state) mayHaveStretched(from restoreKind) bool {
	return from != ownSnapshot && s.level >= feature.Stretch && s.pools.workers.Len() >= stretchWorkersMin
}
