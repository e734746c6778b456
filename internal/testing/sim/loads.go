package sim

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// loads returns, now and then, an entry with new loads of some chains. Unlike a leader, it
// commits changes of any size, and a few of them let the mean load jump.
func (w *World) loads() []fsm.Op {
	if w.Machine.View().FeatureLevel < feature.Loads || !w.chance("load measured", 10) {
		return nil
	}
	body := &fsm.SetLoads{}
	for _, c := range w.chains() {
		if w.rng.IntN(3) == 0 {
			body.Chains, body.Loads = append(body.Chains, c.ID), append(body.Loads, w.rng.Int64N(2<<w.rng.IntN(30)))
		}
	}
	w.note("loads %v of %v", body.Loads, body.Chains)
	op := fsm.Op{Actor: fsm.NodeActor(placement.NodeID("leader")), Reason: "measured", Body: body}
	if w.Machine.View().FeatureLevel >= feature.Steady { // any averages will do that differ from the loads
		averages := slices.Clone(body.Loads)
		slices.Reverse(averages)
		variation := []uint8{0, 5, 100}[len(averages)%3]
		op.Body = &fsm.SetAverages{Chains: body.Chains, Loads: body.Loads, Averages: averages, Variation: variation}
	}
	return []fsm.Op{op}
}
