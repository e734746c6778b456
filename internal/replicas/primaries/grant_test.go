package primaries_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// R1: the first grant needs k + 1 empty copies, and makes them S. It waits briefly for the others, which
// enter later.
func TestFirstGrant(t *testing.T) {
	w := newWorld(t, "n1", "n2", "n3")
	w.create(placement.Spec{Desired: 3, Acks: new(1)}, "c")
	w.seal(0, "n2")
	w.expectPrimary("")
	w.seal(0, "n3")
	w.expectWait(2 * time.Second)
	w.expectPrimary("n2")
	w.expectMembers("n2:1 n3:1")
	w.seal(0, "n1")
	w.expectMembers("n1:1 n2:1 n3:1")

	w = newWorld(t, "n1")
	w.create(placement.Spec{Desired: 3, Acks: new(1)}, "c")
	w.seal(0, "n1")
	w.expectVacant("its first primary needs copies on nodes with an adapter: it has 1 of 2")
	w.start("n2", placement.CapabilityAdapter, placement.CapabilityOwner)
	w.schedule()
	w.expectVacant("its first primary waits for the seal of n2 (has not sealed yet)")
	w.seal(7, "n2")
	w.expectVacant("it has had no primary, but a copy is not empty; run: holdfast chain grant c --allow-data-loss --reason TEXT")
}

// R2: a failover needs |S| - k seals of the token that has ended, and grants the highest position. A
// position that is no such seal does not count, and no time passes once the live members have sealed.
func TestFailoverSealsFirst(t *testing.T) {
	w := serving(t, 3, 1)
	w.powerOff("n1")
	w.expectVacant("it waits for the seal of n1 (unreachable), n2 (has not sealed yet), n3 (has not sealed yet)")
	w.seal(40, "n2")
	w.said["c"]["n3"].Sealed = w.view().Replication("c").Seal - 1
	w.expectVacant("it waits for the seal of n1 (unreachable), n3 (has not sealed yet)")

	w = serving(t, 3, 1)
	w.powerOff("n1")
	w.seal(40, "n2")
	w.seal(90, "n3")
	w.expectPrimary("n3")
	if from := w.view().Replication("c").From; from.Offset != 90 {
		t.Errorf("the grant names the position %v", from)
	}
}

// R2: with enough seals, the leader waits briefly for a live member that may have more. Positions compare
// by token first (R3).
func TestFailoverWaitsForLiveMembers(t *testing.T) {
	for _, answers := range []bool{true, false} {
		w := serving(t, 4, 2)
		w.powerOff("n1")
		w.seal(40, "n2", "n3")
		if w.expectPrimary(""); answers {
			w.seal(41, "n4")
			w.said["c"]["n3"].Position = &placement.Position{Token: 1, Offset: 999}
			w.expectPrimary("n4")
		} else {
			w.expectWait(500 * time.Millisecond)
			w.expectPrimary("n2")
		}
	}
}

// R2: the seal of a copy that cannot lead still counts, but the copy is not chosen; nor is one that lacks
// what it has.
func TestSealOfCopyThatCannotLead(t *testing.T) {
	for _, offset := range []uint64{90, 40} {
		w := serving(t, 3, 1)
		w.powerOff("n1")
		w.seal(90, "n2")
		w.seal(offset, "n3")
		if w.said["c"]["n2"].Error = "disk full"; offset == 90 {
			w.expectPrimary("n3")
		} else {
			w.expectVacant("it waits for the seal of n1 (unreachable), n2 (its step fails: disk full)")
		}
	}
}

// A primary that gives the chain up comes last, although it has the most. If it is the only candidate, it
// gets the chain again after a pause.
func TestPrimaryGivesUp(t *testing.T) {
	w := serving(t, 3, 1)
	w.release("c", true)
	w.seal(100, "n1")
	w.expectPrimary("")
	w.seal(90, "n2", "n3")
	w.expectPrimary("n2")

	w = serving(t, 1, 0)
	w.release("c", true)
	w.seal(100, "n1")
	w.expectWait(200 * time.Millisecond)
	w.expectPrimary("n1")
}

// A leader that is elected in the middle of a failover must not take silence for absence: its waits begin
// at its election, and it waits also for nodes that have not renewed their lease with it.
func TestNewLeaderDuringFailover(t *testing.T) {
	for _, c := range []struct {
		copies, acks int
		wait         time.Duration
	}{{4, 2, 500 * time.Millisecond}, {4, 0, 2 * time.Second}} {
		w := serving(t, c.copies, c.acks)
		w.powerOff("n1")
		w.pass(time.Minute)
		w.elect()
		w.expectPrimary("")
		w.seal(40, "n2", "n3")
		w.expectWait(c.wait)
		w.seal(90, "n4")
		w.expectPrimary("n4")
	}
}

// R7: with too few seals the chain stays vacant, and says who is missing, until an operator grants it.
func TestTooFewSeals(t *testing.T) {
	w := serving(t, 3, 1)
	w.powerOff("n1")
	w.lose("n2")
	w.seal(40, "n3")
	w.expectVacant("it waits for the seal of n1 (unreachable), n2 (has lost its data)")
	w.lose("n1")
	w.expectVacant("too few copies can seal: n1 (has lost its data), n2 (has lost its data); run: holdfast chain grant c --allow-data-loss --reason TEXT")
	op, verdict := primaries.OperatorGrant(w.view(), w.view().Chain("c"), "", w.standing, w.Clock)
	if !verdict.OK() {
		t.Fatal(verdict)
	}
	w.do(op)
	w.expectPrimary("n3")
}

// R7: if the only copy with every write is on a node that was removed, the chain names the operator's command.
func TestBestCopyHasLeft(t *testing.T) {
	w := serving(t, 3, 1)
	w.release("c", false)
	w.seal(100, "n1")
	w.lose("n2")
	w.seal(40, "n3")
	w.silent["n1"] = w.Clock
	w.expectVacant("it waits for the seal of n2 (has lost its data), n1 (unreachable)")
	w.do(&fsm.Leave{Node: "n1", Instance: "n1"})
	w.expectVacant("too few copies can seal: n2 (has lost its data), n1 (has left the cluster); run: holdfast chain grant c --allow-data-loss --reason TEXT")
}

// An operator's grant goes to the named copy, also without data. By default, it does not pass over a live
// node that has yet to answer. Each refusal names its cause.
func TestOperatorGrant(t *testing.T) {
	w := serving(t, 4, 1)
	grant := func(to nodeID, want string) *fsm.GrantPrimary {
		t.Helper()
		op, verdict := primaries.OperatorGrant(w.view(), w.view().Chain("c"), to, w.standing, w.Clock)
		if verdict.Detail != want {
			t.Fatalf("to %q: refused with %q, want %q", to, verdict.Detail, want)
		}
		return op
	}
	grant("", "chain c is not vacant: node n1 owns it")
	w.start("n5", placement.CapabilityAdapter, placement.CapabilityOwner)
	w.powerOff("n1")
	w.lose("n2")
	w.seal(40, "n3")
	grant("", "node n4 has not sealed its copy of chain c yet; try again, or name another node")
	grant("n1", "node n1 does not answer")
	grant("n5", "node n5 has no copy of chain c")
	grant("n9", "node n9 is not a member")
	w.seal(90, "n4")
	if op := grant("", ""); op.Node != "n4" {
		t.Errorf("by default, the chain goes to %s", op.Node)
	}
	w.said["c"]["n4"].Error = "disk full"
	grant("n4", "the step of chain c fails on node n4: disk full")
	w.do(grant("n2", ""))
	if r := w.view().Replication("c"); r.Primary != "n2" || r.From != nil {
		t.Errorf("granted to %s at %v, want n2 without a position", r.Primary, r.From)
	}
}

// R7: with 0 acks the leader waits briefly, grants the best seal, and says how much may be lost. It never
// chooses an empty copy by itself, and waits for nothing if the old primary has sealed.
func TestZeroAcks(t *testing.T) {
	w := serving(t, 3, 0)
	w.powerOff("n1")
	w.seal(40, "n2")
	w.seal(90, "n3")
	if why := w.view().WhyNoPrimary(w.view().Chain("c"), w.standing, w.Clock); why != "a new owner is being chosen" {
		t.Errorf("vacant because %q", why)
	}
	w.expectWait(2 * time.Second)
	op := w.expectPrimary("n3").Ops[0]
	if !op.Body.(*fsm.GrantPrimary).AllowLoss || !strings.HasSuffix(op.Reason, "/90 may be lost: node n1 was at least 10 ahead; no seal from n1") {
		t.Errorf("granted with %+v", op)
	}

	w = serving(t, 2, 0)
	w.powerOff("n1")
	w.seal(0, "n2")
	w.expectVacant("it waits for the seal of n1 (unreachable)")
	w.seal(100, "n1")
	if op := w.expectPrimary("n1").Ops[0]; op.Body.(*fsm.GrantPrimary).AllowLoss {
		t.Errorf("granted with %+v", op)
	}
}

// When a machine with more primaries than fit one log entry dies, all get a new one in two plans and no
// time, evenly over the other machines.
func TestManyChains(t *testing.T) {
	w, ids := newWorld(t, "n1", "n2", "n3"), chains("c", fsm.BatchOpsMax+2)
	w.create(placement.Spec{Desired: 3, Acks: new(1)}, ids...)
	failOver := func(want ...int) {
		t.Helper()
		if first, second := w.plan(), w.plan(); !first.More || second.More || !slices.Equal(w.owned(), want) {
			t.Fatalf("more: %t, then %t; the nodes own %v, want %v", first.More, second.More, w.owned(), want)
		}
	}
	for _, id := range ids {
		w.sealChain(id, 0, "n1", "n2", "n3")
	}
	w.silent["n2"], w.silent["n3"] = w.Clock, w.Clock
	failOver(len(ids))
	w.powerOff("n1")
	for _, id := range ids {
		w.sealChain(id, 90, "n2", "n3")
	}
	failOver(len(ids)/2, len(ids)/2)
}

// O14: scores break the ties of a failover, but never let a lower position win.
func TestScoresBreakOnlyTies(t *testing.T) {
	for offset, want := range map[uint64]nodeID{100: "n3", 99: "n2"} {
		w := serving(t, 3, 1)
		w.powerOff("n1")
		w.seal(100, "n2")
		w.seal(offset, "n3")
		in := w.input()
		scored := *in.View
		scored.OwnerScore = func(_ *placement.Chain, n *placement.Node) (placement.Score, bool) {
			return map[nodeID]placement.Score{"n2": 100_000, "n3": 900_000}[n.ID], true
		}
		in.View = &scored
		w.commit(w.planner.Plan(in).Ops)
		if got := w.view().Owner("c").Node; got != want {
			t.Errorf("with n3 at offset %d, the primary is %q, want %s", offset, got, want)
		}
	}
}

// O14: a primary below the floor is asked to hand over only to a replica that has caught up (R5).
func TestLowPrimaryWaitsForItsReplica(t *testing.T) {
	w := serving(t, 2, 1)
	low := &scheduler.Custom{Score: func(_ *placement.Chain, n *placement.Node) (float64, bool) {
		return map[nodeID]float64{"n1": 0.1, "n2": 0.9}[n.ID], true
	}}
	for _, lag := range []time.Duration{time.Minute, 0} {
		w.pass(2 * time.Minute)
		w.follow("c", map[nodeID]time.Duration{"n2": lag})
		v := w.view()
		in := scheduler.Input{View: v, Now: w.Clock, Config: v.Config, Scorer: low, Lag: w.planner.Lag(w.input(), nil)}
		w.commit(w.Proposal(scheduler.Decide(in).Decisions).Ops)
		if o := w.view().Owner("c"); (o.Yielding == placement.YieldBalance && o.To == "n2") != (lag == 0) {
			t.Errorf("at a lag of %v, the owner is %+v", lag, o)
		}
	}
}
