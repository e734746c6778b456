package assign

import (
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Reasons why a chain gets no owner.
const (
	whyHeld     = "leases from before a restore or recovery may still run"
	whyNoWorker = "the pool has no worker"
	whyNoLease  = "no worker of the pool has renewed its lease lately, or all are stopping"
	whyBrake    = "the brake is engaged, and each worker has as many chains as that allows"
	whyShunned  = "workers have given it up, and it waits for the end of a backoff"
	whyArriving = "the workers of the pool are still arriving, and each is to get its share"
	whyChoosing = "a new owner is being chosen"
)

// shunFor is how long after the end of its backoff a worker is still chosen last for a chain that it gave up.
const shunFor = time.Minute

// Closed returns why no chain of the pool can get an owner now, or "".
func (p *Pool) Closed(v *placement.View, now placement.Time) string {
	limit := 0
	if pool := v.Pool(p.id); pool != nil && pool.Brake.Engaged(now) {
		limit = pool.Brake.ChainsMax
	}
	if limit != p.limit {
		p.limit = limit
		p.touchAll()
	}
	switch p.rank(); {
	case v.PoolsHeld:
		return whyHeld
	case len(p.workers) == 0:
		return whyNoWorker
	case p.takers == 0:
		return whyNoLease
	case p.weights.Len() == 0:
		return whyBrake
	}
	return ""
}

// Expects reports whether a worker that cannot get chains yet is about to.
func (p *Pool) Expects(v *placement.View, now placement.Time) bool {
	r := &p.roster
	return !v.PoolsHeld && r.unheard > 0 && now.Sub(max(r.filling, r.lastJoin)) < v.LeaseTTL()/2
}

// next returns the worker that owns least, besides the present owner. One that has given the chain up is
// chosen last. If all of them are in their backoff, next returns when the first one ends. o may be nil.
func (p *Pool) next(o *placement.Owner, now placement.Time) (best *worker, retry placement.Time) {
	if retry = tooFast(o, now); retry != placement.Never {
		return nil, retry
	}
	for id := range p.weights.Ascend() {
		switch until := p.backoff(o, id, now); {
		case !o.Vacant() && o.Incarnation == id:
		case until == placement.Never:
			return p.workers[id], placement.Never
		case until > now:
			if retry == placement.Never || until < retry {
				retry = until
			}
		case best == nil:
			best = p.workers[id]
		}
	}
	return best, retry
}

// triesMax is how many workers may fail at a chain for the first time within one backoff.
const triesMax = 3

// tooFast returns when a chain that one worker after the other gives up may be tried again, or Never if it
// need not wait. In a large pool, it would otherwise fill the log.
func tooFast(o *placement.Owner, now placement.Time) placement.Time {
	if o == nil || len(o.Backoffs) < triesMax {
		return placement.Never
	}
	if b := o.Backoffs[len(o.Backoffs)-triesMax]; b.Failures == 1 && now < b.Until { // they are oldest first
		return b.Until
	}
	return placement.Never
}

// backoff returns the end of a worker's backoff for a chain, or Never if it has not given it up lately.
func (p *Pool) backoff(o *placement.Owner, id placement.Incarnation, now placement.Time) placement.Time {
	if o == nil || len(o.Backoffs) == 0 {
		return placement.Never
	}
	node := placement.WorkerNode(p.id, id)
	for _, b := range o.Backoffs {
		if b.Node == node && now.Sub(b.Until) < shunFor {
			return b.Until
		}
	}
	return placement.Never
}

// give records the choice of a worker for a chain.
func (p *Pool) give(v *placement.View, id placement.ChainID, to *worker) placement.Incarnation {
	p.index.choose(chain{id: id, pool: p, state: fixed, load: loadOf(v, id), at: to})
	return to.id
}

// Successor chooses the next owner of a chain that its owner releases: the intended one, if that can still
// take it. 0 = there is none.
func (p *Pool) Successor(v *placement.View, o *placement.Owner, now placement.Time) placement.Incarnation {
	p.index.remove(o.Chain) // so that it does not count against the intended one
	if p.Closed(v, now) == "" {
		if to := p.workerAt(o.To); to != nil && p.weights.Has(to.id) {
			return p.give(v, o.Chain, to)
		}
		if to, _ := p.next(o, now); to != nil {
			return p.give(v, o.Chain, to)
		}
	}
	p.index.put(p.read(v, o, now))
	return 0
}

// First chooses the owner of a chain that is about to be created, or returns why there is none.
func (p *Pool) First(v *placement.View, id placement.ChainID, now placement.Time) (to placement.Incarnation, why string) {
	if c := p.index.chains[id]; p.index.chosen[id] && c.at != nil { // by a concurrent call
		return c.at.id, ""
	}
	if why := p.Closed(v, now); why != "" {
		return 0, why
	}
	w, _ := p.next(nil, now)
	return p.give(v, id, w), ""
}

// Grants chooses owners for at most n vacant chains, the heaviest first.
func (p *Pool) Grants(v *placement.View, now placement.Time, n int) []fsm.Grant {
	p.advance(v, now)
	if !p.roster.arriving(p.all.chains, v.LeaseTTL(), now) {
		p.roster.filling = placement.Never
	}
	var grants []fsm.Grant
	var last *worker
	many := v.VacantIn(p.id).Len() >= manyVacant && p.all.measured == 0
	for ; n > 0; n-- {
		o, ok := p.heaviest(0, placement.LoadMax)
		if !ok {
			break
		}
		to, retry, _ := p.owner(v, o.chain, now)
		if many && to != nil && last != nil && p.lacksShare(last) && len(v.Owner(o.chain).Backoffs) == 0 {
			to = last
		}
		switch last = to; {
		case to != nil:
			grants = append(grants, fsm.Grant{Chain: o.chain, To: p.give(v, o.chain, to)})
		case retry != placement.Never:
			p.index.put(chain{id: o.chain, pool: p, state: shunned, until: retry, load: o.load})
		default:
			return grants
		}
	}
	return grants
}

// manyVacant is from how many vacant chains on the worker that owns least gets its whole share at once. Each
// change of its list costs a request.
const manyVacant = 1000

// lacksShare reports whether a worker may get more chains, and owns fewer than the mean.
func (p *Pool) lacksShare(w *worker) bool {
	among := p.takers
	if p.roster.filling != placement.Never {
		among = max(among, workersExpected)
	}
	return p.weights.Has(w.id) && w.owns.chains < p.all.chains/among
}

// owner returns the worker that should get a vacant chain, or why none should. If the reason concerns only
// this chain, the time is when it ends.
func (p *Pool) owner(v *placement.View, id placement.ChainID, now placement.Time) (*worker, placement.Time, string) {
	if why := p.Closed(v, now); why != "" {
		return nil, placement.Never, why
	}
	to, retry := p.next(v.Owner(id), now)
	switch {
	case to == nil:
		return nil, retry, whyShunned
	case p.roster.filling != placement.Never && to.owns.chains >= max(p.all.chains/workersExpected, 1):
		return nil, placement.Never, whyArriving
	}
	return to, placement.Never, whyChoosing
}

// Why returns why a chain of the pool is vacant, or why it stays with its owner.
func (p *Pool) Why(v *placement.View, o *placement.Owner, now placement.Time) string {
	if o.Vacant() {
		_, _, why := p.owner(v, o.Chain, now)
		return why
	}
	return p.whyStays(v, o, now)
}
