package fsm

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// W20 and O3: a stretched lease follows lease_ttl, and expiry waits for it until the leader has seen it end.
func TestStretchLeases(t *testing.T) {
	newRigAt(t, feature.Stretch-1).refuses(placement.Unsupported, &StretchLeases{On: true})
	stretched := map[time.Duration]time.Duration{5 * time.Second: 15 * time.Second, time.Minute: 70 * time.Second}
	for set, want := range stretched {
		r := newRig(t)
		r.do(&StretchLeases{On: true})
		cfg := r.m.View().Config
		cfg.LeaseTTL = set
		r.do(NewPutConfig(cfg))
		saved, err := ReadSnapshot(bytes.NewReader(r.bytes()))
		if err != nil || saved.LeaseTTL() != want || saved.LeaseMax != want {
			t.Fatalf("with %v, a snapshot has leases of %v and at most %v: %v", set, saved.LeaseTTL(), saved.LeaseMax, err)
		}
		r.do(&StretchLeases{})
		endedAt := r.m.View().ConfigGeneration
		r.do(&StretchLeases{On: true})
		r.do(&StretchLeases{})
		r.batch(Batch{ConfigAt: endedAt, Ops: []Op{{Actor: actor, Reason: "test", Body: &SettleLeases{TTL: set}}}})
		if v := r.m.View(); v.LeaseTTL() != set || v.LeaseMax != want {
			t.Errorf("with %v, leases last %v and at most %v after the stretch", set, v.LeaseTTL(), v.LeaseMax)
		}
	}
}

// W6: the lost end of a log may have stretched the leases of a large fleet, so a recovery assumes that.
func TestRecoveryAssumesStretch(t *testing.T) {
	for workers, want := range map[int]time.Duration{3: 5 * time.Second, stretchWorkersMin: 15 * time.Second} {
		r := newRig(t)
		r.do(&PutPool{Pool: "p", Slots: 1})
		for i := range workers {
			r.join("p", fmt.Sprint("w", i))
		}
		r.restoreOver(r.bytes(), "recovered")
		if v := r.m.View(); !v.PoolsHeld || v.LeaseMax != want || v.LeaseTTL() != want {
			t.Errorf("with %d workers, leases last %v and at most %v", workers, v.LeaseTTL(), v.LeaseMax)
		}
	}
}
