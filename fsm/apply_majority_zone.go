package fsm

import "github.com/holdfast-cluster/holdfast/internal/feature"

// SetMajorityZone records which zone has most of the votes before a stopping voter hands over its vote. If the zone
// loses that majority, any later leader gives it back (docs/internals/rules.md#s16). Added in feature level 15.
type SetMajorityZone struct {
	Zone *string `cbor:"1,keyasint"` // nil clears the record; "" is the zone of the nodes that name none
}

func (*SetMajorityZone) kind() opKind { return opSetMajorityZone }

func (t *tx) setMajorityZone(b *SetMajorityZone) Result {
	if t.level < feature.MajorityZone {
		return t.needsUpgrade("recording the zone of the majority")
	}
	t.majorityZone = b.Zone
	return Result{}
}

// MajorityZone returns the zone that [SetMajorityZone] has recorded, and whether there is one.
func (v *View) MajorityZone() (zone string, ok bool) {
	if v.majorityZone == nil {
		return "", false
	}
	return *v.majorityZone, true
}
