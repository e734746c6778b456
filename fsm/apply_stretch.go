package fsm

import "github.com/holdfast-cluster/holdfast/internal/feature"

// StretchLeases makes all leases longer because the servers are at their limit, or ends that
// (docs/internals/rules.md#w20).
type StretchLeases struct {
	On bool `cbor:"1,keyasint,omitempty"`
}

func (*StretchLeases) kind() opKind { return opStretchLeases }

// stretchLeases counts as a change of the configuration, so that [SettleLeases] cannot overlook it.
func (t *tx) stretchLeases(b *StretchLeases) Result {
	if t.level < feature.Stretch {
		return t.tooEarly("stretching leases")
	}
	if b.On != t.owners.stretched {
		t.owners.stretched = b.On
		t.leaseChanged()
		t.touchConfig()
	}
	return Result{}
}

// stretchLikely is half the number of workers from which a leader stretches leases.
const stretchLikely = 100

// mayHaveStretched reports whether leases may have been stretched after the last entry that a saved state has.
func (s *state) mayHaveStretched(from origin) bool {
	return from != ownSnapshot && s.level >= feature.Stretch && s.pools.workers.Len() >= stretchLikely
}
