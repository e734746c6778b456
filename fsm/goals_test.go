package fsm

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/placement"
)

func cpus(n placement.Amount) placement.Resources {
	return placement.Resources{{Name: "cpu", Amount: n * placement.AmountOne}}
}

// goalsRig returns a cluster whose nodes have 4 cpu and 1000 bytes each. A node's id is its zone and
// its rack: a1, and a1x, are in rack 1 of zone a.
func goalsRig(t *testing.T, level int, nodes ...placement.NodeID) *rig {
	r := newRigAt(t, level, nodes...)
	for _, id := range nodes {
		n := *r.m.View().Node(id)
		n.Zone, n.Rack, n.Resources, n.LoadCapacity, n.CapacityBytes = string(id[:1]), string(id[1:2]), cpus(4), 2500, 1000
		r.do(NewAnnounce(&n))
	}
	return r
}

func (r *rig) uses(node placement.NodeID, want placement.Resources) {
	r.Helper()
	if diff := cmp.Diff(want, r.m.View().Used(node)); diff != "" {
		r.Errorf("used on %s (-want +got):\n%s", node, diff)
	}
}

func (r *rig) grows(id placement.ChainID, n placement.NodeID, size int64) {
	r.Helper()
	r.report(n, false, placement.ReportItem{Chain: id, Epoch: r.holder(id, n).Epoch, Phase: placement.ReportReady, SizeBytes: size})
}

// A named resource is taken when a copy is assigned and free when it is gone, and no decision or
// forced move may exceed it.
func TestS10NamedResources(t *testing.T) {
	r := goalsRig(t, Level, "a1", "b1", "c1")
	r.chain("big", placement.Spec{Desired: 1, Uses: cpus(3)}, "a1")
	r.chain("other", placement.Spec{Desired: 2, Uses: cpus(2)}, "b1")
	r.refuses(placement.OverCapacity, r.assign("other", "a1"))
	r.refuses(placement.OverCapacity, r.move(placement.CauseBalance, "big", "a1", "b1"))
	r.refuses(placement.OverCapacity, &Force{Chain: "big", To: "b1"})
	r.chain("rare", placement.Spec{Desired: 1, Uses: placement.Resources{{Name: "gpu", Amount: 1}}})
	r.refuses(placement.IneligibleTarget, r.assign("rare", "c1"))

	r.do(r.move(placement.CauseBalance, "big", "a1", "c1"))
	r.uses("c1", cpus(3))
	r.ready("big", "c1")
	r.refuses(placement.OverCapacity, r.assign("other", "a1"))
	r.dropped("big", "a1")
	r.uses("a1", nil)
	r.do(r.assign("other", "a1"))
}

// The target of an evict-first move is checked again when it gets its copy.
func TestRefillChecksAgain(t *testing.T) {
	for name, meanwhile := range map[string]func(*rig){
		"resources": func(r *rig) { r.chain("other", placement.Spec{Desired: 1, Uses: cpus(4)}, "c1") },
		"isolation": func(r *rig) {
			n := *r.m.View().Node("c1")
			n.Zone = "b"
			r.do(NewAnnounce(&n))
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := goalsRig(t, Level, "a1", "b1", "c1")
			r.chain("c", placement.Spec{Desired: 2, Uses: cpus(1), Isolate: placement.IsolateZone}, "a1", "b1")
			r.do(r.evict(placement.CauseBalance, "c", "a1", "c1"))
			r.dropped("c", "a1")
			meanwhile(r)
			refill := r.assign("c", "c1")
			refill.Decision.Move = r.is("c").Moves[0].ID
			if res := r.try(refill); res.Code != placement.OverCapacity && res.Code != placement.IneligibleTarget {
				t.Errorf("the refill was answered %q: %s", res.Code, res.Detail)
			}
		})
	}
}

// The totals follow a spec, even beyond the capacity, and are the same in a fork, after a restore and
// after an undelete. Earlier views keep theirs.
func TestUsesAreDerived(t *testing.T) {
	r := goalsRig(t, Level, "a1", "b1")
	r.chain("c", placement.Spec{Desired: 2, Uses: cpus(1)}, "a1", "b1")
	before := r.m.View()
	r.do(NewPutChain("c", placement.Spec{Desired: 2, Uses: cpus(9), Isolate: placement.IsolateRack}))
	r.uses("a1", cpus(9))

	fork := r.m.View().Fork()
	fork.Apply(Batch{Ops: []Op{{Body: NewPutChain("c", placement.Spec{Desired: 2, Uses: cpus(2)})}}})
	if diff := cmp.Diff([]placement.Resources{cpus(1), cpus(2)}, []placement.Resources{before.Used("a1"), fork.View().Used("a1")}); diff != "" {
		t.Errorf("in the earlier view and in the fork (-want +got):\n%s", diff)
	}
	r.restore()
	r.uses("b1", cpus(9))

	r.do(&DeleteChain{Chain: "c"})
	r.uses("a1", nil)
	r.restore()
	if s := r.do(&UndeleteChain{"c"}).Chain.Spec; s.Isolate != placement.IsolateRack || !reflect.DeepEqual(s.Uses, cpus(9)) {
		t.Errorf("the undeleted chain has %+v", s)
	}
}

// Copies that exist are adopted, although they exceed a capacity and share a zone.
func TestAdoptionIgnoresResourcesAndIsolation(t *testing.T) {
	r := goalsRig(t, Level, "a1", "a2")
	for _, n := range []placement.NodeID{"a1", "a2"} {
		r.inventory(n, placement.ReportItem{Chain: "c", Phase: placement.ReportReady, SHA256: sha(1), SizeBytes: 5, Foreign: true})
	}
	r.do(NewPutChain("c", placement.Spec{Desired: 2, Uses: cpus(9), Isolate: placement.IsolateZone}))
	r.uses("a1", cpus(9))
	r.uses("a2", cpus(9))
}

// No repair, move or forced move puts a copy beside one that stays, but a copy may move within its zone.
func TestS32Isolation(t *testing.T) {
	r := goalsRig(t, Level, "a1", "a1x", "a2", "b1", "c1")
	r.chain("racks", placement.Spec{Desired: 3, Isolate: placement.IsolateRack}, "a1", "b1")
	r.refuses(placement.IneligibleTarget, r.assign("racks", "a1x"))
	r.do(r.assign("racks", "a2"))

	r.chain("c", placement.Spec{Desired: 2, Isolate: placement.IsolateZone}, "a1")
	r.refuses(placement.IneligibleTarget, r.assign("c", "a2"))
	r.do(r.assign("c", "b1"))
	r.ready("c", "b1")
	r.refuses(placement.IneligibleTarget, r.move(placement.CauseBalance, "c", "b1", "a2"))
	r.refuses(placement.IneligibleTarget, r.evict(placement.CauseBalance, "c", "b1", "a2"))
	r.refuses(placement.IneligibleTarget, &Force{Chain: "c", From: "b1", To: "a2"})
	r.do(&Force{Chain: "c", To: "a2"}) // a1 can make way
	r.do(r.move(placement.CauseBalance, "c", "a1", "a2"))
}

// A move within a zone does not become a repair when another copy is lost, because both copies would
// then stay in that zone.
func TestS32MoveDoesNotBecomeRepair(t *testing.T) {
	for _, c := range []struct {
		to       placement.NodeID
		finished bool
		want     string
	}{
		{"a2", false, "a1:ready b1:ready+lost"},
		{"a2", true, "a1:ready a2:ready b1:ready+lost balance(a1→a2 waiting)"},
		{"c1", false, "a1:ready b1:ready+lost c1:pulling repair(→c1 pulling)"},
	} {
		r := goalsRig(t, Level, "a1", "a2", "b1", "c1")
		r.chain("c", placement.Spec{Desired: 2, Isolate: placement.IsolateZone}, "a1", "b1")
		r.do(r.move(placement.CauseBalance, "c", "a1", c.to))
		r.observe("b1", placement.NodeSuspect)
		if c.finished {
			r.ready("c", c.to)
		}
		r.loses("b1")
		r.wants("c", c.want)
	}
}

// A copy that grows counts with its size, and a new copy reserves as much. The planner hears of it,
// but the chain keeps its revision.
func TestS10Growth(t *testing.T) {
	r := goalsRig(t, Level, "a1", "b1", "c1")
	r.chain("c", placement.Spec{Desired: 1, SizeBytes: 100}, "a1")
	r.chain("other", placement.Spec{Desired: 1, SizeBytes: 500}, "b1")
	before := r.m.View()
	r.grows("c", "a1", 600)
	r.grows("c", "a1", 0) // not told
	var touched []placement.ChainID
	r.m.View().Touched(before.Revision, func(id placement.ChainID) { touched = append(touched, id) }, nil)
	if used := r.m.View().Usage("a1").UsedBytes; used != 600 || len(touched) != 1 || r.is("c").Revision != before.Chain("c").Revision {
		t.Errorf("%d bytes are used, %v are touched, the revision went from %d to %d", used, touched, before.Chain("c").Revision, r.is("c").Revision)
	}
	r.refuses(placement.OverCapacity, r.move(placement.CauseBalance, "c", "a1", "b1"))
	r.do(r.move(placement.CauseBalance, "c", "a1", "c1"))
	reserves := func(want int64) {
		t.Helper()
		if got, total := r.m.View().Usage("c1").ReservedBytes, r.is("c").Moves[0].BytesTotal; got != want || total != want {
			t.Errorf("%d bytes are reserved and %d to be copied, want %d", got, total, want)
		}
	}
	reserves(600)
	r.report("a1", true, placement.ReportItem{Chain: "c", Epoch: r.holder("c", "a1").Epoch, Phase: placement.ReportReady, SizeBytes: 700})
	reserves(700)
	if err := r.m.Restore(bytes.NewReader(r.bytes())); err != nil {
		t.Fatal(err)
	}
	reserves(700)
}

// A further ready report changes nothing if it is of another epoch, about a content, or below feature level
// 7.
func TestGrowthIsIgnored(t *testing.T) {
	for name, prepare := range map[string]func(*rig) placement.ReportItem{
		"level 6": func(*rig) placement.ReportItem { return placement.ReportItem{} },
		"epoch":   func(*rig) placement.ReportItem { return placement.ReportItem{Epoch: 1} },
		"content": func(r *rig) placement.ReportItem {
			r.do(r.stored("c", 1, "a1"))
			return placement.ReportItem{SHA256: sha(1)}
		},
	} {
		level := Level
		if name == "level 6" {
			level = 6
		}
		r := goalsRig(t, level, "a1")
		r.chain("c", placement.Spec{Desired: 1, SizeBytes: 100}, "a1")
		item := prepare(r)
		item.Chain, item.Epoch, item.Phase, item.SizeBytes = "c", item.Epoch+r.holder("c", "a1").Epoch, placement.ReportReady, 600
		before := r.still()
		if r.report("a1", false, item); !bytes.Equal(before, r.still()) {
			t.Errorf("%s: the report changed the state", name)
		}
	}
}

// Below feature level 7 the state takes none of its fields, because older builds could not read its
// snapshot. Afterwards a node adds them without a new incarnation.
func TestGoalsNeedTheirLevel(t *testing.T) {
	r := goalsRig(t, 6, "a1")
	r.refuses(placement.Unsupported, NewPutChain("c", placement.Spec{Uses: cpus(1)}))
	r.refuses(placement.Unsupported, NewPutChain("c", placement.Spec{Isolate: placement.IsolateZone}))
	r.configure(func(c *placement.Config) { c.DiskFull, c.BalanceResources = 0.5, "copies" })
	n, config := *r.m.View().Node("a1"), r.m.View().Config
	if n.Rack != "" || n.Resources != nil || n.LoadCapacity != 0 || config.DiskFull != 0 || config.BalanceResources != "" {
		t.Errorf("the state has %+v and %+v", n, config)
	}
	n.Rack, n.FeatureLevel = "1", Level
	r.do(&RaiseLevel{Level})
	again := NewAnnounce(&n)
	if again.RecordedIn(r.m.View().Node("a1")) || r.do(again).Incarnation != n.Incarnation || !again.RecordedIn(r.m.View().Node("a1")) {
		t.Errorf("after a second announcement the state has %+v", r.m.View().Node("a1"))
	}
}

// A snapshot with every field of level 7 must remain readable.
// Acts show the fields as the API does.
func TestGoldenSnapshotOfGoals(t *testing.T) {
	r := goalsRig(t, placement.GoalsLevel, "a1", "b1")
	config := r.m.View().Config
	config.BalanceResources, config.DiskFull = "load,cpu", 0.9
	var acts []string
	for i, body := range []Body{NewPutConfig(config), NewPutChain("c", placement.Spec{Desired: 2, Uses: placement.Resources{{Name: "cpu", Amount: 1500}}, Isolate: placement.IsolateZone})} {
		r.batch(Batch{Ops: []Op{{Actor: actor, Body: body, Request: Request{strings.Repeat("k", i+1), make([]byte, HashBytes)}}}})
	}
	r.m.View().Acts(0, func(a *Act) bool {
		acts = append(acts, a.Before, a.After)
		return true
	})
	if diff := cmp.Diff([]string{
		`{}`, `{"desired":2,"weight":1,"policy":"eager","spread":"even","uses":{"cpu":1.5},"isolate":"zone"}`,
		`{"balance_resources":["load","bytes","*"],"disk_full":0.95}`, `{"balance_resources":["load","cpu"],"disk_full":0.9}`,
	}, acts); diff != "" {
		t.Errorf("acts (-want +got):\n%s", diff)
	}
	r.do(r.assign("c", "a1"))
	r.ready("c", "a1")
	r.grows("c", "a1", 300)
	r.do(r.assign("c", "b1"))
	back, err := ReadSnapshot(bytes.NewReader(golden(t, "snapshot-7", r.bytes())))
	if err != nil {
		t.Fatal(err)
	}
	v := r.m.View()
	if diff := cmp.Diff([]any{v.Config, v.Node("a1"), v.Chain("c"), v.Used("b1")}, []any{back.Config, back.Node("a1"), back.Chain("c"), back.Used("b1")}); diff != "" {
		t.Errorf("restored (-was +is):\n%s", diff)
	}
}
