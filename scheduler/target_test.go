package scheduler_test

import (
	"fmt"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/internal/scene"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// S38: the empty node b keeps an unsaved copy of x. With every scorer, it gets x only if the fuller node c is not
// suitable.
func TestS38LastResort(t *testing.T) {
	for state, want := range map[string]placement.NodeID{"fit": "c", "busy": "", "unfit": "b", "cordoned": "b"} {
		scores := byRank{{"b", 1}, {"c", 0.9}, {"a", 0}}
		if state == "unfit" {
			scores[1].score = 0.3
		}
		custom := &scheduler.Custom{Score: func(_ *placement.Chain, n *placement.Node) (float64, bool) {
			return scores.Score("", n.ID)
		}}
		for name, s := range map[string]scheduler.PlacementScorer{
			"none": nil, "simple": scheduler.FromSimple(scores), "custom": custom, "with": scorer.With(custom),
		} {
			for _, need := range []string{"repair", "drain", "eviction"} {
				if s == nil && (need == "eviction" || state == "unfit") {
					continue
				}
				v := withLastResort(need, state)
				plan := scheduler.Decide(scheduler.Input{View: v, Now: v.Now, Config: v.Config, Scorer: s})
				var got placement.NodeID
				for _, d := range plan.Decisions {
					if d.Chain == "x" {
						got = d.To
					}
				}
				if got != want {
					t.Errorf("%s, scorer %s, c is %s: x goes to %q, want %q", need, name, state, got, want)
				}
			}
		}
	}
}

// S38: to even out load, the built-in scorer fills the empty node b with chains of which it keeps no unsaved copy.
// If there are none, it still fills the node.
func TestS38LoadSparesLastResort(t *testing.T) {
	for _, kept := range []int{6, 10} {
		s := scene.New()
		s.AddNode("a")
		s.AddNode("b")
		for i := range 10 {
			s.AddChain(placement.ChainID(fmt.Sprint("x", i)), 1, "a")
		}
		v := s.View()
		for i := range kept {
			x := v.Chain(placement.ChainID(fmt.Sprint("x", i)))
			x.Foreign = []placement.NodeID{"b"}
			x.LastResort = x.Foreign
		}
		plan := scheduler.Decide(scheduler.Input{View: v, Now: v.Now, Config: v.Config, Scorer: scorer.New()})
		if len(plan.Decisions) == 0 {
			t.Errorf("%d copies are kept: nothing moves", kept)
		}
		for _, d := range plan.Decisions {
			if kept < 10 && len(v.Chain(d.Chain).LastResort) > 0 {
				t.Errorf("%d copies are kept: a move replaces that of %s", kept, d.Chain)
			}
		}
	}
}

// withLastResort returns a cluster in which x is on a, and needs a target. state is that of node c.
func withLastResort(need, state string) *placement.View {
	s := scene.New()
	s.Config.NodeMovesInMax = 1
	s.Config.RepairMovesInMax = 1
	a := s.AddNode("a")
	s.AddNode("b")
	c := s.AddNode("c")
	x := s.AddChain("x", 1, "a")
	for i := range 10 {
		s.AddChain(placement.ChainID(fmt.Sprint("y", i)), 1, "c").Spec.Policy = placement.PolicyPinned
	}
	switch need {
	case "repair":
		x.Spec.Desired = 2
	case "drain":
		a.Eligibility = placement.Draining
	}
	switch state {
	case "cordoned":
		c.Eligibility = placement.Cordoned
	case "busy":
		for _, id := range []placement.ChainID{"u", "v", "w"} {
			busy := s.AddChain(id, 1, "b")
			m := placement.Move{
				ID: placement.MoveID(s.Draw()), Cause: placement.CauseForced, Mode: placement.PlaceFirst,
				Phase: placement.MovePulling, To: "c", ToEpoch: s.AddHolder(busy, "c", placement.Pulling),
			}
			if need == "repair" { // repairs have their own budget
				m.Cause = placement.CauseRepair
				busy.Spec.Desired = 2
			} else {
				m.From = "b"
				m.FromEpoch = busy.Holder("b").Epoch
			}
			busy.Moves = []placement.Move{m}
		}
	}
	v := s.View()
	x = v.Chain("x")
	x.Foreign = []placement.NodeID{"b"}
	x.LastResort = x.Foreign
	return v
}
