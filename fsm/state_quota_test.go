package fsm

import (
	"bytes"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

const foundedLineage = "0f8fad5b-d9cb-869f-a165-70867728950e"

func memoryOf(bytes float64) placement.Capabilities {
	return placement.Capabilities{{Key: placement.CapabilityMemoryBytes, Number: bytes, IsNumber: true}}
}

// labelled returns a spec that no other chain shares, with n labels whose values have that length.
func labelled(id, n, length int) placement.Spec {
	s := placement.Spec{Desired: 3, SizeBytes: int64(id)}
	for i := range n {
		s.Labels = append(s.Labels, placement.Label{Key: fmt.Sprintf("key-%02d", i), Value: strings.Repeat("x", length)})
	}
	return s
}

// fill puts n chains in one operation, and returns how many were accepted.
func (r *rig) fill(prefix string, n int) (accepted int) {
	r.Helper()
	var many PutChains
	for i := range n {
		many.Items = append(many.Items, *NewPutChain(placement.ChainID(fmt.Sprintf("%s%03d", prefix, i)), spec(3)))
	}
	for _, code := range r.do(&many).Items {
		if code == placement.Accepted {
			accepted++
		} else if code != placement.QuotaExceeded {
			r.Fatalf("an item was refused with %s", code)
		}
	}
	return accepted
}

// At the quota, only new chains and larger specs are refused, also within a batch, and a deletion makes room.
func TestS34Quota(t *testing.T) {
	r := newRig(t, "a", "b")
	r.chain("kept", labelled(0, 2, 100), "a")
	r.configure(func(c *placement.Config) { c.StateQuota = 16 << 10 })
	if n, z := r.fill("c", 100), r.m.View().Size(); n == 0 || n == 100 || z.Bytes > z.QuotaBytes {
		t.Fatalf("%d chains were accepted, and the size is %+v", n, z)
	}
	r.do(&DeleteChain{Chain: "c000"})
	if n := r.fill("d", 2); n != 1 {
		t.Errorf("a deletion made room for %d chains, want 1", n)
	}

	r.configure(func(c *placement.Config) { c.StateQuota = placement.QuotaMin })
	r.refuses(placement.QuotaExceeded, NewPutChain("new", spec(1)))
	r.refuses(placement.QuotaExceeded, NewPutChain("kept", labelled(0, 2, 101)))
	r.do(NewPutChain("kept", labelled(1, 2, 100)))
	r.do(NewPutChain("kept", labelled(1, 1, 100)))
	r.do(r.assign("kept", "b"))
	r.ready("kept", "b")
	r.start("c", "disk-c", "run-1")
	r.do(&DeleteChain{Chain: "c001"})
	r.do(&UndeleteChain{Chain: "c001"})

	restored := New()
	if err := restored.Restore(bytes.NewReader(r.bytes())); err != nil {
		t.Fatal(err)
	}
	for name, v := range map[string]*View{"restored": restored.View(), "forked": r.m.View().Fork().View()} {
		if got, want := v.Size(), r.m.View().Size(); got != want {
			t.Errorf("%s: %+v, want %+v", name, got, want)
		}
	}
}

// Creating and deleting chains for ever does not grow the state for ever.
func TestS34DeletedChainsCount(t *testing.T) {
	r := newRig(t, "a")
	r.configure(func(c *placement.Config) { c.StateQuota = 16 << 10 })
	for i := 0; r.fill(fmt.Sprint("c", i), 1) == 1; i++ {
		if r.do(&DeleteChain{Chain: placement.ChainID(fmt.Sprint("c", i, "000"))}); i == 100 {
			t.Fatalf("100 deleted chains fit into %+v", r.m.View().Size())
		}
	}
	r.do(&PurgeChain{Chain: "c0000"})
	r.do(&PurgeChain{Chain: "c1000"})
	if r.fill("d", 1) != 1 {
		t.Error("purging made no room")
	}
}

// Only a cluster that was bootstrapped with the quota enforces it unasked. It follows the smallest server.
func TestS34WhoEnforces(t *testing.T) {
	for _, c := range []struct {
		lineage  string
		levels   []int
		enforced bool
	}{
		{foundedLineage, []int{Level}, true},
		{foundedLineage, []int{8, Level}, false},
		{"0f8fad5b-d9cb-469f-a165-70867728950e", []int{Level}, false},
	} {
		r := &rig{TB: t, m: New(), now: 1, term: 1}
		r.do(&Genesis{ClusterID: "c", Name: "c", Lineage: c.lineage})
		for _, level := range c.levels {
			r.do(&RaiseLevel{level})
		}
		for id, memory := range map[placement.NodeID]float64{"a": 1 << 30, "b": 80 << 10, "c": 0} {
			r.start(id, "disk-"+string(id), "run-1")
			r.capable(id, memoryOf(memory))
		}
		r.do(NewPutConfig(placement.DefaultConfig()))
		n, z := r.fill("c", 50), r.m.View().Size()
		if z.Enforced != c.enforced || z.QuotaBytes != 16<<10 || z.Server != "b" || (n < 50) != c.enforced {
			t.Errorf("%+v: %d chains were accepted, and the size is %+v", c, n, z)
		}
	}
}

// A restore of an older snapshot leaves only the warning, and a state that cannot fit is not read.
func TestS34Restore(t *testing.T) {
	old, r := newRigAt(t, 8, "a"), newRig(t, "a")
	old.fill("c", 50)
	r.configure(func(c *placement.Config) { c.StateQuota = placement.QuotaAuto })
	for memory, fits := range map[float64]bool{64 << 10: false, 160 << 10: true} {
		r.capable("a", memoryOf(memory))
		if _, err := ReadSnapshotFor(r.m.View(), bytes.NewReader(old.bytes())); (err == nil) != fits {
			t.Errorf("with %v bytes of memory: %v", memory, err)
		}
	}
	var out bytes.Buffer
	if err := Rewrite(bytes.NewReader(old.bytes()), r.m.View(), foundedLineage, &out); err != nil {
		t.Fatal(err)
	}
	if v, err := ReadSnapshot(&out); err != nil || v.Size().Enforced || v.Size().QuotaBytes == 0 {
		t.Errorf("the restored state has %+v, %v", v.Size(), err)
	}
}

// The estimate is at least what chains take on the heap, and less than three times that. Apply depends on it, so
// its values must not change either.
func TestS34EstimateFollowsTheHeap(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	for _, c := range []struct{ chains, labels, length, each int }{{2000, 0, 0, 1206}, {400, 64, 1, 4726}, {100, 64, 256, 22070}} {
		r := newRig(t, "a")
		before := heap()
		for i := range c.chains {
			r.do(NewPutChain(placement.ChainID(fmt.Sprintf("%06d", i)), labelled(i, c.labels, c.length)))
		}
		taken, estimate := heap()-before, r.m.View().Size().Bytes
		if estimate != int64(c.chains*c.each) || estimate < taken || estimate > 3*taken {
			t.Errorf("%+v: the estimate is %d bytes, and the heap has grown by %d", c, estimate, taken)
		}
	}
}
