package primaries_test

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// moved returns a world in which the copy of c has been moved from a node to n4, as far as that can be done
// without S.
func moved(t *testing.T, from nodeID) *world {
	w := serving(t, 3, 1)
	w.start("n4", placement.CapabilityAdapter, placement.CapabilityOwner)
	w.do(&fsm.Force{Chain: "c", From: from, To: "n4"})
	w.schedule()
	return w
}

// R1: a wanted copy enters S once it works, and a member leaves only at the request of the present primary,
// for the present revision. That its copy is gone, or a failover, changes nothing.
func TestMembers(t *testing.T) {
	w := moved(t, "n3")
	w.expectMembers("n1:1 n2:1 n3:1")
	w.seal(0, "n4")
	w.said["c"]["n4"].Error = "no such program"
	w.expectMembers("n1:1 n2:1 n3:1")
	w.seal(0, "n4")
	w.silent["n4"] = w.Clock - placement.Time(3*time.Second)
	w.expectMembers("n1:1 n2:1 n3:1")
	before := w.view().Replication("c").Revision
	w.seal(0, "n4")
	w.expectMembers("n1:1 n2:1 n3:1 n4:1")

	old := w.said["c"]["n1"]
	old.Detached, old.DetachedAt = []nodeID{"n3"}, before
	w.expectMembers("n1:1 n2:1 n3:1 n4:1")
	old.DetachedAt = w.view().Replication("c").Revision
	w.release("c", false)
	w.seal(100, "n1")
	w.pass(time.Second)
	w.expectPrimary("n1")
	w.said["c"]["n1"] = old
	w.expectMembers("n1:1 n2:1 n3:1 n4:1")

	old.Leads = w.view().Owner("c").Token
	w.said["c"]["n2"].Address = "n2:2"
	w.expectMembers("n1:1 n2:2 n4:1")
	if plan := w.plan(); len(plan.Ops) > 0 {
		t.Errorf("still plans %+v", plan.Ops[0].Body)
	}
}

// A wanted copy without a position is kept out of S for a while, because it could not seal. Then it enters,
// because only a member is refilled.
func TestCopyWithoutPositionEnters(t *testing.T) {
	w := moved(t, "n3")
	w.lose("n4")
	w.expectMembers("n1:1 n2:1 n3:1")
	w.pass(9 * time.Second)
	w.expectMembers("n1:1 n2:1 n3:1")
	w.pass(time.Second)
	w.expectMembers("n1:1 n2:1 n3:1 n4:1")
}

// R5: whatever the cause, a primary is asked to yield only at a small lag, and to the replica that lags least.
func TestHandOverNeedsSmallLag(t *testing.T) {
	incarnation := func(w *world) placement.Incarnation { return w.view().Node("n1").Incarnation }
	for _, c := range []struct {
		name  string
		cause placement.YieldCause
		begin func(*world)
	}{
		{"drain", placement.YieldLeaving, func(w *world) { w.do(&fsm.SetEligibility{Node: "n1", Eligibility: placement.Draining}) }},
		{"stop", placement.YieldLeaving, func(w *world) { w.stopping[incarnation(w)] = true }},
		{"slow disk", placement.YieldImpaired, func(w *world) {
			w.do(&fsm.SetCondition{Node: "n1", Incarnation: incarnation(w), Kind: placement.ConditionSlowDisk, Why: "slow"})
		}},
		{"move", placement.YieldMove, func(w *world) {
			w.start("n4", placement.CapabilityAdapter, placement.CapabilityOwner)
			w.do(&fsm.Force{Chain: "c", From: "n1", To: "n4"})
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := serving(t, 3, 1)
			w.follow("c", map[nodeID]time.Duration{"n2": 3 * time.Second, "n3": time.Minute})
			c.begin(w)
			w.expectHandOver("")
			w.follow("c", map[nodeID]time.Duration{"n2": time.Second, "n3": 100 * time.Millisecond})
			w.expectHandOver("n3")
			if got := w.view().Owner("c").Yielding; got != c.cause {
				t.Errorf("the cause is %q, want %q", got, c.cause)
			}
		})
	}
}

// R5: a small lag counts only if both ends have said so lately, and the replica has the primary's token.
func TestUnfitSuccessors(t *testing.T) {
	long := placement.Time(3 * time.Second)
	for why, spoil := range map[string]func(*world){
		"it has not reported its position lately":                func(w *world) { w.silent["n2"] = w.Clock - long },
		"the primary on node n1 has not reported its lag lately": func(w *world) { w.silent["n1"] = w.Clock - long },
		"its step fails: hangs":                                  func(w *world) { w.said["c"]["n2"].Error = "hangs" },
		"it has lost its data, and is not full again":            func(w *world) { w.lose("n2") },
		"it is not connected to the primary":                     func(w *world) { w.said["c"]["n1"].Lags = nil },
		"it does not have the primary's first write yet":         func(w *world) { w.seal(0, "n2") },
		"it lags by 2.5s, and at most 2s is allowed":             func(w *world) { w.said["c"]["n1"].Lags[0].Time = 2500 * time.Millisecond },
	} {
		w := serving(t, 2, 1)
		spoil(w)
		_, verdict := w.view().MaySucceed(w.view().Chain("c"), "n2", w.standing, w.Clock)
		if want := "node n2 cannot take over chain c: " + why; verdict.Detail != want {
			t.Errorf("got %q, want %q", verdict.Detail, want)
		}
		w.do(&fsm.SetEligibility{Node: "n1", Eligibility: placement.Draining})
		w.expectHandOver("")
	}
}

// R5: after a release, R2 applies: the successor wins a tie at once, but not against a higher position.
func TestSuccessorWinsOnlyTies(t *testing.T) {
	for offset, want := range map[uint64]nodeID{100: "n3", 99: "n1"} {
		w := serving(t, 3, 1)
		w.do(&fsm.HandOver{Chain: "c", To: "n3", Cause: placement.YieldOperator})
		w.release("c", false)
		w.expectPrimary("")
		w.seal(100, "n1")
		if w.seal(offset, "n3"); offset == 99 {
			w.expectPrimary("")
			w.seal(99, "n2")
		}
		w.expectPrimary(want)
	}
}

// A hand-over that comes back to the old primary is repeated after a pause that doubles, because each try
// locks clients out. A node that stops yields anyway, so it gets a successor at once.
func TestHandOverComesBack(t *testing.T) {
	w := serving(t, 2, 1)
	comeBack := func() {
		t.Helper()
		w.expectHandOver("n2")
		w.release("c", false)
		w.seal(100, "n1")
		w.seal(99, "n2")
		w.expectPrimary("n1")
		w.follow("c", nil)
	}
	w.do(&fsm.SetEligibility{Node: "n1", Eligibility: placement.Draining})
	for _, pause := range []time.Duration{5 * time.Second, 10 * time.Second} {
		comeBack()
		w.pass(pause - 1)
		w.expectHandOver("")
		w.pass(1)
	}
	comeBack()
	w.stopping[w.view().Node("n1").Incarnation] = true
	w.expectHandOver("n2")
}

// A member whose copy is gone from the chain wins if it alone has every write. It hands over once another
// has caught up (R5).
func TestPrimaryWithoutHolder(t *testing.T) {
	w := moved(t, "n3")
	if w.view().Chain("c").Wanted("n3") {
		t.Fatal("the copy has not moved")
	}
	w.powerOff("n1")
	w.seal(40, "n2")
	w.seal(90, "n3")
	w.expectPrimary("n3")
	w.follow("c", map[nodeID]time.Duration{"n1": time.Minute, "n2": time.Minute})
	w.expectHandOver("")
	w.follow("c", map[nodeID]time.Duration{"n1": time.Minute})
	w.expectHandOver("n2")
}

// R5: balance makes the primaries even over the nodes with an adapter, at a small lag. It does not compare
// them with other nodes, whose chains they cannot own. The same holds with measured loads.
func TestBalance(t *testing.T) {
	for _, measured := range []bool{false, true} {
		w, ids := newWorld(t, "n1", "n2", "n3"), chains("c", 12)
		w.start("other", placement.CapabilityOwner)
		w.create(placement.Spec{Desired: 1, Owned: true}, chains("plain", 60)...)
		w.create(placement.Spec{Desired: 3, Acks: new(1)}, ids...)
		w.handOvers()
		loads := &fsm.SetLoads{Chains: ids}
		for _, id := range ids {
			w.sealChain(id, 0, "n1", "n2", "n3")
			loads.Loads = append(loads.Loads, 1000)
		}
		w.silent["n2"], w.silent["n3"] = w.Clock, w.Clock
		if w.plan(); measured {
			w.do(loads)
		}
		w.pass(time.Hour)
		for _, lag := range []time.Duration{time.Minute, time.Second} {
			for _, id := range ids {
				w.follow(id, map[nodeID]time.Duration{"n2": lag, "n3": lag})
			}
			for _, h := range w.handOvers() {
				w.release(h.Chain, false)
				w.sealChain(h.Chain, 100, "n1", h.To)
			}
			w.plan()
			want := map[time.Duration][]int{time.Minute: {12, 60}, time.Second: {4, 4, 4, 60}}[lag]
			if got := w.owned(); !slices.Equal(got, want) {
				t.Errorf("measured %t, lag %v: the nodes own %v, want %v", measured, lag, got, want)
			}
		}
	}
}
