package fsm

import (
	"bytes"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// leaving returns a cluster of runners in which a owns x, and its only copy is moving to b.
func leaving(t *testing.T, nodes ...placement.NodeID) *rig {
	r := serving(t, nodes...)
	r.owned("x", "a")
	r.grants("a", "x")
	r.do(r.move(placement.CauseBalance, "x", "a", "b"))
	return r
}

func (r *rig) releases(ending Ending) {
	op := r.release("x", false)
	op.Items[0].Ending = ending
	r.do(op)
}

// keeping returns a cluster in which a keeps an unsaved copy of x, and that copy as an item of an inventory.
func keeping(t *testing.T, nodes ...placement.NodeID) (*rig, placement.ReportItem) {
	r := leaving(t, nodes...)
	old := placement.ReportItem{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportReady}
	r.releases(EndingAborted)
	r.ready("x", "b")
	return r, old
}

// keeps checks whether a is left alone with its old copy of x, also by a server that has read a snapshot.
func (r *rig) keeps(want bool) {
	r.Helper()
	restored := New()
	if err := restored.Restore(bytes.NewReader(r.bytes())); err != nil {
		r.Fatal(err)
	}
	for _, v := range []*View{r.m.View(), restored.View()} {
		tasks := v.Tasks("a")
		orders := len(tasks.List) + len(tasks.Discard)
		if (orders == 0) != want || (v.OrphanCount() == 1) != want || (v.unlisted.expiring.Len() == 1) != want {
			r.Errorf("%d orphans and %d orders; want the copy kept: %t", v.OrphanCount(), orders, want)
		}
	}
}

// A move keeps the copy of the last owner unless a clean release shows that it has saved.
func TestS38UnsavedCopy(t *testing.T) {
	for name, c := range map[string]struct {
		end  func(*rig)
		kept bool
	}{
		"yielded":       {func(r *rig) { r.releases(EndingYielded) }, false},
		"never started": {func(r *rig) { r.releases("") }, false},
		"aborted":       {func(r *rig) { r.releases(EndingAborted) }, true},
		"stopped":       {func(r *rig) { r.releases(EndingStopped) }, true},
		"expired":       {func(r *rig) { r.do(&ExpireLease{r.m.View().Owner("x").Incarnation}) }, true},
		"no longer owned": {func(r *rig) {
			r.do(NewPutChain("x", placement.Spec{Desired: 1}))
			r.releases(EndingYielded)
		}, true},
		"saved by its next ownership": {func(r *rig) {
			r.releases(EndingAborted)
			r.grants("a", "x")
			r.releases(EndingYielded)
		}, false},
		"its next ownership never started": {func(r *rig) {
			r.releases(EndingAborted)
			r.grants("a", "x")
			r.releases("")
		}, true},
		"no grace": {func(r *rig) {
			r.configure(func(cfg *placement.Config) { cfg.DeleteGrace = 0 })
			r.releases(EndingAborted)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := leaving(t, "a", "b")
			c.end(r)
			if err := r.m.Restore(bytes.NewReader(r.bytes())); err != nil {
				t.Fatal(err)
			}
			r.ready("x", "b")
			r.keeps(c.kept)
			if c.kept && len(r.is("x").Moves) > 0 {
				t.Error("the move has not ended")
			}
		})
	}
}

// A kept copy outlasts inventories, and ends with its grace, a purge, or its chain.
func TestS38UnsavedCopyEnds(t *testing.T) {
	for name, end := range map[string]func(*rig){
		"grace":    func(r *rig) { r.pass(2 * time.Hour) },
		"purge":    func(r *rig) { r.do(&PurgeOrphan{"a", "x"}) },
		"deletion": func(r *rig) { r.do(&DeleteChain{Chain: "x"}) },
	} {
		t.Run(name, func(t *testing.T) {
			r, old := keeping(t, "a", "b")
			r.pass(23 * time.Hour)
			r.inventory("a", old)
			r.keeps(true)
			if later, due := r.m.View().VersionsExpire(r.m.View().Now.Add(2 * time.Hour)); !later || !due {
				t.Error("the leader would commit no entry for the expiry")
			}
			end(r)
			r.inventory("a", old)
			r.keeps(false)
		})
	}
}

// A kept copy does not expire while its chain has no live one.
func TestS38UnsavedCopyMayBeTheLast(t *testing.T) {
	r, _ := keeping(t, "a", "b")
	r.loses("b")
	r.pass(25 * time.Hour)
	r.keeps(true)
}

// The copy of an owner that stays away until it is replaced is kept, too.
func TestS38UnsavedCopyIsLost(t *testing.T) {
	r := serving(t, "a", "b", "c")
	r.owned("x", "a", "b")
	r.grants("a", "x")
	r.loses("a")
	r.do(&ExpireLease{r.m.View().Owner("x").Incarnation})
	r.do(r.assign("x", "c"))
	r.ready("x", "c")
	r.do(r.drop("x", "a"))
	r.keeps(true)
}

// The node of a kept copy gets a new one only if the chain needs that, and no other node can take it.
func TestS38UnsavedCopyGivesWay(t *testing.T) {
	for _, nodes := range [][]placement.NodeID{{"a", "b"}, {"a", "b", "c"}} {
		r, _ := keeping(t, nodes...)
		open := func() bool {
			r.pass(time.Second)
			return r.m.View().EligibleTarget(r.is("x"), "a").OK()
		}
		if open() {
			t.Error("a may get a copy that nobody needs")
		}
		r.do(NewPutChain("x", placement.Spec{Desired: 2, Owned: true}))
		if got := open(); got != (len(nodes) == 2) {
			t.Errorf("among %v, a may get the missing copy: %t", nodes, got)
		}
		r.keeps(true)
	}
}

// A kept copy gives way only while the chain needs its node, and is listed until a new copy has replaced it.
func TestS38UnsavedCopyGivesWayNoLonger(t *testing.T) {
	r, _ := keeping(t, "a", "b")
	opensFor := func(desired int) bool {
		r.do(NewPutChain("x", placement.Spec{Desired: desired, Owned: true}))
		r.pass(time.Second)
		return r.m.View().EligibleTarget(r.is("x"), "a").OK()
	}
	if !opensFor(2) || opensFor(1) || !opensFor(2) {
		t.Fatal("a must be able to get a copy exactly while one is missing")
	}
	r.do(r.assign("x", "a"))
	r.pass(time.Second)
	if r.m.View().OrphanCount() != 1 {
		t.Error("the copy is not listed while its node pulls")
	}
	r.overwrites()
	if r.m.View().OrphanCount() != 0 {
		t.Error("the replaced copy is still listed")
	}
}

// A repair does not replace a kept copy while the chain has two live ones.
func TestS38UnsavedCopyOutweighsAThirdCopy(t *testing.T) {
	r, _ := keeping(t, "a", "b", "c")
	r.do(NewPutChain("x", placement.Spec{Desired: 3, Owned: true}))
	r.do(r.assign("x", "c"))
	r.ready("x", "c")
	r.pass(time.Second)
	if r.m.View().EligibleTarget(r.is("x"), "a").OK() {
		t.Error("a may get the third copy")
	}
}

// From feature level 15, the node of a kept copy may get a new one unless a hand-over has failed. That
// outlasts snapshots and inventories.
func TestS38InterruptedCopy(t *testing.T) {
	crash := func(r *rig) { r.do(&ExpireLease{r.m.View().Owner("x").Incarnation}) }
	crashAfter := func(cause placement.YieldCause) func(*rig) {
		return func(r *rig) {
			r.do(&HandOver{"x", "c", cause})
			crash(r)
		}
	}
	outage := func(r *rig) { r.do(&RecordOutage{Node: "b"}) }
	stopWithoutLeader := func(r *rig) {
		r.do(&HandOver{"x", "c", placement.YieldLeaving})
		outage(r)
		if err := r.m.Restore(bytes.NewReader(r.bytes())); err != nil {
			t.Fatal(err)
		}
		r.pass(r.m.View().LeaseTTL())
		crash(r)
	}
	backBeforeOutageIsRecorded := func(r *rig) {
		r.do(&HandOver{"x", "c", placement.YieldLeaving})
		r.do(&Elected{"b"})
		crash(r)
	}
	killedAfterElection := func(r *rig) {
		r.do(&HandOver{"x", "c", placement.YieldLeaving})
		r.do(&Elected{"b"})
		r.pass(r.m.View().LeaseTTL())
		crash(r)
	}
	maintenanceWithoutLeader := func(r *rig) {
		r.do(&StartMaintenance{"a", time.Hour, []placement.NodeID{"a", "b", "c"}})
		stopWithoutLeader(r)
		r.do(&EndMaintenance{"a"})
	}
	killedAfterOutage := func(r *rig) {
		outage(r)
		r.pass(time.Minute)
		crashAfter(placement.YieldLeaving)(r)
	}
	ends := func(endings ...Ending) func(*rig) {
		return func(r *rig) {
			r.releases(endings[0])
			for _, ending := range endings[1:] {
				r.grants("a", "x")
				r.releases(ending)
			}
		}
	}
	for name, c := range map[string]struct {
		end  func(*rig)
		open bool
	}{
		"crash":                 {crash, true},
		"crash in a hand-over":  {crashAfter(placement.YieldOperator), false},
		"crash when impaired":   {crashAfter(placement.YieldImpaired), false},
		"stop without a leader": {stopWithoutLeader, true},
		"killed in a stop":      {crashAfter(placement.YieldLeaving), false},
		"back at the election":  {backBeforeOutageIsRecorded, true},
		"killed after election": {killedAfterElection, false},
		"outage in maintenance": {maintenanceWithoutLeader, false},
		"killed after outage":   {killedAfterOutage, false},
		"stop during a move":    {ends(EndingStopped), true},
		"canceled":              {ends(EndingInterrupted, ""), true},
		"failed, then canceled": {ends(EndingAborted, EndingInterrupted), false},
		"canceled, then failed": {ends(EndingInterrupted, EndingAborted), false},
	} {
		for _, level := range []int{feature.Unsaved, feature.GiveWay} {
			r := newRigAt(t, level, "a", "b", "c")
			r.serves("a", "run-1", 0)
			r.serves("b", "run-1", 0)
			r.serves("c", "run-1", 0)
			reload := func() {
				if err := r.m.Restore(bytes.NewReader(r.bytes())); err != nil {
					t.Fatal(err)
				}
			}
			r.owned("x", "a", "c")
			r.grants("a", "x")
			r.do(r.move(placement.CauseBalance, "x", "a", "b"))
			old := placement.ReportItem{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportReady}
			c.end(r)
			reload()
			r.ready("x", "b")
			r.inventory("a", old)
			reload()
			r.keeps(true)
			if got := r.m.View().EligibleTarget(r.is("x"), "a").OK(); got != (c.open && level == feature.GiveWay) {
				t.Errorf("%s, level %d: a may get a copy: %t", name, level, got)
			}
		}
	}
}

// announcesStop announces a process of a, which says whether the last one may have failed to save.
func (r *rig) announcesStop(run string, failed bool) {
	r.Helper()
	a := r.announce("a", "disk-a", run)
	a.SetCapabilities(r.m.View().Node("a").Capabilities)
	a.FailedStop = failed
	r.do(a)
}

// The report of a failed stop protects a copy, whether that is still owned, still in its chain, or kept.
func TestS38FailedStop(t *testing.T) {
	for name, c := range map[string]struct {
		run               string
		failed, protected bool
	}{
		"failed stop":              {"run-2", true, true},
		"plain restart":            {"run-2", false, false},
		"repeat of the same start": {"run-1", true, false},
	} {
		for reportAt := range 3 {
			r := leaving(t, "a", "b")
			process := r.m.View().Owner("x").Incarnation
			old := placement.ReportItem{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportReady}
			for i, step := range []func(){
				func() { r.do(&ExpireLease{process}) },
				func() { r.ready("x", "b") },
				func() { r.inventory("a", old) },
			} {
				if i == reportAt {
					r.announcesStop(c.run, c.failed)
				}
				step()
			}
			r.keeps(true)
			if protected := !r.m.View().EligibleTarget(r.is("x"), "a").OK(); protected != c.protected {
				t.Errorf("%s before step %d: the copy is protected: %t", name, reportAt, protected)
			}
		}
	}
}

// A kept copy that is being replaced must not stay listed because of a failed stop.
func TestS38FailedStopDuringReplacement(t *testing.T) {
	r := leaving(t, "a", "b")
	r.releases(EndingInterrupted)
	r.ready("x", "b")
	r.do(NewPutChain("x", placement.Spec{Desired: 2, Owned: true}))
	r.do(r.assign("x", "a"))
	r.announcesStop("run-2", true)
	r.overwrites()
	if r.m.View().OrphanCount() != 0 {
		t.Error("the replaced copy is still listed")
	}
}

// Level 14 ignores a failed stop. A process that has ended by then keeps that level's protection, even if its lease
// expires only at level 15. One that crashes later does not.
func TestS38StopBeforeLevel15(t *testing.T) {
	for _, restarted := range []bool{true, false} {
		r := newRigAt(t, feature.Unsaved, "a", "b")
		r.serves("a", "run-1", 0)
		r.owned("x", "a")
		r.grants("a", "x")
		process := r.m.View().Owner("x").Incarnation
		if restarted {
			r.announcesStop("run-2", true)
		}
		if r.holder("x", "a").Unsaved {
			t.Error("level 14 has applied the report")
		}
		r.do(&RaiseLevel{feature.GiveWay})
		r.do(&ExpireLease{process})
		if h := r.holder("x", "a"); !h.Unsaved || h.Interrupted == restarted {
			t.Errorf("restarted: %t; the copy is %+v", restarted, h)
		}
	}
}

// An interrupted copy gives way only to a live one, and is listed until that has replaced it.
func TestS38InterruptedCopyIsReplaced(t *testing.T) {
	interrupted := func() *rig {
		r := leaving(t, "a", "b")
		r.releases(EndingInterrupted)
		r.ready("x", "b")
		r.do(NewPutChain("x", placement.Spec{Desired: 2, Owned: true}))
		return r
	}
	r := interrupted()
	r.loses("b")
	if r.m.View().EligibleTarget(r.is("x"), "a").OK() {
		t.Error("a may get a copy although none is live")
	}

	r = interrupted()
	r.do(r.assign("x", "a"))
	if r.m.View().OrphanCount() != 1 {
		t.Error("the copy is not listed while its node pulls")
	}
	r.overwrites()
	if c := r.is("x"); r.m.View().OrphanCount()+len(c.Foreign)+len(c.LastResort) != 0 {
		t.Errorf("the replaced copy is still listed: %+v", c)
	}
}
