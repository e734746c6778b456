package fsm

import (
	"slices"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

// The chains that have a pool's default follow a change of it, the others keep their own, and an operation
// without settings resets none.
func TestDefaultsOfAPool(t *testing.T) {
	r := newRig(t)
	ssd, fast := []string{"ssd"}, []string{"fast"}
	r.do(PutPool{Pool: "p", Slots: 1}.WithSettings(placement.PoolSettings{Weight: 5, Require: ssd}))
	r.do(NewPutChain("plain", placement.Spec{Pool: "p"}))
	r.do(NewPutChain("own", placement.Spec{Pool: "p", Weight: 7, Require: []string{"gpu"}}))
	r.do(PutPool{Pool: "p", Slots: 1}.WithSettings(placement.PoolSettings{Weight: 6, Require: fast, Prefer: ssd}))
	r.do(&PutPool{Pool: "p", Slots: 1, ChainsMax: 9})
	for id, want := range map[placement.ChainID]placement.Spec{
		"p-0":   {Weight: 6, Require: fast},
		"plain": {Weight: 6, Require: fast},
		"own":   {Weight: 7, Require: []string{"gpu"}},
	} {
		got := r.m.View().Chain(id).Spec
		if got.Weight != want.Weight || !slices.Equal(got.Require, want.Require) || !slices.Equal(got.Prefer, ssd) {
			t.Errorf("%s has %+v", id, got)
		}
	}
	if got := r.m.View().Pool("p").Policy(); got.Weight != 6 {
		t.Errorf("the settings are %+v", got)
	}
	bad := placement.PoolSettings{Require: []string{"a>b"}}
	r.says(placement.Invalid, "require: ", PutPool{Pool: "p", Slots: 1}.WithSettings(bad))
}

// Servers of the release must get the same state from each entry that they can read.
func TestPoolSettingsNeedTheirLevel(t *testing.T) {
	r := newRigAt(t, placement.PoolSettingsLevel-1)
	r.do(&PutPool{Pool: "p", Slots: 1})
	w := r.join("p", "a")
	r.join("p", "b")
	r.give(w, "p-0")
	r.says(placement.Invalid, "require: ", NewPutChain("c", placement.Spec{Pool: "p", Require: []string{"ssd"}}))
	r.says(placement.Invalid, "cause: ", &HandOver{Chain: "p-0", Cause: placement.YieldLeaving})
	for _, body := range []Body{
		PutPool{Pool: "p", Slots: 1}.WithSettings(placement.PoolSettings{WorkersMin: 2}),
		&JoinPool{Pool: "p", Process: processOf("c"), Weight: 2},
		&ResizeWorker{Session: w, Weight: 2},
		&SetWorkerCondition{w, placement.WorkerNotReady, "why"},
		&SetWorkerEligibility{Pool: "p", Session: w, Eligibility: placement.Cordoned},
		&EvictWorker{"p", w},
		&RegrantChains{w, r.held("p-0")},
		&RecordCrash{Session: w},
	} {
		r.says(placement.Unsupported, "upgraded", body)
	}
}
