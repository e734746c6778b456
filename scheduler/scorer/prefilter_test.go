package scorer_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/internal/scene"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// sceneOf parses a scene.
func sceneOf(t *testing.T, text string) *scene.Scene {
	t.Helper()
	s := scene.New()
	for line := range strings.Lines(text) {
		if err := s.Line(strings.TrimSpace(line)); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// The prefilter must exclude all copies of clusters that are balanced, or that no move
// could balance.
func TestPrefilterDropsWhatCannotMove(t *testing.T) {
	spent := &strings.Builder{} // 20 nodes within the band, and an empty one that has no room for one more move
	spent.WriteString("config node_moves_in_max=1\nnode e\nchain first desired=1 : e> n00\nmove first 7 balance n00>e pulling\n")
	for i := range 20 {
		fmt.Fprintf(spent, "node n%02d\nchain c%02d desired=1 weight=%d : n%02d\n", i, i, 49+i%2, i)
	}
	for name, text := range map[string]string{
		"even":             "node a\nnode b\nnode c\nchain c1 desired=2 : a b\nchain c2 desired=2 : b c\nchain c3 desired=2 : a c",
		"within the band":  "node a\nnode b\nchain c1 desired=1 weight=15 : a\nchain c2 desired=1 weight=16 : b",
		"no room in e":     spent.String(),
		"cluster's budget": "config balance_moves_max=0\nnode a\nnode b\nchain c1 desired=1 : a\nchain c2 desired=1 : a",
		"unequal zones": "node a zone=z1\nnode b zone=z2\nnode c zone=z2\nnode d zone=z3\nnode e zone=z3\n" +
			"chain c1 : a b d\nchain c2 : a c e",
		"down-weighted": "node a\nnode b\nnode c weight=0.4\nchain c1 desired=1 : a\nchain c2 desired=1 : b",
		"nowhere to go": "node a labels=x=y\nnode b\nchain c1 desired=1 require=x : a\nchain c2 desired=1 require=x : a",
		"draining":      "node a eligibility=draining\nnode b\nchain c1 desired=1 : a",
		"one rack each": "node a zone=z1 rack=r\nnode b zone=z1 rack=r\nnode c zone=z2 rack=r\nchain c1 : a b c",
		"kept apart": "node a\nnode b\nchain c1 desired=1 labels=t=x anti_affinity=t=x : a\nchain c2 desired=1 labels=t=x anti_affinity=t=x : a\n" +
			"chain c3 desired=1 weight=2 labels=t=x anti_affinity=t=x : b",
		"busy everywhere":  "node a\nnode b\nchain c1 desired=1 : a\nchain c2 desired=1 : b\nfacts a=9 b=9",
		"floor of its own": "node a\nnode b\nchain c1 desired=1 floor=0 : a\nchain c2 desired=1 floor=0 : a",
	} {
		t.Run(name, func(t *testing.T) {
			text, facts, _ := strings.Cut(text, "\nfacts ")
			s := sceneOf(t, text)
			s.Freeze = &placement.Freeze{} // the pass makes no decisions
			c := &caught{Scorer: scorer.New()}
			scheduler.Decide(scheduler.Input{View: s.View(), Facts: readFacts(t, strings.Fields(facts)), Now: s.Now, Config: s.Config, Scorer: c})
			bound := c.Bind(c.view, c.facts, c.r)
			c.view.Chains.Ascend("", func(id placement.ChainID, x *placement.Chain) bool {
				for i := range x.Holders {
					class := scheduler.ClassOf(c.view, x, &x.Holders[i])
					if node := x.Holders[i].Node; bound.Movable(&class, node) {
						t.Errorf("movable: %s on %s", id, node)
					}
				}
				return true
			})
		})
	}
}
