package assign

import (
	"math"

	"github.com/holdfast-cluster/holdfast/internal/chainset"
	"github.com/holdfast-cluster/holdfast/placement"
)

// amount adds up chains. Weights are as declared, in millionths.
type amount struct {
	chains   int
	weight   int64
	measured int64   // the weight of those that have a load
	load     float64 // a sum of loads may not fit an int64
}

// amountOf returns what one chain counts.
func amountOf(v *placement.View, id placement.ChainID, spec *placement.Spec) amount {
	a := amount{chains: 1, weight: spec.Weight}
	if l, ok := v.Measured(id); ok {
		a.measured = a.weight
		a.load = float64(l.Value)
	}
	return a
}

// add adds (sign +1) or subtracts (-1) b.
func (a *amount) add(b amount, sign int) {
	a.chains += sign * b.chains
	a.weight += int64(sign) * b.weight
	a.measured += int64(sign) * b.measured
	a.load += float64(sign) * b.load
	if a.measured == 0 {
		a.load = 0 // without what rounding has left
	}
}

// overhead is the part of its declared weight that a chain weighs besides its load. Without it, one worker
// would get all idle chains.
const overhead = 1.0 / 8

// weigh returns the weight of chains, in the unit of loads.
func (p *Pool) weigh(a amount) float64 {
	declared := float64(a.weight-a.measured) + overhead*float64(a.weight)
	return a.load + p.unit*(declared/float64(placement.ScoreOne))
}

// fill returns what a worker weighs for its size, with further chains.
func (p *Pool) fill(w *worker, more amount) float64 {
	more.add(w.owns, +1)
	return p.weigh(more) / w.size
}

// share returns the fill of each worker that takes chains, if these were spread evenly.
func (p *Pool) share() float64 { return p.weigh(p.shared) / (float64(max(p.capacity, 1)) / sizeOne) }

// retune follows the mean load per weight of the measured chains, and what a missed preference costs. All
// ranks change with them, which is why they follow in steps of a quarter.
func (p *Pool) retune() {
	unit := 1.0
	if p.all.measured > 0 {
		unit = max(math.Round(p.all.load/placement.Score(p.all.measured).Float()), 1)
	}
	if math.Abs(unit-p.unit) > p.unit/4 {
		p.unit = unit
		p.touchAll()
	}
	charge := placement.PreferenceCharge * p.weigh(p.all) / (float64(max(p.capacity, 1)) / sizeOne)
	if p.preferring > 0 && math.Abs(charge-p.charge) > p.charge/4 {
		p.charge = charge
		p.touchAll()
	}
}

// MeanLoad returns the mean of the workers' committed loads.
func (p *Pool) MeanLoad() float64 { return p.all.load / float64(max(len(p.workers), 1)) }

// offer is a chain that can change its owner. Vacant ones have worker 0.
type offer struct {
	worker   placement.Incarnation
	class    int
	measured bool
	value    int64  // its load if that is measured, and else its weight
	hash     uint64 // of chain
	chain    placement.ChainID
}

func (c *chain) offer(worker placement.Incarnation) offer {
	if c.amount.measured > 0 {
		return offer{worker, c.class.id, true, int64(c.amount.load), chainset.Hash(c.id), c.id}
	}
	return offer{worker, c.class.id, false, c.amount.weight, chainset.Hash(c.id), c.id}
}

func (a offer) less(b offer) bool {
	switch {
	case a.worker != b.worker:
		return a.worker < b.worker
	case a.class != b.class:
		return a.class < b.class
	case a.measured != b.measured:
		return b.measured
	case a.value != b.value:
		return a.value < b.value
	case a.worker != 0 && a.hash != b.hash: // vacant chains go to the workers in turn, which spreads adjacent ids
		return a.hash > b.hash
	}
	return a.chain > b.chain // chains are taken from the heavy end
}

// seek returns the first offer that walk finds from a pivot on, if it has the pivot's worker, class and kind.
func seek(walk func(offer, func(offer) bool), pivot offer) (found offer, ok bool) {
	walk(pivot, func(o offer) bool {
		found = o
		ok = o.worker == pivot.worker && o.class == pivot.class && o.measured == pivot.measured
		return false
	})
	return found, ok
}

// lightest returns the movable chain of a worker and a class that weighs least.
func (p *Pool) lightest(w *worker, k *class) (chain, bool) {
	declared, ok := seek(p.offers.Ascend, offer{w.id, k.id, false, -1, 0, ""})
	if w.owns.measured > 0 {
		measured, found := seek(p.offers.Ascend, offer{w.id, k.id, true, -1, 0, ""})
		if found && (!ok || float64(measured.value) < p.unit*placement.Score(declared.value).Float()) {
			return p.index.chains[measured.chain], true
		}
	}
	if !ok {
		return chain{}, false
	}
	return p.index.chains[declared.chain], true
}

// heaviest returns the chain of a worker and a class that weighs most, up to a limit. Measured chains
// come first. Worker 0 has the vacant ones.
func (p *Pool) heaviest(id placement.Incarnation, k *class, most float64) (chain, bool) {
	load := min(most-overhead*p.unit, placement.LoadMax)
	o, ok := seek(p.offers.Descend, offer{id, k.id, true, int64(load), 0, ""})
	if !ok {
		weight := min(most/p.unit/(1+overhead), placement.WeightMax) * float64(placement.ScoreOne)
		o, ok = seek(p.offers.Descend, offer{id, k.id, false, int64(math.Round(weight)), 0, ""})
	}
	if !ok {
		return chain{}, false
	}
	return p.index.chains[o.chain], true
}
