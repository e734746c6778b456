package relief

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A round of one chain does not keep a node from getting back what a restart has taken.
func TestRoundExplainsOnlySmallLack(t *testing.T) {
	v := &placement.View{FeatureLevel: feature.Latest}
	v.Config.EvictShare = 0.05
	cured := &placement.Node{Relief: placement.Relief{At: 1, Number: 1, Size: 1, Base: 20, ScoredBy: ByScorer + "heat"}}
	for fill, held := range map[float64]bool{0.95: true, 0.6: false} {
		r := Refill{From: new(placement.Node), To: cured, Fill: fill}
		r.FromScore, r.ToScore = 900_000, 800_000
		r.Floor, r.Gap = 500_000, 200_000
		if until := r.unevenUntil(v); (until != placement.Never) != held {
			t.Errorf("at %v of the mean, the node is held until %v", fill, until)
		}
	}
}

// A node keeps the chains that it took in a round, unless the other node is fitter.
func TestTakerPassesChainsToFitterNode(t *testing.T) {
	v := &placement.View{FeatureLevel: feature.Latest}
	taker := &placement.Node{Intake: placement.Relief{At: 1}}
	for score, held := range map[placement.Score]bool{850_000: true, 750_000: false} {
		r := Refill{From: taker, FromScore: score, To: new(placement.Node), ToScore: 800_000, Fill: 0.95}
		r.Floor, r.Gap = 500_000, 200_000
		if until := r.unevenUntil(v); (until != placement.Never) != held {
			t.Errorf("with the score %v, the node keeps its chains until %v", score, until)
		}
	}
}
