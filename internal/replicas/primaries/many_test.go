package primaries_test

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// servingAmong returns a world in which n1 is the primary of c, beside other chains. It has just made a full pass.
func servingAmong(t *testing.T, others int) *world {
	w := serving(t, 3, 1)
	ids := chains("other", others)
	w.create(placement.Spec{Desired: 3, Acks: new(1)}, ids...)
	for _, id := range ids {
		w.sealChain(id, 0, "n1", "n2", "n3")
	}
	w.plan()
	for _, id := range ids {
		w.follow(id, nil)
	}
	w.plan()
	return w
}

// Among many chains, a failover and a new member wait for nothing, and their plans read no other chain's standings.
func TestPlansAmongManyChains(t *testing.T) {
	w := servingAmong(t, 100)
	plan := func() {
		in := w.input()
		in.Standings = func(chain chainID, node nodeID) *placement.Standing {
			if chain != "c" {
				t.Fatalf("the plan reads a standing of %s", chain)
			}
			return w.standing(chain, node)
		}
		w.commit(w.planner.Plan(in).Ops)
	}
	w.release("c", false)
	w.seal(100, "n1", "n2", "n3")
	plan()
	if w.view().Owner("c").Vacant() {
		t.Fatal("the chain has no new primary")
	}
	w.start("n4", placement.CapabilityAdapter, placement.CapabilityOwner)
	w.do(fsm.NewPutChain("c", placement.Spec{Desired: 4, Acks: new(1)}))
	w.schedule()
	w.seal(0, "n4")
	plan()
	if w.view().Replication("c").Member("n4") == nil {
		t.Error("the new copy is no member")
	}
}

// The planner acts on a new standing at once among few chains. Among many, it wakes the leader for it a moment later.
func TestStandingIsNotOverlooked(t *testing.T) {
	for others, wait := range map[int]time.Duration{98: 0, 99: 25 * time.Millisecond} {
		w := servingAmong(t, others)
		w.said["c"]["n2"].Address = "n2:2"
		if wait > 0 {
			if got := w.plan().Wake.Sub(w.Clock); got != wait {
				t.Fatalf("the plan wakes the leader after %v, want %v", got, wait)
			}
			w.pass(wait)
		}
		w.expectMembers("n1:1 n2:2 n3:1")
	}
}
