package scheduler_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/internal/scene"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// lowCopies returns what BelowFloor finds, in one line.
func lowCopies(in scheduler.Input) string {
	var all []string
	scheduler.BelowFloor(in, func(c scoring.LowCopy) bool {
		all = append(all, fmt.Sprintf("%s on %s %v<%v %s", c.Chain, c.Node, c.Score, c.Floor, c.Waits))
		return true
	})
	return strings.Join(all, "; ")
}

// A copy on a poor node is found with what keeps it there, whether a weight or a user's score makes the node poor.
// The planner moves it only if nothing does.
func TestBelowFloor(t *testing.T) {
	const chain, low = "chain c desired=1 backoff=z:5000s ", "c on a 0.2<0.5 "
	for _, tc := range []struct {
		name, scene string
		other       float64 // the score of node b
		want        string
		moves       bool
	}{
		{"due", chain + ": a", 1, low + "budget", true},
		{"good", chain + ": b", 1, "", false},
		{"cooldown", chain + "last_rebalance=990s : a", 1, low + "cooldown", false},
		{"gap", chain + ": a", 0.3, low + "gap", false},
		{"own gap", chain + "gap=0.9 : a", 1, low + "gap", false},
		{"own floor", chain + "floor=0.1 : a", 1, "", false},
		{"ban", chain + "last_rebalance=600s return_ban=b:a:600s : a", 1, low + "ban", false},
		{"pinned", chain + "policy=pinned : a", 1, low + "pinned", false},
		{"freeze", "freeze\n" + chain + ": a", 1, low + "freeze", false},
		{"evict_after", "config evict_after=60s\n" + chain + ": a", 1, low + "evict-after", false},
		{"draining", "node a weight=0.2 eligibility=draining\n" + chain + ": a", 1, "", true},
		{"lost", chain + ": a! b", 1, "", false},
		{
			"budget", "config balance_moves_max=1 evict_after=60s\n" + chain + ": a\n" +
				"chain d desired=1 : a b>\nmove d 7 balance a>b pulling deadline=2000s",
			1, low + "budget; d on a 0.2<0.5 open-move", false,
		},
	} {
		scores := map[scheduler.NodeID]float64{"a": 0.2, "b": tc.other, "z": 1}
		custom := &scheduler.Custom{Score: func(_ *placement.Chain, n *placement.Node) (float64, bool) {
			return scores[n.ID], true
		}}
		for name, with := range map[string]scheduler.PlacementScorer{
			"built-in": scorer.New(), "custom": custom, "both": scorer.With(custom),
		} {
			t.Run(tc.name+"/"+name, func(t *testing.T) {
				// Weights are relative to the largest, which z has. It cannot get the copy.
				s, _ := read(t, fmt.Sprintf("now 1000s\nnode a weight=0.2\nnode b weight=%v\nnode z\n%s", tc.other, tc.scene))
				if name == "both" {
					s.Nodes["a"].Weight = s.Nodes["z"].Weight
					s.Nodes["b"].Weight = s.Nodes["z"].Weight
				}
				in := inputOf(s, with)
				if got := lowCopies(in); got != tc.want {
					t.Errorf("got %q, want %q", got, tc.want)
				}
				moves := false
				for _, d := range scheduler.Decide(in).Decisions {
					moves = moves || d.Chain == "c" && d.Kind == placement.KindOpenMove
				}
				if moves != tc.moves {
					t.Errorf("the planner moves the copy: %v, want %v", moves, tc.moves)
				}
			})
		}
	}
}

// While evictions pause, copies wait for the scorer. The search ends when visit says so.
func TestBelowFloorPaused(t *testing.T) {
	s, _ := read(t, "node a weight=0.2\nnode b\nchain c desired=1 : a\nchain d desired=1 : a")
	in := inputOf(s, scorer.New())
	in.Watch = &scoring.Watch{Paused: "it is late"}
	var got []string
	scheduler.BelowFloor(in, func(c scoring.LowCopy) bool {
		got = append(got, c.Waits)
		return false
	})
	if len(got) != 1 || got[0] != scheduler.GateScorer {
		t.Errorf("got %q, want one copy that waits for the scorer", got)
	}
}

// The chains of a scored pool count as copies on their workers.
func TestBelowFloorInPool(t *testing.T) {
	scores := map[scheduler.NodeID]float64{}
	p := newScoredPool(t, 2, &scheduler.Custom{Score: func(_ *placement.Chain, n *placement.Node) (float64, bool) {
		return scores[n.ID], true
	}}, named("old", "new")...)
	for _, tc := range []struct {
		owner, other float64
		waits        string
	}{{0.6, 1, ""}, {0.2, 0.3, "gap"}, {0.2, 1, "budget"}} {
		scores[p.node(0)] = tc.owner
		scores[p.node(1)] = tc.other
		want := ""
		if tc.waits != "" {
			want = fmt.Sprintf("p-0 on %s 0.2<0.5 %s; p-1 on %[1]s 0.2<0.5 %[2]s", p.node(0), tc.waits)
		}
		if got := lowCopies(p.input()); got != want {
			t.Errorf("%+v: got %q, want %q", tc, got, want)
		}
	}
}

// BenchmarkBelowFloor measures a count over 100,000 chains with 3 copies each on 100 nodes: with no copy below the
// floor, with one poor node, and with an empty node that all chains would move to.
func BenchmarkBelowFloor(b *testing.B) {
	for _, bench := range []struct {
		name   string
		change func(*scene.Scene)
	}{
		{"even", func(*scene.Scene) {}},
		{"poor-node", func(s *scene.Scene) { s.Nodes["n0000"].Weight /= 5 }},
		{"empty-node", func(s *scene.Scene) { s.AddNode("new") }},
	} {
		b.Run(bench.name, func(b *testing.B) {
			s := large(100_000, 100)
			bench.change(s)
			in := inputOf(s, scorer.New())
			found := 0
			b.ReportAllocs()
			for b.Loop() {
				found = 0
				scheduler.BelowFloor(in, func(scoring.LowCopy) bool {
					found++
					return true
				})
			}
			b.ReportMetric(float64(found), "copies")
		})
	}
}
