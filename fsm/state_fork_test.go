package fsm

import (
	"bytes"
	"fmt"
	"sync"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

func bytesOf(t *testing.T, v *View) []byte {
	t.Helper()
	var b bytes.Buffer
	if _, err := v.WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// A change on a fork must have the same effect as on the cluster, and must not reach the
// cluster, even if both run concurrently.
//
//race:sample
func TestFork(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	for i := range 200 {
		r.chain(placement.ChainID(fmt.Sprintf("c%03d", i)), spec(2), "a", "b")
	}
	r.chain("y", spec(1), "c")
	r.inventory("c", placement.ReportItem{Chain: "y", Epoch: r.holder("y", "c").Epoch, Phase: placement.ReportReady}, old("x", sha(1), 10))
	view := r.m.View()
	before := bytesOf(t, view)
	change := func(r *rig) {
		r.do(NewPutChain("x", spec(1)))
		r.ready("x", "c")
		for i := range 200 {
			id := placement.ChainID(fmt.Sprintf("c%03d", i))
			r.do(r.move(placement.CauseBalance, id, "a", "c"))
			r.ready(id, "c")
		}
	}
	var forks sync.WaitGroup
	tried := make([]*rig, 2)
	for i := range tried {
		forks.Go(func() {
			tried[i] = &rig{TB: t, m: view.Fork().m, now: r.now, term: r.term}
			change(tried[i])
		})
	}
	change(r)
	forks.Wait()
	if !bytes.Equal(before, bytesOf(t, view)) {
		t.Error("the fork changed its original view")
	}
	want := r.m.View()
	for _, f := range tried {
		got := f.m.View()
		if got.Revision != want.Revision || got.OpenMoves != want.OpenMoves || got.Usage("c") != want.Usage("c") || got.OrphanCount() != 0 {
			t.Errorf("the fork is at revision %d, %+v, %+v; the cluster at %d, %+v, %+v", got.Revision, got.OpenMoves, got.Usage("c"), want.Revision, want.OpenMoves, want.Usage("c"))
		}
		want.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
			if is := got.Chain(id); is == nil || fmt.Sprintf("%+v", is.Holders) != fmt.Sprintf("%+v", c.Holders) {
				t.Errorf("chain %s: %+v, want %+v", id, is, c)
				return false
			}
			return true
		})
		held := 0
		got.ChainsOn("c", func(*placement.Chain, *placement.Holder) bool { held++; return true })
		if held != 202 {
			t.Errorf("the fork finds %d chains on node c, want 202", held)
		}
	}
}

// ReportedChains lists copies by chain, from any start, even if one id is a prefix of
// another.
func TestReportedChains(t *testing.T) {
	r := newRig(t, "a", "b")
	r.report("a", true, old("x", sha(1), 1), old("x-1", sha(1), 1), old("y", sha(1), 1))
	r.report("b", true, old("x", sha(1), 1), old("z", sha(1), 1))
	for first, want := range map[placement.ChainID]string{
		"": "x:2 x-1:1 y:1 z:1 ", "x": "x:2 x-1:1 y:1 z:1 ", "x\x00": "x-1:1 y:1 z:1 ", "y": "y:1 z:1 ", "z\x00": "",
	} {
		got := ""
		r.m.View().ReportedChains(first, func(id placement.ChainID, copies []UnlistedCopy) bool {
			got += fmt.Sprintf("%s:%d ", id, len(copies))
			return true
		})
		if got != want {
			t.Errorf("from %q: %q, want %q", first, got, want)
		}
	}
	n := 0
	r.m.View().ReportedChains("", func(placement.ChainID, []UnlistedCopy) bool { n++; return n < 2 })
	if n != 2 {
		t.Errorf("visited %d chains, want 2", n)
	}
}
