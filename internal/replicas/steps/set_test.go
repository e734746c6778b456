package steps_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/replicas/steps"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// A change of one chain affects only its copy, however many the node has. Other changes affect all copies.
func TestSeeReturnsTheAffectedCopies(t *testing.T) {
	const count = 20
	c := simcluster.New()
	commit := func(ops ...fsm.Op) {
		t.Helper()
		if _, err := c.Do(ops...); err != nil {
			t.Fatal(err)
		}
	}
	do := func(body fsm.Body) { commit(fsm.Op{Reason: "test", Body: body}) }
	announce := func(id placement.NodeID) {
		do(fsm.NewAnnounce(&placement.Node{
			ID: id, Instance: string(id), Process: "p", Role: placement.RoleServer, FeatureLevel: fsm.Level,
			Capabilities: placement.Capabilities{
				{Key: placement.CapabilityAdapter, Text: "yes"}, {Key: placement.CapabilityOwner, Text: "yes"},
			},
		}))
		commit(c.Report(id, true, nil)...)
	}
	create := func(id placement.ChainID) holder.Replica {
		do(fsm.NewPutChain(id, placement.Spec{Desired: 1, Acks: new(0)}))
		v := &c.Machine.View().View
		commit(c.Proposal(scheduler.Decide(scheduler.Input{View: v, Now: c.Clock, Config: v.Config}).Decisions).Ops...)
		if err := c.Work(); err != nil {
			t.Fatal(err)
		}
		return holder.Replica{Chain: id, ID: v.Replication(id).ID}
	}
	c.Clock += placement.Time(time.Second)
	do(&fsm.Genesis{ClusterID: "test", Name: "test", Lineage: "test"})
	do(&fsm.RaiseLevel{Level: fsm.Level})
	announce("a")
	var held []holder.Replica
	for i := range count {
		held = append(held, create(placement.ChainID(fmt.Sprint("db", i))))
	}

	set := steps.NewSet("a", held)
	var process placement.Incarnation
	expect := func(what string, want int) {
		t.Helper()
		if got := len(set.See(c.Machine.View(), process)); got != want {
			t.Errorf("%s affects %d copies, want %d", what, got, want)
		}
	}
	expect("the first state", count)
	process = c.Machine.View().Node("a").Incarnation
	expect("the incarnation", count)
	expect("the same state", 0)
	do(fsm.NewPutChain("db1", placement.Spec{Desired: 2, Acks: new(0)}))
	expect("a new spec", 1)
	set.Features.Stop = true
	expect("a new feature", count)
	create("new")
	expect("a new chain", 1)
	announce("b")
	expect("a new node", count+1)
}

// No state says that a late lease was renewed, so every look must reach a primary that waits for that.
func TestSeeReturnsAPrimaryWithALateLease(t *testing.T) {
	for left, want := range map[time.Duration]int{lease / 2: 0, lease / 5: 1} {
		r := serving(t)
		r.own.Until = r.now + left
		r.run(brief)
		view := r.view()
		r.set.See(view, r.process)
		if got := len(r.set.See(view, r.process)); got != want {
			t.Errorf("with %v of the lease left, See returns %d copies, want %d", left, got, want)
		}
	}
}
