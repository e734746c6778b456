package fsm

import (
	"slices"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Keys with a prefix are refused below their level, as older builds do. A node can join without them, and
// needs a second announcement only when the level has risen.
func TestPrefixedKeysNeedTheirLevel(t *testing.T) {
	r := newRigAt(t, placement.QuotaLevel-1, "a")
	n := *r.m.View().Node("a")
	n.FeatureLevel, n.Labels = Level, placement.Labels{{Key: "disk", Value: "ssd"}, {Key: "example.com/tier", Value: "gold"}}
	n.Capabilities = placement.Capabilities{{Key: "example.com/gpu", Number: 2, IsNumber: true}}
	whole, chain := NewAnnounce(&n), NewPutChain("c", placement.Spec{Require: []string{"example.com/gpu>1"}})
	r.refuses(placement.Unsupported, chain)
	r.refuses(placement.Invalid, whole)
	part := whole.AtLevel(placement.QuotaLevel - 1)
	r.do(part)
	if got := r.m.View().Node("a"); !slices.Equal(got.Labels, n.Labels[:1]) || !part.RecordedIn(got) || whole.RecordedIn(got) {
		t.Errorf("below the level, the state has %+v", got)
	}
	r.do(&RaiseLevel{placement.QuotaLevel})
	r.do(whole)
	r.do(chain)
	if got := r.m.View().Node("a"); !whole.RecordedIn(got) || !got.Matches("example.com/tier=gold") || !got.Matches("example.com/gpu>1") {
		t.Errorf("at the level, the state has %+v", got)
	}
}
