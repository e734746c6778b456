package assign

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/internal/pools/ranked"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Pool is the part of an [Index] for one pool.
type Pool struct {
	index   *Index
	id      placement.PoolID
	workers map[placement.Incarnation]*worker
	roster  roster

	all      amount  // all chains
	shared   amount  // those of the workers that may get chains
	takers   int     // how many such workers there are
	unit     float64 // the load that an unmeasured chain is taken to have
	open     int     // hand-overs for balance that have not ended
	cooldown time.Duration
	newTaker bool // since the shunned chains were last read

	offers  *btree.BTreeG[offer]                          // the movable chains of each worker, and the vacant ones
	timed   ranked.Set[placement.ChainID, placement.Time] // by the end of their state
	shunned btree.Set[placement.ChainID]

	// The rankings have only workers that may get chains. On ties, the newest worker is the lowest and the
	// oldest the highest, so that during a rolling update chains go where they can stay.
	weights    ranked.Set[placement.Incarnation, float64]        // by what they own
	trusted    ranked.Set[placement.Incarnation, float64]        // the same without the distrusted ones
	givers     ranked.Set[placement.Incarnation, float64]        // by what they keep without their lightest chain
	distrusted ranked.Set[placement.Incarnation, placement.Time] // by the end of their pause; see GaveUp
	touched    []*worker                                         // their ranks are out of date
	limit      int                                               // of the brake; 0 = none
}

// worker is what the index knows of a worker.
type worker struct {
	id        placement.Incarnation
	owns      amount // with the chains that are on their way to it, without those that it gives back
	giving    int    // chains that it gives back
	open      int    // those of them for balance
	cooling   int
	takes     bool // it may get chains
	took      bool // it could at some time
	distrusts int
	touched   bool
}

// offer is a chain that can change its owner. Vacant ones have worker 0.
type offer struct {
	worker placement.Incarnation
	load   int64
	chain  placement.ChainID
}

func (a offer) less(b offer) bool {
	switch {
	case a.worker != b.worker:
		return a.worker < b.worker
	case a.load != b.load:
		return a.load < b.load
	}
	return a.chain > b.chain // chains are taken from the heavy end
}

func newPool(x *Index, id placement.PoolID) *Pool {
	return &Pool{
		index: x, id: id, workers: map[placement.Incarnation]*worker{}, unit: 1,
		offers: btree.NewBTreeGOptions(offer.less, btree.Options{NoLocks: true}),
	}
}

// amount adds up chains.
type amount struct {
	chains   int
	measured int
	load     float64 // of the measured ones; a sum of loads may not fit an int64
}

func amountOf(load int64) amount {
	if load == unmeasured {
		return amount{chains: 1}
	}
	return amount{1, 1, float64(load)}
}

// add adds (sign +1) or subtracts (-1) b.
func (a *amount) add(b amount, sign int) {
	a.chains += sign * b.chains
	a.measured += sign * b.measured
	if a.load += float64(sign) * b.load; a.measured == 0 {
		a.load = 0 // without what rounding has left
	}
}

// overhead is what each chain weighs besides its load, in units. Without it, one worker would get all idle chains.
const overhead = 1.0 / 8

// weigh returns the weight of chains, in the unit of loads.
func (p *Pool) weigh(a amount) float64 {
	return a.load + p.unit*(float64(a.chains-a.measured)+overhead*float64(a.chains))
}

// retune sets the unit to the mean load of the measured chains, if that differs by more than a quarter. All
// ranks change with it, which is why it follows in steps.
func (p *Pool) retune() {
	mean := max(math.Round(p.all.load/float64(max(p.all.measured, 1))), 1)
	if math.Abs(mean-p.unit) > p.unit/4 {
		p.unit = mean
		p.touchAll()
	}
}

// MeanLoad returns the mean of the workers' committed loads.
func (p *Pool) MeanLoad() float64 { return p.all.load / float64(max(len(p.workers), 1)) }

// Add adds a worker. It gets no chains before [Pool.Allow]. Its chains must be read afterwards.
func (p *Pool) Add(w *placement.Worker, now placement.Time) {
	p.workers[w.ID] = &worker{id: w.ID}
	p.roster.joined(w.Since, now, p.takers == 0)
}

// Remove removes a worker whose session has ended.
func (p *Pool) Remove(id placement.Incarnation, now placement.Time) {
	w := p.workers[id]
	if w == nil {
		return
	}
	p.Allow(id, false, now)
	p.distrusted.Delete(id)
	delete(p.workers, id)
	p.roster.left(w.took, now)
}

// Allow says whether a worker may get chains, and be asked for some. It reports whether that has changed.
func (p *Pool) Allow(id placement.Incarnation, takes bool, now placement.Time) bool {
	w := p.workers[id]
	if w == nil || w.takes == takes {
		return false
	}
	sign := -1
	if w.takes = takes; takes {
		sign, p.newTaker = +1, true
		if !w.took {
			w.took = true
			p.roster.unheard--
		}
	}
	p.takers += sign
	p.shared.add(w.owns, sign)
	p.roster.change(now)
	p.touch(w)
	return true
}

func (p *Pool) workerAt(node placement.NodeID) *worker {
	if _, id, ok := placement.ParseWorkerNode(node); ok {
		return p.workers[id]
	}
	return nil
}

// count adds (sign +1) or subtracts (-1) a chain.
func (p *Pool) count(c chain, sign int) {
	a := amountOf(c.load)
	p.all.add(a, sign)
	if c.state == balancing {
		p.open += sign
	}
	if w := c.at; w != nil {
		if w.owns.add(a, sign); w.takes {
			p.shared.add(a, sign)
		}
		if c.state == cooling {
			w.cooling += sign
		}
		p.touch(w)
	}
	if w := c.from; w != nil {
		if w.giving += sign; c.state == balancing {
			w.open += sign
		}
		p.touch(w)
	}
	p.list(c, sign > 0)
}

// list adds a chain to the lists of its state, or removes it.
func (p *Pool) list(c chain, add bool) {
	o, offered := offer{load: c.load, chain: c.id}, c.state == vacant
	if c.state == movable && c.at != nil {
		o.worker, offered = c.at.id, true
	}
	if !add {
		if offered {
			p.offers.Delete(o)
		}
		p.timed.Delete(c.id)
		p.shunned.Delete(c.id)
		return
	}
	if offered {
		p.offers.Set(o)
	}
	if c.until != placement.Never {
		p.timed.Put(c.id, c.until)
	}
	if c.state == shunned {
		p.shunned.Insert(c.id)
	}
}

func (p *Pool) touch(w *worker) {
	if !w.touched {
		w.touched, p.touched = true, append(p.touched, w)
	}
}

func (p *Pool) touchAll() {
	for _, id := range slices.Sorted(maps.Keys(p.workers)) {
		p.touch(p.workers[id])
	}
}

// rank brings the rankings up to date.
func (p *Pool) rank() {
	for _, w := range p.touched {
		w.touched = false
		weight := p.weigh(w.owns)
		hasRoom := w.takes && (p.limit == 0 || w.owns.chains+w.giving < p.limit)
		rankIf(hasRoom, &p.weights, w, weight)
		rankIf(hasRoom && !p.distrusted.Has(w.id), &p.trusted, w, weight)
		o, offers := p.lightest(w)
		rankIf(offers && w.takes && w.open < p.budget()/2, &p.givers, w, p.keeps(w, o))
	}
	clear(p.touched)
	p.touched = p.touched[:0]
}

func rankIf(listed bool, set *ranked.Set[placement.Incarnation, float64], w *worker, rank float64) {
	if listed {
		set.Put(w.id, rank)
	} else {
		set.Delete(w.id)
	}
}

// lightest returns the movable chain of a worker that weighs least.
func (p *Pool) lightest(w *worker) (offer, bool) {
	first := func(load int64) (o offer, ok bool) {
		p.offers.Ascend(offer{w.id, load - 1, ""}, func(next offer) bool {
			o, ok = next, next.worker == w.id
			return false
		})
		return o, ok
	}
	o, ok := first(unmeasured)
	if ok && o.load == unmeasured && w.owns.measured > 0 {
		if m, found := first(0); found && float64(m.load) < p.unit {
			return m, true
		}
	}
	return o, ok
}

// heaviest returns the chain of a worker, or the vacant one, with the highest load up to most. Unmeasured
// chains come last.
func (p *Pool) heaviest(id placement.Incarnation, most int64) (o offer, ok bool) {
	p.offers.Descend(offer{id, max(most, unmeasured), ""}, func(next offer) bool {
		o, ok = next, next.worker == id
		return false
	})
	return o, ok
}
