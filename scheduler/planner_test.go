package scheduler_test

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/internal/scene"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// A planner that is told what changed must make exactly the same plans as Decide
// (docs/internals/rules.md#s25). The test compares both on random histories of chains, nodes,
// configuration, decisions, time and limits.
func TestPlannerEqualsDecide(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := drawScene(t)
		var production scheduler.PlacementScorer = scorer.New()
		if rapid.IntRange(0, 9).Draw(t, "no scorer") == 0 {
			production = nil
		}
		planner := scheduler.NewPlanner()
		views := map[placement.Revision]*placement.View{}
		facts := placement.Facts{}
		var cursor scheduler.Cursor
		for range rapid.IntRange(1, 12).Draw(t, "steps") {
			view := s.View()
			in := scheduler.Input{
				View: view, Facts: facts, Now: s.Now, Config: s.Config, Scorer: production, Cursor: cursor,
				Work: rapid.SampledFrom([]int{0, 0, 1, 2, 5}).Draw(t, "work"),
			}
			want, got := scheduler.Decide(in), planner.Plan(in, changesTo(views, view))
			if diff := cmp.Diff(want, got); diff != "" {
				t.Fatalf("at revision %d (-decided +planned):\n%s", view.Revision, diff)
			}
			views[view.Revision], cursor = view, want.Next
			for range rapid.IntRange(0, 3).Draw(t, "changes") {
				facts = step(t, s, facts, want)
			}
		}
	})
}

// changesTo reports all differences between one of the older views and now.
func changesTo(views map[placement.Revision]*placement.View, now *placement.View) scheduler.Changes {
	return func(since placement.Revision, chain func(placement.ChainID), node func(placement.NodeID)) bool {
		old := views[since]
		for id := range differing(old.Chains, now.Chains) {
			chain(id)
		}
		for id := range differing(old.Nodes, now.Nodes) {
			node(id)
		}
		return true
	}
}

// differing returns the keys whose values differ between the tables.
func differing[K ~string, V any](old, now placement.Table[K, V]) map[K]bool {
	keys := map[K]bool{}
	add := func(key K, _ V) bool {
		a, was := old.Get(key)
		b, is := now.Get(key)
		if was != is || !reflect.DeepEqual(a, b) {
			keys[key] = true
		}
		return true
	}
	old.Ascend("", add)
	now.Ascend("", add)
	return keys
}

// step changes the scene in one way. Changes outside the state do not advance the revision.
func step(t *rapid.T, s *scene.Scene, facts placement.Facts, plan scheduler.Plan) placement.Facts {
	kind := rapid.IntRange(0, 11).Draw(t, "step")
	if kind < 10 && kind != 4 {
		s.Draw()
	}
	nodes := slices.Sorted(maps.Keys(s.Nodes))
	chains := slices.Sorted(maps.Keys(s.Chains))
	switch kind {
	case 0, 1, 2:
		for _, d := range plan.Decisions {
			if rapid.IntRange(0, 4).Draw(t, "accepted") > 0 {
				s.Apply(d)
			}
		}
	case 3:
		s.Work()
	case 4:
		s.Now = s.Now.Add(rapid.SampledFrom([]time.Duration{1, 2, time.Second, time.Minute, time.Hour}).Draw(t, "later"))
	case 5:
		drawNode(t, s.Nodes[rapid.SampledFrom(nodes).Draw(t, "node")])
	case 6:
		drawNode(t, s.AddNode(placement.NodeID(fmt.Sprintf("n%d", rapid.IntRange(0, 8).Draw(t, "new node")))))
	case 7:
		delete(s.Nodes, rapid.SampledFrom(nodes).Draw(t, "gone node"))
	case 8:
		drawChain(t, s, placement.ChainID(fmt.Sprintf("c%d", rapid.IntRange(0, 12).Draw(t, "new chain"))), len(nodes))
		if len(chains) > 1 && rapid.Bool().Draw(t, "gone") {
			delete(s.Chains, rapid.SampledFrom(chains).Draw(t, "gone chain"))
		}
	case 9:
		drawHold(t, s)
	case 10:
		s.Config.ScoreFloor = rapid.SampledFrom([]float64{0, 0.5, 1}).Draw(t, "floor")
		s.Config.BalanceMovesMax = rapid.IntRange(0, s.Config.MovesMax).Draw(t, "balance moves")
	case 11:
		return drawFacts(t, nodes)
	}
	if len(s.Nodes) == 0 {
		s.AddNode("n0")
	}
	return facts
}

// drawFacts draws the telemetry of some nodes.
func drawFacts(t *rapid.T, nodes []placement.NodeID) placement.Facts {
	samples := map[placement.NodeID]placement.Sample{}
	for _, id := range nodes {
		if rapid.Bool().Draw(t, "sampled") {
			samples[id] = placement.Sample{Load: rapid.Float64Range(0, 6).Draw(t, "load"), FreeBytes: -1, MemoryFreeBytes: -1}
		}
	}
	return placement.Facts{Samples: placement.TableOf(samples)}
}

// If the work of a pass is limited, Plan.Passes passes must examine every chain that might
// move, each once (docs/internals/rules.md#s25). The test has more chains without a better node than
// one pass may examine, and starts at every cursor.
func TestPassesExamineEverything(t *testing.T) {
	for _, start := range []placement.ChainID{"", "c03", "c99"} {
		s := scene.New()
		s.AddNode("a")
		for i := range 7 {
			s.AddChain(placement.ChainID(fmt.Sprintf("c%02d", i)), 1, "a")
		}
		asked := map[placement.ChainID]bool{}
		in := inputOf(s, &scheduler.Custom{Score: func(c *placement.Chain, _ *placement.Node) (float64, bool) {
			asked[c.ID] = true
			return 0, true
		}})
		in.Work, in.Cursor.BalanceNode, in.Cursor.Balance = 2, "a", start
		passes := 0
		for lap := 1; passes < lap; passes++ {
			plan := scheduler.Decide(in)
			in.Cursor, lap = plan.Next, plan.Passes
		}
		if passes != 4 {
			t.Errorf("from %q: 7 chains, 2 a pass, take %d passes, want 4", start, passes)
		}
		for id := range s.Chains {
			if !asked[id] {
				t.Errorf("from %q: %d passes have not looked at %s", start, passes, id)
			}
		}
	}
}

// The work of a balance pass must be limited even if another copy of each chain is the one
// to move.
func TestBalanceWorkIsBounded(t *testing.T) {
	s := scene.New()
	for _, id := range []placement.NodeID{"a", "b", "c"} {
		s.AddNode(id)
	}
	for i := range 1000 {
		s.AddChain(placement.ChainID(fmt.Sprintf("c%04d", i)), 2, "a", "b")
	}
	asked := map[placement.ChainID]bool{}
	in := inputOf(s, &scheduler.Custom{Score: func(c *placement.Chain, n *placement.Node) (float64, bool) {
		asked[c.ID] = true
		return map[placement.NodeID]float64{"a": 0, "b": 0.1, "c": 1}[n.ID], true
	}})
	in.Work = 10
	scheduler.Decide(in)
	if len(asked) > 2*in.Work {
		t.Errorf("%d chains were scored, the work is %d", len(asked), in.Work)
	}
}

// Of the copies on a loaded node, balance must first move the one that levels the load
// most.
func TestBalanceMovesWhatLevelsMost(t *testing.T) {
	s := scene.New()
	s.AddNode("a")
	s.AddNode("b")
	for i := range 10 {
		s.AddChain(placement.ChainID(fmt.Sprintf("light%d", i)), 1, "a")
	}
	s.AddChain("heavy", 1, "a").Spec.Weight = 10 * int64(placement.ScoreOne)
	s.Config.MovesMax = 1
	plan := scheduler.Decide(inputOf(s, &scheduler.Custom{Score: func(_ *placement.Chain, n *placement.Node) (float64, bool) {
		return map[placement.NodeID]float64{"a": 0, "b": 1}[n.ID], true
	}}))
	if len(plan.Decisions) != 1 || plan.Decisions[0].Chain != "heavy" {
		t.Errorf("decided %+v, want one move, of heavy", plan.Decisions)
	}
}

// A new chain for which a client waits must get its copies before other chains.
func TestRepairWhereAClientWaits(t *testing.T) {
	s := scene.New()
	s.AddNode("a")
	for _, id := range []placement.ChainID{"new1", "new2", "written"} {
		s.AddChain(id, 1).AwaitsContent = id == "written"
	}
	s.Config.MovesMax = 1
	if plan := scheduler.Decide(inputOf(s, nil)); len(plan.Decisions) != 1 || plan.Decisions[0].Chain != "written" {
		t.Errorf("decided %+v, want one copy, of written", plan.Decisions)
	}
}

// Chains with one live copy must be repaired first, even after the budget was used up for a
// while.
func TestRepairOrderOutlastsBudget(t *testing.T) {
	s := scene.New()
	for _, id := range []placement.NodeID{"a", "b", "c", "d"} {
		n := s.AddNode(id)
		n.Capabilities = placement.Capabilities{{Key: placement.CapabilityEmptyCopies, Text: "ready"}}
	}
	add := func(id placement.ChainID, desired int, on ...placement.NodeID) {
		c := s.AddChain(id, desired, on...)
		c.Content = &placement.Content{Version: 1, SHA256: strings.Repeat("1", 64), Size: 1 << 30}
		for i := range c.Holders {
			c.Holders[i].SHA256, c.Holders[i].SizeBytes = c.Content.SHA256, c.Content.Size
		}
	}
	for _, id := range []placement.ChainID{"c1", "c2", "c3", "c4"} {
		add(id, 2, "a")
	}
	add("e1", 3, "a", "b")
	s.Config.MovesMax = 1
	in := inputOf(s, nil)
	in.Work = 4
	in.View.OpenMoves.Total = 1
	in.Cursor = scheduler.Decide(in).Next
	in.View.OpenMoves.Total = 0
	if plan := scheduler.Decide(in); len(plan.Decisions) != 1 || plan.Decisions[0].Chain != "c1" {
		t.Errorf("decided %+v, want one repair, of c1", plan.Decisions)
	}
}

// A chain that falls to one live copy must go first, also while the cursor is among those with two.
func TestLastCopyGoesBeforeCursor(t *testing.T) {
	s := scene.New()
	for _, id := range []placement.NodeID{"a", "b", "c"} {
		s.AddNode(id)
	}
	s.AddChain("c1", 3, "a", "b")
	s.AddChain("c2", 3, "a", "b")
	s.Config.MovesMax = 1
	cursor := scheduler.Decide(inputOf(s, nil)).Next
	s.AddChain("last", 3, "a")
	in := inputOf(s, nil)
	in.Cursor = cursor
	if plan := scheduler.Decide(in); len(plan.Decisions) != 1 || plan.Decisions[0].Chain != "last" {
		t.Errorf("decided %+v, want one repair, of last", plan.Decisions)
	}
}
