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

// The zone belongs to the present voters, so a backup does not bring its own.
func TestRestoreKeepsMajorityZone(t *testing.T) {
	r := newRigAt(t, feature.MajorityZone)
	r.do(&SetMajorityZone{Zone: new("a")})
	backup := r.bytes()
	r.do(&SetMajorityZone{Zone: new("b")})
	var restored bytes.Buffer
	if err := Rewrite(bytes.NewReader(backup), r.m.View(), "later", &restored); err != nil {
		t.Fatal(err)
	}
	v, err := ReadSnapshot(&restored)
	if err != nil {
		t.Fatal(err)
	}
	if zone, _ := v.MajorityZone(); zone != "b" {
		t.Errorf("the zone is %q, want b", zone)
	}
}
