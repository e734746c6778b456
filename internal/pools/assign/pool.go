package assign

import (
	"time"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/internal/chainset"
	"github.com/holdfast-cluster/holdfast/internal/pools/ranked"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Pool is the part of an [Index] for one pool.
type Pool struct {
	// Place chooses the next owner of a chain among the admitted workers, in a pool that is placed by the
	// scorer. If it is nil or returns 0, the emptiest of them gets the chain. It may also return [Pending] or
	// [Refused].
	Place       func(c *placement.Chain, admit func(placement.Incarnation) bool) placement.Incarnation
	whyUnplaced string // if it has returned one of these for the last chain

	index   *Index
	id      placement.PoolID
	state   *placement.Pool // as last followed
	lease   time.Duration
	limit   int // of the brake; 0 = none
	workers map[placement.Incarnation]*worker
	named   map[string][]*worker
	roster  roster
	trials  trials
	outage  outage

	all      amount  // all chains
	shared   amount  // those of the workers that take chains
	capacity int64   // the sizes of these workers, in millionths
	unit     float64 // the load that an unmeasured chain of weight 1 is taken to have
	charge   float64 // what missing all preferences adds to a fill
	open     int     // hand-overs for balance that have not ended

	live, takers, rooms int // how many workers are so; see worker

	cooldown time.Duration  // of the chains that have none of their own
	newTaker bool           // since the shunned chains were last read
	rests    placement.Time // until then no hand-over is due, unless something changes

	classes    btree.Map[string, *class]
	groups     btree.Map[string, *group]
	lastClass  int
	preferring int  // classes with preferences
	emptied    bool // a class may have no chains

	offers    *btree.BTreeG[offer]                          // the movable chains of each worker, and the vacant ones
	timed     ranked.Set[placement.ChainID, placement.Time] // by the end of their state
	shunned   chainset.Set
	misplaced chainset.Set
	starting  chainset.Set

	fills    ranked.Set[placement.Incarnation, float64]        // those that take chains; on ties, oldest highest
	full     ranked.Set[placement.Incarnation, float64]        // those of them that have their maximum
	spare    ranked.Set[placement.Incarnation, float64]        // those with room that are on probation, by their fill
	shedding ranked.Set[placement.Incarnation, float64]        // those that must give chains away
	wakes    ranked.Set[placement.Incarnation, placement.Time] // by the end of a pause or a probation
	judged   btree.Set[placement.Incarnation]                  // those that are failing, or about to be called so
	touched  []*worker                                         // their ranks are out of date
}

func newPool(x *Index, id placement.PoolID) *Pool {
	return &Pool{
		index: x, id: id, state: new(placement.Pool), unit: 1,
		workers: map[placement.Incarnation]*worker{}, named: map[string][]*worker{},
		offers: btree.NewBTreeGOptions(offer.less, btree.Options{NoLocks: true}),
	}
}

// follow reads the settings, the brake and the crashes of the pool.
func (p *Pool) follow(v *placement.View, now placement.Time) {
	old, state := p.state, v.Pool(p.id)
	if state == nil {
		return
	}
	p.state, p.lease = state, v.LeaseTTL()
	limit := 0
	if state.Brake.Engaged(now) {
		limit = state.Brake.ChainsMax
	}
	if limit != p.limit || state.Settings != old.Settings {
		p.limit = limit
		p.touchAll()
	}
	if state.Crashes != old.Crashes {
		p.reviewCrashed(old.Crashes, now)
		p.reviewCrashed(state.Crashes, now)
	}
}

// advance ends what has lasted long enough, and prepares the pool for choices.
func (p *Pool) advance(v *placement.View, now placement.Time) {
	p.follow(v, now)
	due, cooldown := now, v.PoolCooldown(&placement.Spec{Pool: p.id})
	if p.cooldown > cooldown { // it was shortened
		due = now.Add(p.cooldown)
	}
	p.cooldown = cooldown
	for _, id := range p.timed.UpTo(due, p.timed.Len()) {
		p.index.Update(v, id, now)
	}
	if p.newTaker {
		p.newTaker = false
		for _, id := range p.shunned.Keys() {
			p.index.Update(v, id, now)
		}
	}
	for _, id := range p.wakes.UpTo(now, p.wakes.Len()) {
		p.review(p.workers[id], now)
	}
	p.settleMoves(v, now)
	p.forgetClasses()
	p.retune()
}

// count adds (sign +1) or subtracts (-1) a chain.
func (p *Pool) count(c *chain, sign int) {
	p.all.add(c.amount, sign)
	c.class.chains += sign
	p.emptied = p.emptied || c.class.chains == 0
	switch c.state {
	case balancing:
		p.open += sign
	case vacant:
		c.class.vacant += sign
		p.rests = placement.Never
	default:
	}
	if w := c.at; w != nil {
		w.tried = true
		w.owns.add(c.amount, sign)
		if !c.starting {
			w.runs.add(c.amount, sign)
		}
		if w.takes {
			p.shared.add(c.amount, sign)
		}
		if c.state == cooling {
			w.cooling += sign
		}
		p.touch(w)
	}
	if w := c.from; w != nil {
		w.giving += sign
		if c.state == balancing {
			w.open += sign
		}
		p.touch(w)
	}
	if sign > 0 {
		p.list(c)
	} else {
		p.unlist(c)
	}
}

// offered returns the offer of a chain, if it has one.
func (c *chain) offered() (offer, bool) {
	if c.state == movable && c.at != nil {
		return c.offer(c.at.id), true
	}
	return c.offer(0), c.state == vacant
}

// list adds a chain to the lists of its state.
func (p *Pool) list(c *chain) {
	if o, ok := c.offered(); ok {
		p.offers.Set(o)
		if c.at != nil {
			c.at.offered.Set(c.class.id, c.class)
		}
	}
	if c.until != placement.Never {
		p.timed.Put(c.id, c.until)
	}
	if c.state == shunned {
		p.shunned.Insert(c.id)
	}
	if c.starting && c.until != placement.Never { // otherwise its grant is only proposed
		p.starting.Insert(c.id)
	}
	if c.misplaced {
		p.misplaced.Insert(c.id)
	}
}

func (p *Pool) unlist(c *chain) {
	if o, ok := c.offered(); ok {
		p.offers.Delete(o)
	}
	p.timed.Delete(c.id)
	p.shunned.Delete(c.id)
	p.starting.Delete(c.id)
	p.misplaced.Delete(c.id)
}
