package assign

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Index has the workers and chains of all pools.
type Index struct {
	pools  map[placement.PoolID]*Pool
	chains map[placement.ChainID]chain
	chosen map[placement.ChainID]bool // their entry shows a choice whose outcome is not known yet
}

// chain is what the index knows of a chain.
type chain struct {
	id    placement.ChainID
	pool  *Pool
	state state
	until placement.Time // when the state ends by itself; Never = it does not
	load  int64          // as committed, or unmeasured
	at    *worker        // for which it counts: the owner, or the successor from the request on; nil = none
	from  *worker        // the owner, while it gives the chain back
}

// unmeasured is the load of a chain without a measurement.
const unmeasured = -1

type state int

const (
	vacant    state = iota
	shunned         // vacant, and it waits for the backoff of a worker that has given it up
	movable         // balance may move it
	cooling         // it is movable after its cooldown
	balancing       // it is being handed over for balance
	fixed           // it is pinned, or is being granted or given back
)

// New returns an empty index.
func New() *Index {
	return &Index{
		pools:  map[placement.PoolID]*Pool{},
		chains: map[placement.ChainID]chain{},
		chosen: map[placement.ChainID]bool{},
	}
}

// Len returns how many pools, chains and unsettled choices the index has.
func (x *Index) Len() int { return len(x.pools) + len(x.chains) + len(x.chosen) }

// Pool returns the part of the index for a pool, which it adds if necessary.
func (x *Index) Pool(id placement.PoolID) *Pool {
	p := x.pools[id]
	if p == nil {
		p = newPool(x, id)
		x.pools[id] = p
	}
	return p
}

// Forget removes a pool that the state no longer has.
func (x *Index) Forget(id placement.PoolID) { delete(x.pools, id) }

// Update reads a chain again, which may be deleted or belong to no pool.
func (x *Index) Update(v *placement.View, id placement.ChainID, now placement.Time) {
	o := v.Owner(id)
	switch {
	case x.chosen[id]:
	case o == nil || o.Pool == "":
		x.remove(id)
	default:
		x.put(x.Pool(o.Pool).read(v, o, now))
	}
}

// Settle ends the choice about a chain. v is the state after the proposal, whether that was accepted or not.
func (x *Index) Settle(v *placement.View, id placement.ChainID, now placement.Time) {
	delete(x.chosen, id)
	x.Update(v, id, now)
}

// choose records a choice.
func (x *Index) choose(c chain) {
	x.chosen[c.id] = true
	x.put(c)
}

func (x *Index) put(c chain) {
	old, known := x.chains[c.id]
	if old == c {
		return
	}
	if known {
		old.pool.count(old, -1)
	}
	x.chains[c.id] = c
	c.pool.count(c, +1)
}

func (x *Index) remove(id placement.ChainID) {
	if old, known := x.chains[id]; known {
		old.pool.count(old, -1)
		delete(x.chains, id)
	}
}

// read returns the entry of a chain of the pool.
func (p *Pool) read(v *placement.View, o *placement.Owner, now placement.Time) chain {
	c := chain{id: o.Chain, pool: p, load: loadOf(v, o.Chain)}
	if o.Vacant() {
		return c
	}
	owner, spec := p.workers[o.Incarnation], v.Chain(o.Chain)
	if o.Yielding != "" || o.Revoked || spec == nil {
		c.state, c.from, c.at = fixed, owner, p.workerAt(o.To)
		if o.Yielding == placement.YieldBalance && !o.Revoked {
			c.state = balancing
		}
		return c
	}
	switch c.at = owner; {
	case spec.Spec.Policy == placement.PolicyPinned:
		c.state, c.until = fixed, placement.Never
	case now < spec.PinnedUntil:
		c.state, c.until = fixed, spec.PinnedUntil
	case o.Moved && now.Sub(o.Since) < v.Config.OwnerCooldown:
		c.state, c.until = cooling, o.Since.Add(v.Config.OwnerCooldown)
	default:
		c.state = movable
	}
	return c
}

func loadOf(v *placement.View, id placement.ChainID) int64 {
	if l, ok := v.Measured(id); ok {
		return l.Value
	}
	return unmeasured
}

// advance ends what has lasted long enough, and prepares the pool for choices.
func (p *Pool) advance(v *placement.View, now placement.Time) {
	due := now
	if p.cooldown > v.Config.OwnerCooldown { // it was shortened
		due = now.Add(p.cooldown)
	}
	p.cooldown = v.Config.OwnerCooldown
	for _, id := range p.timed.UpTo(due, p.timed.Len()) {
		p.index.Update(v, id, now)
	}
	if p.newTaker {
		p.newTaker = false
		for _, id := range p.shunned.Keys() {
			p.index.Update(v, id, now)
		}
	}
	for _, id := range p.distrusted.UpTo(now, p.distrusted.Len()) {
		p.distrusted.Delete(id)
		p.touch(p.workers[id])
	}
	p.retune()
}

// distrustMax limits how often the pause of a worker that keeps giving chains up doubles.
const distrustMax = 4

// GaveUp notes that a worker has given a chain back without having been asked. If the chain had just been
// handed over to it, and no other has failed at it, the worker gets nothing for balance for a while: one
// that fails at everything always owns least, and would interrupt one chain after the other.
func (p *Pool) GaveUp(v *placement.View, o *placement.Owner, now placement.Time) {
	w, cooldown := p.workers[o.Incarnation], v.Config.OwnerCooldown
	othersFailed := slices.ContainsFunc(o.Backoffs, func(b placement.Backoff) bool { return b.Node != o.Node })
	if w == nil || !o.Moved || othersFailed || now.Sub(o.Since) >= cooldown || p.distrusted.Has(w.id) {
		return
	}
	p.distrusted.Put(w.id, now.Add(cooldown<<min(w.distrusts, distrustMax)))
	w.distrusts++
	p.touch(w)
}
