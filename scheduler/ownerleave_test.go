package scheduler_test

import (
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// A copy that could not leave a node, because no other node has a service that can own its chain,
// must count as stuck. Naive: the drain waits for ever, and nobody says why.
func TestDrainOfOnlyService(t *testing.T) {
	f := newFleet(t, 1)
	f.join("n2", "no")
	f.create(placement.Spec{}, "a", 1, "n1")
	examine := func() scheduler.DrainProgress {
		v := f.Machine.View()
		return scheduler.ExamineDrain(scheduler.Input{View: &v.View, Now: f.Clock, Config: v.Config}, "n1")
	}
	if p := examine(); p.Stuck != 1 || !strings.Contains(p.Examples[0].Why, "no service") || !strings.Contains(p.Examples[0].Help, "--owned=false") {
		t.Errorf("without another service: %+v", p)
	}
	f.join("n3", "yes")
	if p := examine(); p.Stuck != 0 {
		t.Errorf("with another service: %+v", p)
	}
}

// run lets the leader, the nodes and their services work until there is nothing more to do.
func (f *fleet) run() {
	f.Helper()
	l := simcluster.Leader{Planner: scheduler.NewPlanner()}
	for range 100 {
		f.settle()
		v := f.Machine.View()
		p := l.Plan(l.Input(v), v.Touched)
		if len(p.Decisions) == 0 {
			return
		}
		if _, err := f.Commit(f.Proposal(p.Decisions)); err != nil {
			f.Fatal(err)
		}
		if _, err := f.Do(f.Yielded("")...); err != nil {
			f.Fatal(err)
		}
		if err := f.Work(); err != nil {
			f.Fatal(err)
		}
	}
	f.Fatal("the cluster never comes to rest")
}

// A node drains whose copy is a surplus one, but the only one that can have an owner. Naive: that
// copy cannot go, the other one stays, and nothing is moved to the node with a service.
func TestDrainOfSurplusOwner(t *testing.T) {
	f := newFleet(t, 1)
	f.join("n2", "no")
	f.join("n3", "yes")
	f.create(placement.Spec{}, "a", 1, "n1", "n2")
	f.settle()
	f.owns(0, 1, 0, 0)
	f.do(fsm.NewPutChain("a00000", placement.Spec{Desired: 1, Owned: true}), &fsm.SetEligibility{Node: "n1", Eligibility: placement.Draining})
	f.run()
	f.owns(0, 0, 0, 1)
}

// A move waits for a hand-over to a node whose service has just given the chain up. When that node
// may be tried again, the leader must look at the move. Naive: nothing changes then, so the move waits
// until something else does.
func TestMoveWaitsForBackoff(t *testing.T) {
	f := newFleet(t, 2)
	f.create(placement.Spec{}, "a", 1, "n1")
	f.settle()
	const id = placement.ChainID("a00000")
	f.do(&fsm.Force{Chain: id, From: "n1", To: "n2"})
	plan := func() scheduler.Plan {
		v := f.Machine.View()
		return scheduler.Decide(scheduler.Input{View: &v.View, Now: f.Clock, Config: v.Config})
	}
	if _, err := f.Commit(f.Proposal(plan().Decisions)); err != nil {
		t.Fatal(err)
	}
	f.do(&fsm.HandOver{Chain: id, To: "n2", Cause: placement.YieldOperator})
	if _, err := f.Do(f.Yielded("")...); err != nil {
		t.Fatal(err)
	}
	f.do(&fsm.ReleaseOwners{Items: []fsm.Release{{Chain: id, Token: f.Machine.View().Owner(id).Token, Failed: true}}})
	f.do(&fsm.GrantOwners{Node: "n1", Incarnation: f.Machine.View().Node("n1").Incarnation, Chains: []placement.ChainID{id}})
	until := f.Machine.View().Owner(id).Backoffs[0].Until
	if p := plan(); len(p.Decisions) > 0 || p.Wake != until {
		t.Errorf("the leader looks again at %v, want %v: %+v", p.Wake, until, p.Decisions)
	}
	f.Clock = until
	f.do()
	f.run()
	f.owns(0, 0, 1)
}

// A draining node owns a chain that moves, and the target restarts without its service. The move must
// be called off, and the chain must go to another node. Naive: the owner waits for ever for a node
// to which it can hand over.
func TestTargetLosesItsService(t *testing.T) {
	f := newFleet(t, 3)
	f.create(placement.Spec{}, "a", 1, "n1")
	f.settle()
	f.do(&fsm.SetEligibility{Node: "n1", Eligibility: placement.Draining})
	v := f.Machine.View()
	p := scheduler.Decide(scheduler.Input{View: &v.View, Now: f.Clock, Config: v.Config})
	if _, err := f.Commit(f.Proposal(p.Decisions)); err != nil {
		t.Fatal(err)
	}
	move := f.Machine.View().Chain("a00000").Rebalance()
	if move == nil {
		t.Fatal("no move off the draining node")
	}
	f.join(move.To, "no")
	f.run()
	v = f.Machine.View()
	if o := v.Owner("a00000"); o.Node == "n1" || o.Node == move.To || o.Vacant() {
		t.Errorf("node %q owns the chain; its copy was moving to %s", o.Node, move.To)
	}
	if c := v.Chain("a00000"); len(c.Moves) > 0 {
		t.Errorf("the chain still has the moves %+v", c.Moves)
	}
}

// A node whose program crashes again and again must get only the chains that no other node can own.
// Naive: balance sees a node that owns nothing, and interrupts healthy owners after each cooldown.
func TestServiceIsDown(t *testing.T) {
	f := newFleet(t, 3)
	f.down = "n3"
	f.create(placement.Spec{}, "a", 14, "n1", "n2", "n3")
	f.create(placement.Spec{}, "only", 1, "n3")
	f.settle()
	f.Clock = f.Clock.Add(f.Machine.View().Config.OwnerCooldown)
	f.settle()
	f.owns(0, 7, 7, 1)
	f.down = ""
	f.settle()
	f.owns(0, 5, 5, 5)
}

// A move must not take a chain from a healthy owner while the target's program is down, or
// while the leader has not heard whether it is.
func TestMoveWaitsForService(t *testing.T) {
	f := newFleet(t, 2)
	f.create(placement.Spec{}, "a", 1, "n1")
	f.settle()
	f.do(&fsm.Force{Chain: "a00000", From: "n1", To: "n2"})
	plan := func() scheduler.Plan {
		v := f.Machine.View()
		down := func(n *placement.Node) bool { return n.ID == f.down }
		renewed := func(n *placement.Node) bool { return !f.silent[n.ID] }
		return scheduler.Decide(scheduler.Input{View: &v.View, Now: f.Clock, Config: v.Config, Down: down, Renewed: renewed})
	}
	if _, err := f.Commit(f.Proposal(plan().Decisions)); err != nil {
		t.Fatal(err)
	}
	f.down = "n2"
	if p, next := plan(), f.Clock.Add(f.Machine.View().Config.TickInterval); len(p.Decisions) > 0 || p.Wake != next {
		t.Errorf("the leader looks again at %v, want %v and no decision: %+v", p.Wake, next, p.Decisions)
	}
	f.down, f.silent["n2"] = "", true
	if p := plan(); len(p.Decisions) > 0 {
		t.Errorf("before the target has renewed its lease: %+v", p.Decisions)
	}
	f.silent["n2"] = false
	if len(plan().Decisions) == 0 {
		t.Error("no hand-over although the service runs again")
	}
}
