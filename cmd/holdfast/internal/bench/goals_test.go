package bench

import (
	"fmt"
	"slices"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

// With each goal and with all, the plan benchmark starts at rest, and a node that joins gets copies.
func TestPlanWithGoals(t *testing.T) {
	for _, goals := range []Goals{{}, {Racks: true}, {Resources: true}, {AntiAffinity: true}, {true, true, true}} {
		t.Run(fmt.Sprintf("%+v", goals), func(t *testing.T) {
			cfg := tiny(t)
			cfg.Chains, cfg.Nodes, cfg.Length, cfg.Goals, cfg.Join = 1200, 12, cfg.Length/20, goals, true
			r, err := Plan(t.Context(), cfg)
			if err != nil {
				t.Fatal(err)
			}
			if got := has(t, r, "join_seconds", "join_decisions", "node_loss_decisions"); got["cold_decisions"] != 0 {
				t.Errorf("the first plan decides %v times", got["cold_decisions"])
			}
		})
	}
}

// The state has what the goals ask for, and each group is as even in each zone as it can be, also
// if the zones differ in size and the last group is short.
func TestWorldMeetsGoals(t *testing.T) {
	cfg := tiny(t)
	cfg.Chains, cfg.Nodes, cfg.Goals = 2300, 100, Goals{true, true, true}
	w, err := newWorld(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	v := w.Machine.View()
	counts := map[string][]int{} // by group and zone, of each node
	for _, id := range w.nodes {
		n, held := v.Node(id), map[string]int{}
		if n.Rack == "" || len(v.Used(id)) != 3 || v.Used(id).Get("cpu") > n.Resources.Get("cpu") {
			t.Fatalf("node %s is in rack %q, and uses %v of %v", id, n.Rack, v.Used(id), n.Resources)
		}
		v.ChainsOn(id, func(c *placement.Chain, _ *placement.Holder) bool {
			held[c.Spec.AntiAffinity[0]]++
			return true
		})
		for group := range 5 {
			name := fmt.Sprintf("tenant=t%02d", group)
			counts[name+" "+n.Zone] = append(counts[name+" "+n.Zone], held[name])
		}
	}
	for key, list := range counts {
		if least, most := slices.Min(list), slices.Max(list); least == 0 || most > least+1 {
			t.Errorf("%s: %d to %d copies on a node", key, least, most)
		}
	}
}
