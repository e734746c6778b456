package fsm

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// withForeignVersion returns disks on which a late inventory of node a has called the copy of a kept version foreign.
func withForeignVersion(t *testing.T, level int) *disks {
	t.Helper()
	d := newDisks(t, level)
	early := d.m.View()
	d.capable("d", nil)
	d.do(&DeleteChain{Chain: "x"})
	d.chain("x", spec(1), "d")
	d.held["a"][0].Foreign = true
	d.do(&Report{
		Node: "a", Lineage: early.Lineage, Incarnation: early.Node("a").Incarnation, Revision: early.Revision,
		Inventory: true, Items: d.held["a"],
	})
	if !slices.Contains(d.is("x").Foreign, "a") {
		t.Fatalf("the foreign copy is not recorded: %+v", d.is("x"))
	}
	return d
}

// S28: after a version with a foreign copy has ended, a server that starts from a snapshot agrees with the others. If
// an older level has let them differ, the upgrade makes them agree.
func TestS28ForeignNodesAfterVersionEnds(t *testing.T) {
	purge := func(d *disks) { d.do(&PurgeVersions{Chain: "x"}) }
	expire := func(d *disks) { d.pass(d.m.View().Config.DeleteGrace + time.Second) }
	for _, tc := range []struct {
		name  string
		level int
		end   func(*disks)
	}{
		{"purged", Level, purge},
		{"expired", Level, expire},
		{"purged before the upgrade", feature.ForeignNodes - 1, purge},
	} {
		t.Run(tc.name, func(t *testing.T) {
			running := withForeignVersion(t, tc.level)
			restored := withForeignVersion(t, tc.level)
			tc.end(running)
			tc.end(restored)
			if err := restored.m.Restore(bytes.NewReader(running.bytes())); err != nil {
				t.Fatal(err)
			}
			if tc.level < Level {
				running.do(&RaiseLevel{Level: Level})
				restored.do(&RaiseLevel{Level: Level})
			}
			got, want := restored.is("x"), running.is("x")
			if !slices.Equal(got.Foreign, want.Foreign) || got.Revision != want.Revision {
				t.Errorf("a restored server has %+v, and the others have %+v", got, want)
			}
		})
	}
}

// S29: a chain with one copy is reverted to the content of a deleted chain that had three. Before a spare copy is
// deleted, the remaining one is verified. If that is damaged, the spare copy takes its place.
func TestS29RevertVerifiesOnlyCopy(t *testing.T) {
	d := newDisks(t, Level)
	d.do(&DeleteChain{Chain: "x"})
	d.do(NewPutChain("x", spec(1)))
	d.do(&RevertChain{Chain: "x", SHA256: sha(1)})
	d.ready("x", "a")
	d.list("b")
	discards := d.m.View().Tasks("b").Discard
	if len(discards) != 1 || discards[0].Successor.Node != "a" {
		t.Fatalf("node b must discard %+v, want one copy after it has verified that of node a", discards)
	}
	d.report("b", false, placement.ReportItem{
		Chain: "x", Epoch: discards[0].Epoch, Phase: placement.ReportKept, SHA256: sha(1), Successor: "a",
	})
	d.list("b")
	if tasks := d.m.View().Tasks("b"); len(tasks.Discard) > 0 || len(tasks.List) != 1 || !tasks.List[0].Adopt {
		t.Errorf("node b does not adopt its copy: %+v", tasks)
	}
}

// S1: a write overtakes the report that a node has adopted its existing copy. The state must not go on counting on that
// copy if it is gone, or a later chain with the same id would wait for it for ever.
func TestS1WriteDuringAdoption(t *testing.T) {
	existing := placement.ReportItem{
		Chain: "x", Epoch: 68, Phase: placement.ReportReady, Foreign: true,
		SHA256: strings.Repeat("e", 64), SizeBytes: 1,
	}
	for _, hasAdopted := range []bool{true, false} {
		r := newRig(t, "a")
		r.report("a", true, existing)
		r.do(NewPutChain("x", spec(1)))
		write := r.stored("x", 1, "a")
		r.do(write)
		written := placement.ReportItem{
			Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportReady, SHA256: write.SHA256,
		}
		if r.m.View().Tasks("a").WantInventory {
			held := []placement.ReportItem{written}
			if !hasAdopted {
				held = append(held, existing)
			}
			r.report("a", true, held...)
		}
		if isListed := r.m.View().HasUnlisted("a", "x"); isListed == hasAdopted {
			t.Errorf("the node has adopted its copy: %t; the state lists it: %t", hasAdopted, isListed)
		}
	}
}

// S29: a chain is deleted before its node has adopted the existing copy, which therefore remains an orphan. An undelete
// takes that copy. Without it the undelete is refused, although another node was waiting to pull it.
func TestS29DeletionDuringAdoption(t *testing.T) {
	existing := foreignFile(1)
	deleted := func(t *testing.T) *rig {
		r := newRig(t, "a", "b")
		r.emptyReady("a", "b")
		r.do(NewPutChain("x", spec(1)))
		r.do(r.assign("x", "a"))
		r.do(r.stored("x", 2, "a"))
		r.report("b", true, existing)
		r.do(&RevertChain{Chain: "x", SHA256: existing.SHA256})
		r.do(&DeleteChain{Chain: "x"})
		r.report("b", true, existing, foreignFile(3))
		return r
	}
	t.Run("kept", func(t *testing.T) {
		r := deleted(t)
		r.do(&UndeleteChain{Chain: "x"})
		if r.is("x").SHA256() != existing.SHA256 || !r.m.View().Adopts("b", "x") {
			t.Errorf("the chain does not adopt the copy on b: %+v", r.is("x"))
		}
	})
	t.Run("purged", func(t *testing.T) {
		r := deleted(t)
		r.do(&PurgeOrphan{Node: "b", Chain: "x"})
		r.refuses(placement.LastCopy, &UndeleteChain{Chain: "x"})
	})
	t.Run("only another content is left", func(t *testing.T) {
		r := deleted(t)
		r.report("b", true, foreignFile(3))
		r.refuses(placement.LastCopy, &UndeleteChain{Chain: "x"})
	})
}

// S29: the built-in store s has pulled the content from a runner, but not yet reported it. That runner is lost, another
// one adopts its own copy, and the chain is deleted.
func TestS29DeletionWhileRunnerAdopts(t *testing.T) {
	r := newRig(t, "r1", "r2", "s")
	r.emptyReady("s")
	r.report("s", true)
	r.report("r1", true, foreignFile(1))
	r.do(NewPutChain("x", spec(2)))
	r.ready("x", "r1")
	r.do(r.assign("x", "s"))
	pulled := fileOf(1, r.holder("x", "s").Epoch, 0)
	r.observe("r1", placement.NodeDead)
	r.report("r2", true, foreignFile(1))
	if !r.m.View().Adopts("r2", "x") || r.is("x").Holder("s") == nil {
		t.Fatalf("the holders are %+v", r.is("x").Holders)
	}
	r.do(&DeleteChain{Chain: "x"})
	r.report("r2", true) // it had finished the adoption, and has deleted the copy
	r.report("s", true, pulled)
	if orders := r.m.View().Tasks("s").Discard; len(orders) > 0 {
		t.Errorf("s is to discard %+v", orders)
	}
	r.do(&UndeleteChain{Chain: "x"})
	if got := r.is("x").SHA256(); got != sha(1) {
		t.Errorf("the undeleted chain has the content %q", got)
	}
}

// S29: while a is down, a chain is reverted to a foreign copy on b, and deleted before b has adopted it. A restore
// brings the chain back with its last content, as an undelete does.
func TestS29RestoreAfterDeletionDuringAdoption(t *testing.T) {
	existing := foreignFile(1)
	r := newRig(t, "a", "b")
	r.emptyReady("a", "b")
	r.do(NewPutChain("x", spec(1)))
	r.do(r.assign("x", "a"))
	r.do(r.stored("x", 2, "a"))
	saved := r.bytes()
	r.do(r.stored("x", 3, "a"))
	r.report("b", true, existing)
	r.observe("a", placement.NodeDead)
	r.do(&RevertChain{Chain: "x", SHA256: existing.SHA256})
	r.do(&DeleteChain{Chain: "x"})
	r.report("b", true, existing)

	r.restoreFrom(saved)
	r.report("b", true, existing)
	if c := r.is("x"); c.SHA256() != existing.SHA256 || !r.m.View().Adopts("b", "x") {
		t.Errorf("the chain has write %s and the holders %s", c.SHA256()[63:], r.picture("x"))
	}
}
