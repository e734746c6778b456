package copies

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
)

// When a node fails, the others get new tasks only for the chains that they share with it, and none of
// their other tasks has changed.
func TestChangeOfANodeConcernsSharedChains(t *testing.T) {
	const nodes, chains = 12, 132
	c := simcluster.New()
	do := func(bodies ...fsm.Body) {
		t.Helper()
		for _, b := range bodies {
			if _, err := c.Do(fsm.Op{Body: b}); err != nil {
				t.Fatal(err)
			}
		}
	}
	name := func(i int) placement.NodeID { return placement.NodeID(fmt.Sprint("n", i%nodes)) }
	do(&fsm.Genesis{ClusterID: "c", Name: "c", Lineage: "l"}, &fsm.RaiseLevel{Level: fsm.Level})
	for i := range nodes {
		a := &fsm.Announce{Node: name(i), Instance: string(name(i)), Process: "p", Role: placement.RoleServer, FeatureLevel: fsm.Level}
		a.SetAddresses(placement.Addresses{Node: string(name(i)) + ":7400"})
		do(a)
		do(c.Report(name(i), true, nil)[0].Body)
	}
	for i := range chains { // each pair of nodes shares two
		id := placement.ChainID(fmt.Sprint("c", i))
		do(fsm.NewPutChain(id, placement.Spec{Desired: 2}))
		for _, to := range []placement.NodeID{name(i), name(i + 1 + i/nodes)} {
			v := c.Machine.View()
			d := placement.Decision{
				Kind: placement.KindAssign, Cause: placement.CauseRepair, Chain: id, ChainRevision: v.Chain(id).Revision, To: to,
			}
			if to != name(i) {
				d.Source = name(i)
			}
			if res, err := c.Commit(c.Proposal([]placement.Decision{d})); err != nil || !res[0].OK() {
				t.Fatal(res, err)
			}
			if err := c.Work(); err != nil {
				t.Fatal(err)
			}
		}
	}
	old := c.Machine.View()
	do(&fsm.Observe{Node: "n1", Incarnation: old.Node("n1").Incarnation, State: placement.NodeSuspect})
	now := c.Machine.View()

	var want []placement.ChainID
	before := old.Tasks("n0").List
	for i, task := range now.Tasks("n0").List {
		if !reflect.DeepEqual(task, before[i]) {
			want = append(want, task.Chain)
		}
	}
	if got, _, known := changedChains("n0", old, now); !known || len(want) != 2 || !slices.Equal(got, want) {
		t.Errorf("n0 gets new tasks for %v (known: %v), but those for %v have changed", got, known, want)
	}
	if _, _, known := changedChains("n1", old, now); known {
		t.Error("the node itself does not get all its tasks")
	}
}
