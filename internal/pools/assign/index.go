package assign

import "github.com/holdfast-cluster/holdfast/placement"

// Index has the workers and chains of all pools.
type Index struct {
	trials map[placement.ChainID]*trial // nil while there has been none

	pools  map[placement.PoolID]*Pool
	chains map[placement.ChainID]chain
	chosen map[placement.ChainID]bool // their entry shows a choice whose outcome is not known yet
}

// chain is what the index knows of a chain.
type chain struct {
	id     placement.ChainID
	pool   *Pool
	class  *class
	amount amount
	state  state
	until  placement.Time // when the state ends by itself; Never = it does not
	at     *worker        // for which it counts: the owner, or the successor from the request on; nil = none
	from   *worker        // the owner, while it gives the chain back

	misplaced bool // its owner does not satisfy what it requires
	starting  bool // it may yet fail to start, so it is no reason to move another chain
}

type state int

const (
	vacant    state = iota
	shunned         // vacant, and it waits for a backoff or a quarantine
	movable         // balance may move it
	cooling         // it is movable after its cooldown
	balancing       // it is being handed over for balance
	fixed           // it is pinned or blamed, or is being granted or given back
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
		p := x.Pool(o.Pool)
		if _, known := x.chains[id]; !known {
			p.outage.inherit(o, now)
		} else if o.To != "" {
			p.watchMove(o, o.To, now)
		}
		x.put(p.read(v, o, now))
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
		old.pool.count(&old, -1)
	}
	x.chains[c.id] = c
	c.pool.count(&c, +1)
}

func (x *Index) remove(id placement.ChainID) {
	if old, known := x.chains[id]; known {
		old.pool.count(&old, -1)
		delete(x.chains, id)
	}
}

// read returns the entry of a chain of the pool.
func (p *Pool) read(v *placement.View, o *placement.Owner, now placement.Time) chain {
	state := v.Chain(o.Chain)
	if state == nil { // its owner has yet to give it back
		c := p.entry(v, o.Chain, &placement.Spec{Weight: int64(placement.ScoreOne)})
		c.state, c.from = fixed, p.workers[o.Incarnation]
		return c
	}
	c := p.entry(v, o.Chain, state.Spec)
	switch {
	case o.Vacant() && state.Quarantined(now):
		c.state, c.until = shunned, state.Quarantine.Until
		return c
	case o.Vacant():
		return c
	case o.Yielding != "" || o.Revoked:
		c.state = fixed
		c.from = p.workers[o.Incarnation]
		c.at = p.workerAt(o.To)
		if o.Yielding == placement.YieldBalance && !o.Revoked {
			c.state = balancing
		}
		return c
	}
	c.at = p.workers[o.Incarnation]
	c.misplaced = c.at != nil && c.at.state.Unmet(state.Spec.Require) != ""
	switch cooldown := v.PoolCooldown(state.Spec); {
	case state.Spec.Policy == placement.PolicyPinned || state.Quarantine != nil:
		c.state, c.until = fixed, placement.Never
	case now < state.PinnedUntil:
		c.state, c.until = fixed, state.PinnedUntil
	case o.Moved && now.Sub(o.Since) < cooldown:
		c.state, c.until = cooling, o.Since.Add(cooldown)
	default:
		c.state = movable
	}
	if started := p.startedAt(state, o, now); now < started {
		c.starting = true
		c.until = started
		if c.state == movable {
			c.state = cooling
		}
	}
	return c
}

// entry returns the entry of a vacant chain.
func (p *Pool) entry(v *placement.View, id placement.ChainID, spec *placement.Spec) chain {
	return chain{id: id, pool: p, class: p.classOf(spec), amount: amountOf(v, id, spec)}
}

// startedAt returns from when a chain counts as running on its owner. That takes time only if it is new and on
// demand, or has been given up lately.
func (p *Pool) startedAt(c *placement.Chain, o *placement.Owner, now placement.Time) placement.Time {
	doubtful := c.Key != "" && !o.Moved
	for _, b := range o.Backoffs {
		recent := o.Since.Sub(b.Until) < shunFor
		if recent && b.Node == o.Node { // it may pause before it tries again
			return o.Since.Add(queuedMax)
		}
		doubtful = doubtful || recent
	}
	if !doubtful {
		return placement.Never
	}
	return o.Since.Add(p.patience(now))
}
