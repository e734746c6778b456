package scheduler_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// A pool, its workers and their loads must change neither the plan for copies nor that for the owners of
// nodes, whether the planner follows the changes or begins anew.
func TestPlansIgnorePools(t *testing.T) {
	c := simcluster.New()
	do := func(body fsm.Body) fsm.Result {
		t.Helper()
		results, err := c.Do(fsm.Op{Body: body})
		if err != nil {
			t.Fatal(err)
		}
		return results[0]
	}
	do(&fsm.Genesis{ClusterID: "c", Name: "c", Lineage: "l"})
	do(&fsm.RaiseLevel{Level: fsm.Level})
	for _, id := range []placement.NodeID{"a", "b"} {
		a := &fsm.Announce{Node: id, Instance: string(id), Process: "1", Role: placement.RoleServer, FeatureLevel: fsm.Level}
		a.SetCapabilities(placement.Capabilities{
			{Key: placement.CapabilityEmptyCopies, Text: "ready"}, {Key: placement.CapabilityOwner, Text: "yes"},
		})
		do(a)
		do(c.Report(id, true, nil)[0].Body)
	}
	planner := scheduler.NewPlanner()
	plans := func() (followed, anew []placement.Decision, owners scheduler.OwnerPlan) {
		v := c.Machine.View()
		in := new(simcluster.Leader).Input(v)
		owners = scheduler.Owners(scheduler.OwnerInput{View: &v.View, Now: v.Now, Balance: true, Renewed: func(*placement.Node) bool { return true }})
		return planner.Plan(in, v.Touched).Decisions, scheduler.Decide(in).Decisions, owners
	}
	do(fsm.NewPutChain("vacant", placement.Spec{Desired: 1, Owned: true}))
	first, _, _ := plans()
	do(fsm.NewDecide(first[0]))
	do(fsm.NewPutChain("unplaced", placement.Spec{Desired: 1}))
	want, _, wantOwners := plans()
	if len(want) == 0 || len(wantOwners.Grants) == 0 {
		t.Fatalf("there is nothing to compare: %v, %v", want, wantOwners)
	}

	do(&fsm.PutPool{Pool: "p", Slots: 3})
	do(&fsm.GrantChains{Items: []fsm.Grant{{Chain: "p-0", To: do(&fsm.JoinPool{Pool: "p"}).Incarnation}}})
	do(&fsm.SetLoads{Chains: []placement.ChainID{"p-0"}, Loads: []int64{1000}})
	followed, anew, owners := plans()
	if diff := cmp.Diff([]any{want, want, wantOwners}, []any{followed, anew, owners}); diff != "" {
		t.Errorf("(-without +with a pool):\n%s", diff)
	}
}
