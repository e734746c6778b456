package scheduler_test

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

type rated struct {
	node  scheduler.NodeID
	score float64
}

// fixed is a Simple with a table of scores, and the alternatives for each chain, best first.
type fixed struct {
	scores       table
	alternatives map[scheduler.ChainID][]rated
}

func (f fixed) Score(chain scheduler.ChainID, node scheduler.NodeID) (float64, bool) {
	score, ok := f.scores[pair{chain, node}]
	return score, ok
}

func (f fixed) BestAlternative(chain scheduler.ChainID, exclude []scheduler.NodeID) (scheduler.NodeID, float64, bool) {
	for _, r := range f.alternatives[chain] {
		if !slices.Contains(exclude, r.node) {
			return r.node, r.score, true
		}
	}
	return "", 0, false
}

// answering is a Simple whose alternatives come from a function.
type answering struct {
	fixed
	answer func(exclude []scheduler.NodeID) scheduler.NodeID
}

func (a answering) BestAlternative(_ scheduler.ChainID, exclude []scheduler.NodeID) (scheduler.NodeID, float64, bool) {
	return a.answer(exclude), 0.9, true
}

// simpleInput returns a cluster in which node a has the only copy of chain x. Nodes b and c can
// take a copy; the nodes dead and cordoned cannot.
func simpleInput(s scheduler.Simple, desired int) scheduler.Input {
	nodes := map[placement.NodeID]*placement.Node{}
	for _, id := range []placement.NodeID{"a", "b", "c", "dead", "cordoned"} {
		nodes[id] = &placement.Node{
			ID: id, State: placement.NodeAlive, Eligibility: placement.Eligible, Inventoried: true, Weight: placement.ScoreOne,
		}
	}
	nodes["dead"].State, nodes["cordoned"].Eligibility = placement.NodeDead, placement.Cordoned
	chain := &placement.Chain{
		ID: "x", Revision: 7, EverReady: true, Spec: &placement.Spec{Desired: desired, Weight: int64(placement.ScoreOne)},
		Holders: []placement.Holder{{Node: "a", Phase: placement.Ready}},
	}
	return scheduler.Input{Now: 1, Config: scheduler.DefaultConfig(), Scorer: scheduler.FromSimple(s), View: &placement.View{
		Nodes:  placement.TableOf(nodes),
		Chains: placement.TableOf(map[placement.ChainID]*placement.Chain{chain.ID: chain}),
		Usages: placement.TableOf(map[placement.NodeID]placement.Usage{"a": {Ready: 1}}),
	}}
}

// targets returns the target and its score for each decision of a plan.
func targets(plan scheduler.Plan) string {
	text := ""
	for _, d := range plan.Decisions {
		text += fmt.Sprintf("%s %v", d.To, d.ScoreTo)
	}
	return text
}

func ranking(holder float64, alternatives ...rated) fixed {
	return fixed{table{{"x", "a"}: holder}, map[scheduler.ChainID][]rated{"x": alternatives}}
}

// The scheduler must see the entries of a scorer's table, and nothing where it has none.
func TestFixedScorerReturnsTableEntries(t *testing.T) {
	in := simpleInput(ranking(0.4, rated{"b", 0.9}), 1)
	scores := in.Scorer.Bind(in.View, in.Facts, nil)
	if score, ok := scores.Score("x", "a"); !ok || score != 0.4 {
		t.Errorf("the score of a is %v, %t, want 0.4", score, ok)
	}
	if score, ok := scores.Score("x", "c"); ok {
		t.Errorf("c has the score %v, want none", score)
	}
	if node, score, ok := scores.Choose("x", "a", placement.NoScore, func(scheduler.NodeID) bool { return true }); !ok || node != "b" || score != 0.9 {
		t.Errorf("the alternative is %s with %v, %t, want b with 0.9", node, score, ok)
	}
	if node, _, ok := scores.Choose("x", "a", placement.NoScore, func(n scheduler.NodeID) bool { return n != "b" }); ok {
		t.Errorf("without b the alternative is %s, want none", node)
	}
}

// Install must return the prior scorer, which must be comparable even if its Simple is not.
func TestRegistryReplacesSimple(t *testing.T) {
	var reg scheduler.Registry
	first, second := scheduler.FromSimple(fixed{}), scheduler.FromSimple(fixed{})
	if reg.HasScorer() || reg.Install(first) != nil || !reg.HasScorer() {
		t.Error("the first scorer is not the only one")
	}
	if reg.Install(second) != first || reg.Current() != second || first == second {
		t.Error("the second scorer did not replace the first")
	}
	if reg.Install(scheduler.FromSimple(nil)); reg.HasScorer() {
		t.Error("a nil Simple is a scorer")
	}
}

// A copy moves only by the floor and the gap, and only to a node that can take it, whatever a
// Simple answers.
func TestSimpleDecides(t *testing.T) {
	nan, inf, low := math.NaN(), math.Inf(1), ranking(0.1)
	for _, c := range []struct {
		name    string
		scorer  scheduler.Simple
		desired int
		want    string
	}{
		{"below the floor", ranking(0.4, rated{"c", 0.9}, rated{"b", 0.8}), 1, "c 0.9"},
		{"at the floor", ranking(0.5, rated{"c", 0.9}), 1, ""},
		{"within the gap", ranking(0.4, rated{"c", 0.6}), 1, ""},
		{"no alternative", low, 1, ""},
		{"no opinion of the holder", fixed{alternatives: ranking(0, rated{"c", 0.9}).alternatives}, 1, ""},
		{"holder is NaN", ranking(nan, rated{"c", 0.9}), 1, ""},
		{"holder is -Inf", ranking(-inf, rated{"c", 0.9}), 1, ""},
		{"out of range", ranking(-3, rated{"c", 7}), 1, "c 1"},
		{"both above 1", ranking(2, rated{"c", 7}), 1, ""},
		{"alternative is NaN", ranking(0.1, rated{"c", nan}, rated{"b", 0.8}), 1, "b 0.8"},
		{"alternative is Inf", ranking(0.1, rated{"c", inf}), 1, ""},
		{"the holder ranks first", ranking(0.1, rated{"a", 1}, rated{"b", 0.8}), 1, "b 0.8"},
		{"ineligible nodes rank first", ranking(0.1, rated{"dead", 1}, rated{"cordoned", 1}, rated{"c", 0.8}), 1, "c 0.8"},
		{"unknown nodes rank first", ranking(0.1, rated{"gone", 1}, rated{"", 1}, rated{"c", 0.8}), 1, "c 0.8"},
		{"insists on the holder", answering{low, func([]scheduler.NodeID) scheduler.NodeID { return "a" }}, 1, ""},
		{"insists on a dead node", answering{low, func([]scheduler.NodeID) scheduler.NodeID { return "dead" }}, 1, ""},
		{"invents nodes forever", answering{low, func(e []scheduler.NodeID) scheduler.NodeID { return scheduler.NodeID(strconv.Itoa(len(e))) }}, 1, ""},
		{"overwrites its argument", answering{low, func(e []scheduler.NodeID) scheduler.NodeID { e[0] = "c"; return "c" }}, 1, "c 0.9"},
		{"repair takes the alternative", ranking(0.9, rated{"dead", 1}, rated{"c", 0.3}), 2, "c 0.3"},
		{"repair needs no alternative", ranking(0.9, rated{"gone", 1}), 2, "b -"},
	} {
		if got := targets(scheduler.Decide(simpleInput(c.scorer, c.desired))); got != c.want {
			t.Errorf("%s: moved to %q, want %q", c.name, got, c.want)
		}
	}
}

// A planner that has found nothing to do must notice another scorer, and a scorer that has
// changed its mind, although the state is the same.
func TestPlannerNoticesAnotherScorer(t *testing.T) {
	in, planner := simpleInput(nil, 1), scheduler.NewPlanner()
	unchanged := func(placement.Revision, func(placement.ChainID), func(placement.NodeID)) bool { return true }
	plan := func(s scheduler.PlacementScorer, want string) {
		t.Helper()
		in.Scorer = s
		if got := targets(planner.Plan(in, unchanged)); got != want {
			t.Errorf("moved to %q, want %q", got, want)
		}
	}
	plan(nil, "")
	plan(scheduler.FromSimple(ranking(0.1, rated{"c", 0.9})), "c 0.9")
	content := ranking(0.9, rated{"b", 0.9})
	s := scheduler.FromSimple(content)
	plan(s, "")
	content.scores[pair{"x", "a"}] = 0.1
	plan(s, "b 0.9")
}
