package primaries_test

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/placement"
)

func (w *world) vitals(node nodeID) *placement.Vitals { return &w.said["c"][node].Vitals }

// R5: a primary has not stalled while it or its replicas are busy, or while a copy advances. Then it has a lease.
func TestWorkIsNoStall(t *testing.T) {
	for name, work := range map[string]func(*world){
		"the primary is busy": func(w *world) { w.vitals("n1").Busy = time.Second },
		"a replica is busy":   func(w *world) { w.vitals("n2").Busy = time.Second },
		"a copy advances":     func(w *world) { w.vitals("n2").Progress++ },
	} {
		t.Run(name, func(t *testing.T) {
			w := starved(t, 3, 1)
			for range 10 {
				work(w)
				if to := w.successorAfter(w.view().LeaseTTL() - 1); to != "" {
					t.Fatalf("it yields to %s", to)
				}
			}
			w.vitals("n1").Busy = 0
			w.vitals("n2").Busy = 0
			if to := w.successorAfter(w.view().LeaseTTL()); to != "n3" {
				t.Errorf("afterwards it yields to %q, want n3", to)
			}
		})
	}
}

// R5: the scheduler does not take the chain from a busy primary, unless its process is stopping.
func TestBusyPrimaryIsNotHandedOver(t *testing.T) {
	w := serving(t, 3, 1)
	w.vitals("n1").Busy = time.Minute
	in := w.input()
	c := in.View.Chain("c")
	if _, fit := w.planner.Lag(in, nil)(c, "n2"); fit {
		t.Error("the scheduler finds a successor")
	}
	if _, verdict := in.View.MaySucceed(c, "n2", in.Standings, in.Now); !verdict.OK() {
		t.Errorf("an operator's hand-over is refused: %s", verdict.Detail)
	}
	w.stopping[in.View.Owner("c").Incarnation] = true
	w.expectHandOver("n2")
}

// R5: a primary on a full volume hands over to the copy with the most room, and never to one that is no better.
func TestFullPrimaryHandsOver(t *testing.T) {
	const enough, low, full = placement.SpaceEnough, placement.SpaceLow, placement.SpaceFull
	for _, c := range []struct {
		n1, n2, n3 placement.Space
		want       nodeID
	}{
		{full, low, enough, "n3"},
		{full, full, low, "n3"},
		{full, full, full, ""},
		{low, enough, enough, ""},
	} {
		w := serving(t, 3, 1)
		w.vitals("n1").Space = c.n1
		w.vitals("n2").Space = c.n2
		w.vitals("n3").Space = c.n3
		if to := w.successorAfter(time.Minute); to != c.want {
			t.Errorf("%+v: it yields to %q", c, to)
		}
	}
}

// R2: a copy that is unwell or short of space comes last, but only among those that have every confirmed write.
func TestUnwellCopyComesLast(t *testing.T) {
	for name, vitals := range map[string]placement.Vitals{
		"full":         {Space: placement.SpaceFull},
		"nearly full":  {Space: placement.SpaceLow},
		"not applying": {NotApplying: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := serving(t, 3, 1)
			w.release("c", false)
			w.seal(120, "n1")
			w.seal(100, "n2")
			w.seal(90, "n3")
			*w.vitals("n1") = vitals
			w.expectPrimary("n2")

			w = serving(t, 3, 1)
			w.powerOff("n1")
			w.seal(100, "n2")
			w.seal(90, "n3") // it may lack a confirmed write
			*w.vitals("n2") = vitals
			w.pass(time.Second)
			w.expectPrimary("n2")
		})
	}
}

// R7: after a power cut, unproven data makes no primary, and an operator gets the newest.
func TestUnprovenRanksCopies(t *testing.T) {
	w := serving(t, 4, 1)
	w.release("c", false)
	token := w.view().Replication("c").Seal
	for node, offset := range map[nodeID]uint64{"n2": 80, "n3": 100, "n4": 90} {
		w.lose(node)
		w.said["c"][node].Unproven = &placement.Position{Token: token, Offset: offset}
	}
	w.lose("n1")
	w.pass(time.Hour)
	w.expectPrimary("")
	offered := func(want nodeID) {
		t.Helper()
		op, verdict := primaries.OperatorGrant(w.view(), w.view().Chain("c"), "", w.standing, w.Clock)
		if !verdict.OK() || op.Node != want {
			t.Fatalf("got %+v, %v; want %s", op, verdict, want)
		}
	}
	offered("n3")
	w.seal(99, "n4")
	offered("n3")
	w.seal(100, "n4")
	offered("n4")
}

// R7: nobody is advised to accept a loss while a copy is still reading its data, since that one may have it all.
func TestStartingCopyIsAwaited(t *testing.T) {
	w := serving(t, 3, 1)
	w.release("c", false)
	w.seal(100, "n3")
	for _, node := range []nodeID{"n1", "n2"} {
		w.lose(node)
		w.said["c"][node].Sealed = 0
		w.said["c"][node].Error = primaries.NoPositionYet + "it replays its log"
	}
	w.pass(time.Hour)
	w.expectPrimary("")
	v := w.view()
	if why := v.WhyNoPrimary(v.Chain("c"), w.standing, w.Clock); !strings.HasPrefix(why, "it waits for the seal") {
		t.Errorf("the chain is vacant because %s", why)
	}
	_, verdict := primaries.OperatorGrant(v, v.Chain("c"), "", w.standing, w.Clock)
	if verdict.Code != placement.NotReady || !strings.Contains(verdict.Detail, "n1 has no position yet") {
		t.Errorf("a grant gets %+v", verdict)
	}
	if _, verdict := primaries.OperatorGrant(v, v.Chain("c"), "n3", w.standing, w.Clock); !verdict.OK() {
		t.Errorf("a grant by name gets %+v", verdict)
	}
}
