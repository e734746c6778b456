package fsm

import (
	"bytes"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The log and a snapshot both tell the zone without a name from no zone.
func TestSetMajorityZone(t *testing.T) {
	newRigAt(t, feature.MajorityZone-1).refuses(placement.Unsupported, &SetMajorityZone{Zone: new("a")})
	r := newRigAt(t, feature.MajorityZone)
	for i, want := range []*string{new("a"), new(""), nil} {
		r.do(&SetMajorityZone{Zone: want})
		restored := New()
		if err := restored.Restore(bytes.NewReader(r.bytes())); err != nil {
			t.Fatal(err)
		}
		if zone, ok := restored.View().MajorityZone(); ok != (want != nil) || (ok && zone != *want) {
			t.Errorf("after operation %d: zone %q, recorded: %t", i, zone, ok)
		}
	}
}
