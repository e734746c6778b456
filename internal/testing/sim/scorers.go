package sim

import (
	"math"

	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/internal/scoring/guard"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// apart stands for the goroutines in which the real leader plans with a user's scorer, and without it while it is
// late (docs/internals/rules.md#s37).
type apart struct {
	scored, unscored *reconcile.Planning
	holders          scoring.Holders
	late             *reconcile.Proposal // the plan on which the scorer is still working; nil = it is in time
}

func (w *World) newApart() *apart {
	a := new(apart)
	scored, unscored := w.newPlanner(), w.newPlanner()
	a.scored = w.leader.NewPlanning(func(in scheduler.Input, changes scheduler.Changes) scheduler.Plan {
		in.Watch = &scoring.Watch{Install: w.scorers.Installs(), Holders: map[placement.ChainID][]scoring.HolderScore{}}
		plan := scored(in, changes)
		a.holders.Remember(in.Watch, in.View)
		plan.Wake = reconcile.Earlier(plan.Wake, in.Now.Add(in.Config.TickInterval)) // the scores may change
		return plan
	})
	a.unscored = w.leader.NewPlanning(func(in scheduler.Input, changes scheduler.Changes) scheduler.Plan {
		in.Watch = &scoring.Watch{Install: w.scorers.Installs(), Paused: "it is late"}
		in.Scorer = guard.StandIn(in.Scorer.Traits().Refuse)
		return unscored(in, changes)
	})
	return a
}

// planApart gives these goroutines a turn. A late plan reaches the log after the passes have gone on, and after the
// plans that were made in its place. It may even outlast its scorer.
func (w *World) planApart() {
	a, needed := w.apart, guard.Needed(w.scorers.Current())
	if a.late == nil && needed {
		a.late = a.scored.Next()
	}
	if a.late != nil && needed && w.chance("scorer late", 4) {
		w.leader.ProposePlan(a.unscored, a.unscored.Next())
		return
	}
	w.leader.ProposePlan(a.scored, a.late)
	a.late = nil
}

// ownerScores implements [reconcile.Config].OwnerScores.
func (w *World) ownerScores(in scheduler.Input) (_ *placement.View, current bool) {
	if !guard.Needed(in.Scorer) {
		return scheduler.WithOwnerScores(in), true
	}
	return w.apart.holders.View(in.View, w.scorers.Installs()), w.apart.late == nil
}

// changeScorer installs another scorer for a while: none, one with random scores, or one
// that refuses some nodes.
func (w *World) changeScorer() {
	switch {
	case w.chance("no scorer", 6):
		w.scorers.Install(nil)
	case w.chance("random scorer", 3):
		w.scorers.Install(w.noise())
	case w.chance("scorer that refuses", 3):
		w.scorers.Install(picky())
	default:
		w.scorers.Install(scorer.New())
	}
}

// picky refuses each chain some nodes, and has no scores.
func picky() *scheduler.Custom {
	return &scheduler.Custom{Refuse: func(c *placement.Chain, n *placement.Node) string {
		if (c.ID[len(c.ID)-1]+n.ID[len(n.ID)-1])%5 == 0 {
			return "refused at random"
		}
		return ""
	}}
}

// noise gives random scores, some of which are not numbers.
type noise struct{ *scheduler.Custom }

func (w *World) noise() noise {
	odd := []float64{math.NaN(), math.Inf(1), math.Inf(-1), -1, 2, 1e308}
	return noise{&scheduler.Custom{Score: func(*placement.Chain, *placement.Node) (float64, bool) {
		if w.rng.IntN(10) == 0 {
			return odd[w.rng.IntN(len(odd))], true
		}
		return w.rng.Float64(), w.rng.IntN(10) != 0
	}}}
}
