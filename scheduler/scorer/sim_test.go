package scorer_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/internal/scene"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// sim runs passes on a scene until there are no more decisions.
type sim struct {
	*scene.Scene
	facts placement.Facts
	moves []placement.Decision // opened moves, in order
	times []placement.Time     // when each move was opened
}

func pairOf(d placement.Decision) string { return fmt.Sprintf("%s %s>%s", d.Chain, d.From, d.To) }

// settle runs passes until there are no more decisions, and fails if the cluster does not
// settle.
func (s *sim) settle(t *testing.T) {
	t.Helper()
	if !s.rest() {
		t.Fatalf("no rest; the last of %d moves were %v", len(s.moves), s.moves[max(0, len(s.moves)-5):])
	}
}

// pass runs one pass, then advances work and time.
func (s *sim) pass(l *scene.Live) scheduler.Plan {
	plan := scheduler.Decide(scheduler.Input{View: l.View(), Facts: s.facts, Now: s.Now, Config: s.Config, Scorer: scorer.New()})
	if len(plan.Decisions) > 0 {
		l.Apply(plan.Decisions...)
	}
	for _, d := range plan.Decisions {
		if d.Kind == placement.KindOpenMove {
			s.moves, s.times = append(s.moves, d), append(s.times, s.Now)
		}
	}
	l.Work()
	s.Now = s.Now.Add(30 * time.Second)
	return plan
}

// rest runs passes until three cooldowns have passed without a decision, and reports
// whether that happened.
func (s *sim) rest() bool {
	quiet, l := 0, s.Start()
	defer l.Stop()
	for range 2000 {
		plan := s.pass(l)
		if quiet++; len(plan.Decisions) > 0 {
			quiet = 0
		}
		if quiet > 30 {
			return true
		}
	}
	return false
}

// neverBack fails if a copy moved A→B→A within ten cooldowns.
func (s *sim) neverBack(t *testing.T) {
	t.Helper()
	if twice := s.backAndForth(); len(twice) > 0 {
		t.Errorf("of %d moves these went back: %v", len(s.moves), twice)
	}
}

// backAndForth returns the moves that undid one of the same chain less than ten cooldowns
// old.
func (s *sim) backAndForth() []string {
	made := map[string]placement.Time{}
	var back []string
	for i, d := range s.moves {
		if at, was := made[fmt.Sprintf("%s %s>%s", d.Chain, d.To, d.From)]; was && s.times[i] < at.Add(10*s.Config.Cooldown) {
			back = append(back, pairOf(d))
		}
		made[pairOf(d)] = s.times[i]
	}
	return back
}

// atMost fails if there were more moves.
func (s *sim) atMost(t *testing.T, moves int) {
	t.Helper()
	if len(s.moves) > moves {
		t.Errorf("%d moves, want at most %d", len(s.moves), moves)
	}
}

// loads returns the weight per node.
func (s *sim) loads() map[placement.NodeID]float64 {
	loads := map[placement.NodeID]float64{}
	for id := range s.Nodes {
		loads[id] = 0
	}
	for _, c := range s.Chains {
		for _, h := range c.Holders {
			loads[h.Node] += float64(c.Spec.Weight) / float64(placement.ScoreOne)
		}
	}
	return loads
}
