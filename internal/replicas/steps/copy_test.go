package steps_test

import (
	"errors"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/replicas/steps"
	"github.com/holdfast-cluster/holdfast/placement"
)

// R2: a replica gives a seal only after it has stopped following. It is sealed between two tokens also if it has missed
// the vacancy, and a step that hangs does not delay that.
func TestR2Seal(t *testing.T) {
	r := newRig(t, db)
	r.grant("b", 20)
	r.expect(brief, "sealed 10", "replica 20 of b:1")
	r.hangs = func(s holder.Step) bool { return s.Token == 20 }
	r.expect(time.Second)
	r.owner, r.repl.Seal = placement.Owner{}, 20
	if r.expect(1, "cancel", "sealed 20"); r.standing.Sealed != 0 {
		t.Fatalf("it has a seal before the step has ended: %+v", r.standing)
	}
	if r.expect(brief); r.standing.Sealed != 20 {
		t.Fatalf("it has no seal: %+v", r.standing)
	}
	r.grant("b", 30)
	r.expect(brief, "replica 30 of b:1")
	r.repl.Seal = 30
	r.grant("c", 40)
	r.expect(brief, "sealed 30", "replica 40 of c:1")
}

// R4: a copy follows nobody, and has no standing, until the state has this process.
func TestR4OldState(t *testing.T) {
	r := newRig(t, db)
	r.grant("b", 20)
	for _, r.process = range []placement.Incarnation{0, 2} {
		if r.run(time.Second); r.last != "sealed 10" || r.standing != nil {
			t.Fatalf("process %d: the step is %q, and the standing %+v", r.process, r.last, r.standing)
		}
	}
	r.process = 1
	r.expect(brief, "replica 20 of b:1")
}

// R6: an old state, in which the copy is no member yet, neither creates it nor lets it count as new.
func TestR6OldState(t *testing.T) {
	r := newRig(t)
	r.process, r.repl.Members = 0, nil
	r.expect(time.Second)
	r = newRig(t, db)
	r.process, r.repl.Members = 0, nil
	r.expect(time.Second, "sealed 10")
	r.process = 1
	r.expect(brief, "sealed 10 outside")
}

// A replica whose step has failed is sealed first. Steps repeat once a tick when nothing changes, also if they fail.
func TestPace(t *testing.T) {
	r := newRig(t, db)
	r.grant("b", 11)
	r.at.Token = 11
	r.expect(brief, "sealed 10", "replica 11 of b:1")
	r.fails = func(holder.Step) error { r.fails = nil; return errBroken }
	r.expect(time.Second, "sealed 10", "replica 11 of b:1")
	for _, r.fails = range []func(holder.Step) error{nil, broken} {
		r.run(time.Second)
		r.count = 0
		if r.run(10 * steps.Tick); r.count != 10 {
			t.Errorf("%d steps in 10 ticks", r.count)
		}
	}
}

// A new copy is ready once it is a member with the present token. The first copies are as soon as they run.
func TestReady(t *testing.T) {
	r := newRig(t)
	members := r.repl.Members
	r.holders[0].Phase, r.repl.Members, r.at = placement.Pulling, members[1:], new(placement.Position)
	r.grant("b", 20)
	r.expect(time.Second, "sealed 10 outside")
	r.reports()
	r.repl.Members = members
	r.expect(time.Second, "replica 20 of b:1")
	r.reports()
	r.at.Token = 20
	r.expect(2 * brief)
	r.reports(placement.ReportReady)

	r = newRig(t)
	r.holders[0].Phase, r.repl.Members, r.at = placement.Pulling, nil, new(placement.Position)
	r.expect(brief, "sealed 10 outside")
	r.reports(placement.ReportReady)
}

// A copy whose steps keep failing is given up, a new one sooner, unless the whole adapter is down.
func TestFailingCopy(t *testing.T) {
	r := newRig(t)
	r.grant("b", 20)
	r.holders[0].Phase, r.fails, r.down = placement.Pulling, broken, true
	r.run(time.Minute)
	r.down = false
	r.run(9 * time.Second)
	r.reports()
	r.run(2 * time.Second)
	if item := r.reports(placement.ReportFailed).Items[0]; item.Error != "broken" {
		t.Errorf("the error is %q", item.Error)
	}
	r.holders[0].Phase = placement.Ready
	r.run(time.Second)
	r.reports()
	r.run(time.Minute)
	r.reports(placement.ReportLost)
}

// R1: a copy is not dropped while it is a member, nor while the chain is vacant or its members are in doubt.
func TestR1Drop(t *testing.T) {
	r := newRig(t, db)
	r.holders[0].Phase = placement.Dropping
	r.grant("b", 20)
	r.expect(time.Second, "sealed 10", "replica 20 of b:1")
	r.repl.Members, r.owner, r.repl.Seal = r.repl.Members[1:], placement.Owner{}, 20
	r.expect(time.Second, "sealed 20 outside")
	r.grant("b", 30)
	r.repl.Doubted = true
	r.expect(time.Second)
	r.reports()
	r.repl.Doubted, r.hangs = false, always
	r.expect(time.Second, "dropped 20 outside")
	r.reports()
	r.hangs = nil
	r.expect(2 * time.Minute)
	if r.reports(placement.ReportDropped); r.standing != nil {
		t.Errorf("a dropped copy has the standing %+v", r.standing)
	}
}

// A copy whose chain the state has forgotten is sealed once, and kept as an orphan.
func TestOrphan(t *testing.T) {
	r := newRig(t, db)
	r.grant("b", 20)
	r.expect(brief, "sealed 10", "replica 20 of b:1")
	r.holders, r.count = nil, 0
	r.expect(time.Minute, "sealed 10")
	report := r.reports(placement.ReportReady)
	if !report.Inventory || !report.Items[0].Foreign || r.count != 1 || r.standing != nil {
		t.Errorf("after %d steps, the report is %+v, and the standing %+v", r.count, report, r.standing)
	}
}

// R1: a replica learns at once that it has left the members and is to be dropped. It may enter again while the
// drop runs, so it must stop following first.
func TestR1ReplicaIsSealedBeforeItsDrop(t *testing.T) {
	r := newRig(t, db)
	r.grant("b", 20)
	r.expect(time.Second, "sealed 10", "replica 20 of b:1")
	r.holders[0].Phase = placement.Dropping
	r.repl.Members = r.repl.Members[1:]
	r.expect(time.Second, "sealed 10 outside", "dropped 10 outside")
}

// R1: a replica whose seal has failed may still follow. While it is dropped, it must not look fit to enter again.
func TestR1UnsealedDropIsUnfit(t *testing.T) {
	r := newRig(t, db)
	r.grant("b", 20)
	r.expect(time.Second, "sealed 10", "replica 20 of b:1")
	r.fails = func(holder.Step) error { return errors.New("no answer") }
	r.run(time.Second)
	r.hangs = always
	r.run(time.Second)
	r.holders[0].Phase = placement.Dropping
	r.repl.Members = r.repl.Members[1:]
	r.run(time.Second)
	if r.standing == nil || r.standing.Error == "" {
		t.Errorf("during the drop, the standing is %+v", r.standing)
	}
}
