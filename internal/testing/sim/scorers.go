package sim

import (
	"math"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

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
