package fsm

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/placement"
)

// loadsIn returns the measured loads of a view in a form that can be compared.
func loadsIn(v *View) (chains map[placement.ChainID]placement.Load, nodes map[placement.NodeID]placement.LoadTotal, unit int64) {
	chains, nodes = map[placement.ChainID]placement.Load{}, map[placement.NodeID]placement.LoadTotal{}
	if v.Loads.Chains == nil {
		return chains, nodes, v.Loads.Unit
	}
	v.Loads.Chains.Ascend("", func(id placement.ChainID, l placement.Load) bool {
		chains[id] = l
		return true
	})
	v.Loads.Nodes.Ascend("", func(id placement.NodeID, t placement.LoadTotal) bool {
		nodes[id] = t
		return true
	})
	return chains, nodes, v.Loads.Unit
}

// sameLoads fails if the totals differ from those that a restored snapshot computes.
func (r *rig) sameLoads() {
	r.Helper()
	var data bytes.Buffer
	if _, err := r.m.View().WriteTo(&data); err != nil {
		r.Fatal(err)
	}
	again := New()
	if err := again.Restore(&data); err != nil {
		r.Fatal(err)
	}
	for name, v := range map[string]*View{"restored": again.View(), "forked": r.m.View().Fork().View()} {
		chains, nodes, unit := loadsIn(r.m.View())
		gotChains, gotNodes, gotUnit := loadsIn(v)
		if diff := cmp.Diff([]any{chains, nodes, unit, r.m.View().Loads.Total}, []any{gotChains, gotNodes, gotUnit, v.Loads.Total}); diff != "" {
			r.Errorf("the %s state differs:\n%s", name, diff)
		}
	}
}

// Loads must change the weight of nodes, but no chain's revision. The totals must follow every
// change of a chain, a copy and an owner exactly. The load of an owned chain counts at its
// owner, from the beginning of a hand-over on at the next one.
func TestLoads(t *testing.T) {
	r := newRig(t, "n1", "n2", "n3")
	for _, n := range []placement.NodeID{"n1", "n2", "n3"} {
		r.capable(n, placement.Capabilities{{Key: placement.CapabilityOwner, Text: "yes"}})
	}
	r.chain("a", placement.Spec{Desired: 2}, "n1", "n2")
	r.chain("b", placement.Spec{Desired: 2, Owned: true}, "n1", "n2")
	r.chain("c", placement.Spec{Desired: 2, Weight: 500_000}, "n1", "n2")
	weighs := func(n1, n2, n3 float64) {
		t.Helper()
		r.sameLoads()
		for id, want := range map[placement.NodeID]float64{"n1": n1, "n2": n2, "n3": n3} {
			if got := placement.Score(r.m.View().Weight(id)).Float(); got != want {
				t.Errorf("node %s has the weight %v, want %v", id, got, want)
			}
		}
	}
	weighs(2.5, 2.5, 0)
	revision := r.is("a").Revision

	res := r.do(&SetLoads{[]placement.ChainID{"a", "b", "none"}, []int64{1_000, 3_000, 1}})
	if want := []placement.Code{"", "", placement.UnknownChain}; !cmp.Equal(res.Items, want) {
		t.Errorf("answered %q, want %q", res.Items, want)
	}
	if r.is("a").Revision != revision {
		t.Error("a load gave its chain a new revision")
	}
	weighs(0.5+0.5+0.15, 0.5+0.5+0.15, 0) // the mean load of 2 counts 1; b has no owner yet

	r.do(&GrantOwners{"n1", r.m.View().Node("n1").Incarnation, []placement.ChainID{"b"}})
	weighs(0.5+0.5+1.5, 0.5+0.5+0.15, 0)
	r.do(&HandOver{"b", "n2", placement.YieldOperator})
	weighs(0.5+0.5+0.15, 0.5+0.5+1.5, 0)
	r.do(&ReleaseOwners{[]Release{{Chain: "b", Token: r.m.View().Owner("b").Token}}})
	weighs(0.5+0.5+0.15, 0.5+0.5+1.5, 0)

	r.do(&SetLoads{[]placement.ChainID{"a"}, []int64{2_000}}) // the mean rises by a quarter: the unit stays
	weighs(0.5+1+0.15, 0.5+1+1.5, 0)
	r.do(r.move(placement.CauseBalance, "a", "n1", "n3"))
	r.ready("a", "n3")
	weighs(0.5+0.15, 0.5+1+1.5, 1)
	r.do(&SetLoads{[]placement.ChainID{"a"}, []int64{17_000}})
	weighs(0.5+0.03, 0.5+1.7+0.3, 1.7)
	r.do(&DeleteChain{Chain: "a"})
	weighs(0.5+0.03, 0.5+0.3, 0)

	r.refuses(placement.Invalid, &SetLoads{[]placement.ChainID{"b"}, nil})
	if res := r.do(&SetLoads{[]placement.ChainID{"b"}, []int64{-1}}); res.Items[0] != placement.Invalid {
		t.Errorf("a negative load was answered %q", res.Items[0])
	}
}

// The averages have totals and a unit of their own, which a snapshot keeps.
func TestAveragesSurviveSnapshot(t *testing.T) {
	r := newRig(t, "a")
	r.chain("x", spec(1), "a")
	r.do(&SetAverages{[]placement.ChainID{"x"}, []int64{9000}, []int64{2000}, 100})
	r.refuses(placement.Invalid, &SetAverages{[]placement.ChainID{"x"}, []int64{1}, nil, 0})
	v, err := ReadSnapshot(bytes.NewReader(r.bytes()))
	if err != nil {
		t.Fatal(err)
	}
	latest, _ := v.Loads.Nodes.Get("a")
	average, _ := v.Averages.Nodes.Get("a")
	if latest.Load != 9000 || v.Loads.Unit != 9000 || average.Load != 2000 || v.Averages.Unit != 2000 {
		t.Errorf("load %d with unit %d, average %d with unit %d", latest.Load, v.Loads.Unit, average.Load, v.Averages.Unit)
	}
	if v.Averages.Variation != 100 {
		t.Errorf("variation %d", v.Averages.Variation)
	}
}
