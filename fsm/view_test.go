package fsm

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A view must not change while the state does. The test takes views during thousands of
// operations and compares their bytes at the end. One is written while Apply runs.
//
//race:sample
func TestViewsAreImmutable(t *testing.T) {
	r := richRig(t, Level)
	type taken struct {
		view *View
		was  []byte
	}
	var views []taken
	for i := range 60 {
		v := r.m.View()
		views = append(views, taken{v, viewBytes(t, v)})
		var ops []Op
		for j := range 50 {
			id := placement.ChainID(fmt.Sprintf("c%03d", (i*17+j)%90))
			ops = append(ops, Op{Actor: actor, Reason: "r", Body: NewPutChain(id, spec(1+(i+j)%9))})
			if j%10 == 0 {
				ops = append(ops, Op{Actor: actor, Reason: "r", Body: &DeleteChain{Chain: id}})
			}
		}
		done := make(chan []byte)
		go func() { done <- viewBytes(t, v) }()
		r.batch(Batch{Ops: ops})
		r.pass(time.Second)
		r.do(&SetWeight{"a", placement.Score(i)})
		r.inventory("a", placement.ReportItem{Chain: "stray", Epoch: placement.Epoch(i), Phase: placement.ReportReady})
		if !bytes.Equal(<-done, views[i].was) {
			t.Fatal("a view changed while it was written")
		}
	}
	for i, x := range views {
		if !bytes.Equal(viewBytes(t, x.view), x.was) {
			t.Errorf("view %d is not what it was", i)
		}
	}
}

// A view from before the first owned chain must not show its owner later.
func TestViewWithoutOwners(t *testing.T) {
	r := newRig(t, "a")
	v, owned := r.m.View(), spec(1)
	owned.Owned = true
	r.do(NewPutChain("c", owned))
	if r.m.View().Owner("c") == nil {
		t.Fatal("the chain needs no owner")
	}
	if o := v.Owner("c"); o != nil {
		t.Errorf("the older view shows %+v", o)
	}
}

// An entry, a tick and a restore must each close the old view's Next channel, after the new
// view is available.
func TestNextWakes(t *testing.T) {
	r := newRig(t, "a")
	for name, act := range map[string]func(){
		"entry":   func() { r.do(&SetWeight{"a", 1}) },
		"tick":    func() { r.batch(Batch{}) },
		"restore": func() { r.restore() },
	} {
		v := r.m.View()
		select {
		case <-v.Next():
			t.Errorf("%s: notified too early", name)
		default:
		}
		act()
		select {
		case <-v.Next():
		default:
			t.Errorf("%s: not notified", name)
		}
		if r.m.View() == v {
			t.Errorf("%s: the view is the old one", name)
		}
	}
}

// A reader that follows the state must see every changed object, and learn when it has been
// away for too long. The test fills the ring until it drops changes.
func TestChangedSince(t *testing.T) {
	r := newRig(t, "a", "b")
	start := r.m.View().Revision
	r.chain("x", spec(1), "a")
	r.do(&SetWeight{"b", 1})
	r.do(&SetFreeze{})
	r.do(&DeleteChain{Chain: "x"})
	var got []string
	since := func(at placement.Revision) bool {
		got = nil
		return r.m.View().ChangedSince(at, func(c Change) bool {
			got = append(got, fmt.Sprintf("%s %s %t", c.Kind, c.ID, c.Deleted))
			return true
		})
	}
	if !since(start) {
		t.Error("recent changes are no longer known")
	}
	want := []string{"chain x false", "decision x false", "chain x false", "decision x false", "chain x false", "node b false", "config  false", "chain x true"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("changes (-want +got):\n%s", diff)
	}
	now := r.m.View().Revision
	if !since(now) || len(got) != 0 {
		t.Errorf("got %v, want no changes", got)
	}
	if since(now + 1) {
		t.Error("ChangedSince accepted a future revision")
	}
	n := 0
	r.m.View().ChangedSince(0, func(Change) bool { n++; return n < 2 })
	if n != 2 {
		t.Errorf("visited %d changes after stopping at 2", n)
	}

	for r.m.View().changes.len() < ChangesMax {
		r.batch(Batch{Ops: puts(BatchOpsMax)})
	}
	r.batch(Batch{Ops: puts(BatchOpsMax)})
	if since(start) {
		t.Error("ChangedSince returned true although the first changes were dropped")
	}
	cut := r.m.View().changesSince
	if since(cut-1) || !since(cut) || len(got) != ChangesMax || r.m.View().changes.len() != ChangesMax {
		t.Errorf("ring: cut at %d, %d kept", cut, len(got))
	}
	back := New()
	if err := back.Restore(bytes.NewReader(r.bytes())); err != nil {
		t.Fatal(err)
	}
	r.m = back
	if now := r.m.View().Revision; since(now-1) || !since(now) {
		t.Error("ChangedSince returned true after a restore")
	}
}

// puts returns operations that change n chains.
func puts(n int) []Op {
	ops := make([]Op, n)
	for i := range ops {
		ops[i] = Op{Body: NewPutChain("churn", spec(1+i%2))}
	}
	return ops
}

// A node must get all its tasks, and none that is not safe.
func TestTasks(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d")
	r.chain("x", placement.Spec{Desired: 2, SizeBytes: 5}, "a", "b")
	r.do(r.stored("x", 1, "a", "b"))
	r.do(r.move(placement.CauseBalance, "x", "b", "c"))
	deadline := r.is("x").Moves[0].Deadline
	task := func(n placement.NodeID) placement.Task {
		t.Helper()
		d := r.m.View().Tasks(n)
		if len(d.List) != 1 || d.WantInventory || d.Revision != r.m.View().Revision || d.Index != r.m.View().Index || d.Lineage != lineage {
			t.Fatalf("node %s: %+v", n, d)
		}
		got := d.List[0]
		got.Spec = placement.Spec{}
		return got
	}
	content := r.is("x").Content
	equal := func(got, want placement.Task) {
		t.Helper()
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("task (-want +got):\n%s", diff)
		}
	}
	equal(task("a"), placement.Task{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.Ready, Content: content, Settled: true})
	equal(task("c"), placement.Task{
		Chain: "x", Epoch: r.holder("x", "c").Epoch, Phase: placement.Pulling, Content: content, Settled: true, Deadline: deadline,
		Sources: []placement.Source{{Node: "a", Address: "a:7400"}, {Node: "b", Address: "b:7400"}},
		Cause:   placement.CauseBalance,
	})
	// An unreachable source must not be used.
	r.observe("a", placement.NodeSuspect)
	if got := task("c"); len(got.Sources) != 1 || got.Sources[0].Node != "b" || got.Settled {
		t.Errorf("with a suspect source: %+v", got)
	}
	r.observe("a", placement.NodeAlive)
	r.ready("x", "c")
	equal(task("b"), placement.Task{
		Chain: "x", Epoch: r.holder("x", "b").Epoch, Phase: placement.Dropping, Content: content, Settled: true,
		Successors: []placement.Source{{Node: "a", Address: "a:7400"}, {Node: "c", Address: "c:7400"}},
	})
	if got := r.m.View().Tasks("nobody"); len(got.List) != 0 || got.Incarnation != 0 {
		t.Errorf("a stranger's tasks: %+v", got)
	}

	wants := func(n placement.NodeID, want bool) {
		t.Helper()
		if got := r.m.View().Tasks(n).WantInventory; got != want {
			t.Errorf("node %s: inventory wanted %t, want %t", n, got, want)
		}
	}
	wants("a", false)
	r.start("a", "disk-a", "run-2")
	wants("a", true)
	r.inventory("a")
	wants("a", false)
	r.loses("a")
	r.observe("a", placement.NodeAlive)
	wants("a", true) // it was lost: it must report again before its copies count
	r.inventory("a")
	wants("a", false)
	r.restore()
	for _, n := range []placement.NodeID{"a", "c", "d"} {
		wants(n, true)
		if d := r.m.View().Tasks(n); len(d.List) > 0 && d.List[0].Settled {
			t.Errorf("node %s may delete under the restore guard", n)
		}
	}
}

// The history is read newest first, in pages without gaps or repeats, and keeps a limited
// number of records.
func TestDecisionPages(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.chain("x", spec(3), "a", "b", "c")
	var all, paged []placement.Revision
	r.m.View().Decisions(0, func(d *placement.Record) bool { all = append(all, d.Revision); return true })
	if len(all) != 6 || all[0] != r.m.View().Decided() {
		t.Fatalf("history %v", all)
	}
	for before := placement.Revision(0); ; {
		var page []placement.Revision
		r.m.View().Decisions(before, func(d *placement.Record) bool { page = append(page, d.Revision); return len(page) < 4 })
		if len(page) == 0 {
			break
		}
		paged, before = append(paged, page...), page[len(page)-1]
	}
	if diff := cmp.Diff(all, paged); diff != "" {
		t.Errorf("all, and by pages:\n%s", diff)
	}
	first := r.m.View().Decision(all[len(all)-1])
	if first.Decision.Kind != placement.KindAssign || first.Decision.To != "a" || first.Actor != actor || first.Term != 1 || first.Index == 0 || first.At != r.now {
		t.Errorf("the first record: %+v", first)
	}
	if r.m.View().Decision(1) != nil {
		t.Error("a record of a revision that decided nothing")
	}

	old := r.m.View().Decided()
	for i := range HistoryMax {
		tx := &tx{state: stateOf(r.m), batch: &Batch{}, op: &Op{}}
		tx.recordDecision(&placement.Chain{}, placement.Decision{Move: placement.MoveID(i)}, placement.Accepted)
	}
	r.batch(Batch{})
	if v := r.m.View(); v.decisions.len() != HistoryMax || v.Decision(old) != nil {
		t.Errorf("%d records are kept, the limit is %d", v.decisions.len(), HistoryMax)
	}
}
