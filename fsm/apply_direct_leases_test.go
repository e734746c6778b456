package fsm

import (
	"bytes"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

func continuing(desired, acks int) placement.Spec {
	spec := withAcks(desired, acks)
	spec.OnSilence = placement.SilenceContinue
	return spec
}

// R11: on_silence continue needs replicas that confirm, and servers that know it.
func TestOnSilenceIsRefused(t *testing.T) {
	r := adapterRig(t, Level)
	r.refuses(placement.Invalid, NewPutChain("db", continuing(3, 0)))
	r.refuses(placement.Invalid, NewPutChain("db", placement.Spec{OnSilence: placement.SilenceContinue}))
	r.refuses(placement.Invalid, NewPutChain("db", placement.Spec{Acks: new(1), OnSilence: "go on"}))
	adapterRig(t, placement.ReplicationLevel).refuses(placement.Unsupported, NewPutChain("db", continuing(3, 1)))
}

// R11: the state has the longest direct renewal that a token may have got, whatever has been set since.
func TestDirectTTLOnlyGrowsUnderAToken(t *testing.T) {
	r := primaryRig(t)
	wants := func(ttl time.Duration) {
		t.Helper()
		if got := r.replication().DirectTTL; got != ttl {
			t.Fatalf("direct renewals last at most %v, want %v", got, ttl)
		}
	}
	setLease := func(ttl time.Duration) {
		cfg := r.m.View().Config
		cfg.LeaseTTL = ttl
		r.do(NewPutConfig(cfg))
	}
	setLease(10 * time.Second)
	wants(0)
	r.do(NewPutChain("db", continuing(3, 1)))
	wants(10 * time.Second)
	setLease(20 * time.Second)
	wants(20 * time.Second)
	setLease(5 * time.Second)
	r.do(NewPutChain("db", withAcks(3, 1)))
	r.endPrimary()
	wants(20 * time.Second)
	r.do(r.primary("b", "b 7/1", "c 7/1"))
	wants(0)
}

// R11: a restore leaves the primary as it is, and so must leave what that does without a leader.
func TestRestoreKeepsOnSilence(t *testing.T) {
	r := primaryRig(t)
	var saved bytes.Buffer
	if _, err := r.m.View().WriteTo(&saved); err != nil {
		t.Fatal(err)
	}
	r.do(NewPutChain("db", continuing(3, 1)))
	r.restoreOver(saved.Bytes(), r.m.View().ClusterID)
	if spec := r.is("db").Spec; !spec.Continues() || r.replication().DirectTTL == 0 {
		t.Errorf("the chain has %+v and %+v", spec, r.replication())
	}
}
