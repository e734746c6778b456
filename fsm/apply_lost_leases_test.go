package fsm

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The losses of a pool outlast a change of its settings and a snapshot. Invalid ones change nothing.
func TestW22SetLosses(t *testing.T) {
	r, w := scoredRig(t)
	want := &placement.Losses{
		Lapsing: 1, Lapses: []placement.Lapse{{Session: w[0], Name: "a", Count: 2, Last: 5}},
		Missing: 2, MissingNames: []string{"d"}, MissingSince: 7,
	}
	r.do(NewSetLosses("p", want))
	r.refuses(placement.Invalid, NewSetLosses("p", &placement.Losses{Missing: -1}))
	r.refuses(placement.Invalid, NewSetLosses("p", &placement.Losses{MissingNames: []string{"a\n"}}))
	r.refuses(placement.UnknownPool, NewSetLosses("q", want))
	r.do(PutPool{Pool: "p", Slots: 1}.WithSettings(placement.PoolSettings{}))
	if err := r.m.Restore(bytes.NewReader(r.bytes())); err != nil {
		t.Fatal(err)
	}
	if got := r.m.View().Pool("p").Losses; !reflect.DeepEqual(got, want) {
		t.Errorf("the pool has %+v, want %+v", got, want)
	}
	newRigAt(t, feature.Steady-1).refuses(placement.Unsupported, NewSetLosses("p", want))
}
