package simulator

import (
	"maps"
	"math"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// drifting is a drift that has begun.
type drifting struct {
	*Drift
	until   placement.Time
	chains  []placement.ChainID
	weights map[placement.ChainID]int64   // when the drift began
	loads   map[placement.ChainID]float64 // the measured ones then
}

func (w *world) beginDrift(d *Drift) error {
	x := &drifting{Drift: d, until: w.Clock.Add(d.For.Duration), weights: map[placement.ChainID]int64{}, loads: maps.Clone(w.loads.values)}
	w.Machine.View().Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		x.chains, x.weights[id] = append(x.chains, id), c.Spec.Weight
		return true
	})
	w.measured.pending++
	return w.drift(x)
}

// drift changes some weights now, and again until the drift ends.
func (w *world) drift(x *drifting) error {
	w.measured.event, w.measured.active = w.Clock, w.Clock
	if w.Clock >= x.until {
		w.measured.pending--
		return nil
	}
	w.rng.Shuffle(len(x.chains), func(i, j int) { x.chains[i], x.chains[j] = x.chains[j], x.chains[i] })
	var specs []fsm.PutChain
	for _, id := range x.chains[:int(math.Round(x.Share*float64(len(x.chains))))] {
		factor := x.Factor[0] * math.Pow(x.Factor[1]/x.Factor[0], w.rng.Float64())
		if load, ok := x.loads[id]; ok {
			w.setLoad(id, factor*load)
		} else if c := w.Machine.View().Chain(id); c != nil { // it may be deleted
			spec := *c.Spec
			spec.Weight = max(int64(factor*float64(x.weights[id])), 1)
			specs = append(specs, *fsm.NewPutChain(id, spec))
		}
	}
	w.planBy(w.Clock)
	w.queue.add(w.Clock.Add(x.Every.Duration), func() error { return w.drift(x) })
	return w.putSpecs(specs)
}
