package assign

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Reasons why a chain gets no owner.
const (
	whyHeld     = "leases from before a restore or recovery may still run"
	whyNoWorker = "the pool has no worker"
	whyNoLease  = "no worker of the pool has renewed its lease lately, or all are stopping"
	whyNoneOpen = "all workers of the pool are cordoned, draining or not ready"
	whyFull     = "each worker has its maximum of chains"
	whyNoneFits = "no worker on which it fits has renewed its lease lately"
	whyBrake    = "the brake is engaged, and each worker has as many chains as that allows"
	whyShunned  = "workers have given it up, and it waits for the end of a backoff"
	whyArriving = "the workers of the pool are still arriving, and each is to get its share"
	whyChoosing = "a new owner is being chosen"
)

// shunFor is how long after the end of its backoff a worker is still chosen last for a chain that it gave up.
const shunFor = time.Minute

// Closed returns why no chain of the pool can get an owner now, or "".
func (p *Pool) Closed(v *placement.View, now placement.Time) string {
	p.follow(v, now)
	p.rank()
	switch {
	case v.PoolsHeld:
		return whyHeld
	case len(p.workers) == 0:
		return whyNoWorker
	case p.live == 0:
		return whyNoLease
	case p.takers == 0:
		return whyNoneOpen
	case p.rooms == 0 && p.limit > 0:
		return whyBrake
	case p.rooms == 0:
		return whyFull
	}
	return p.state.WhyStarting(p.takers)
}

// Expects reports whether a worker that cannot get chains yet is about to.
func (p *Pool) Expects(v *placement.View, now placement.Time) bool {
	r := &p.roster
	return !v.PoolsHeld && r.unheard > 0 && now.Sub(max(r.filling, r.lastJoin)) < v.LeaseTTL()/2
}

// best returns the admitted worker with room that should get a chain: the scorer's choice, or else the emptiest.
func (p *Pool) best(state *placement.Chain, c *chain, admit func(*worker) bool) *worker {
	w, _ := p.emptiest(c, admit)
	return p.scored(state, c, admit, w)
}

// suits reports whether a worker, which may be nil, has room for a chain and satisfies what that requires.
func (p *Pool) suits(w *worker, c *chain) bool {
	return w != nil && w.room && w.state.Unmet(c.class.require) == ""
}

// next returns the best worker for a chain, besides the present owner. One that has given the chain up is
// chosen late, and one on probation last. If all are in their backoff, next returns when the first one ends.
// o may be nil. Workers in avoid are chosen only if no other sound one is left.
func (p *Pool) next(
	state *placement.Chain, c *chain, o *placement.Owner, avoid map[*worker]bool, now placement.Time,
) (best *worker, retry placement.Time) {
	p.whyUnplaced = ""
	if state.Quarantined(now) {
		return nil, state.Quarantine.Until
	}
	if retry = tooFast(o, now); retry != placement.Never {
		return nil, retry
	}
	may := func(w *worker) bool {
		until := p.backoff(o, w.id, now)
		if until > now && (retry == placement.Never || until < retry) {
			retry = until
		}
		return until <= now && (o.Vacant() || o.Incarnation != w.id)
	}
	untried := func(w *worker) bool {
		return !w.probation && !avoid[w] && may(w) && p.backoff(o, w.id, now) == placement.Never
	}
	if p.awaitsWitness(state.ID) {
		best = p.best(state, c, func(w *worker) bool { return p.trials.steady[w.id] && untried(w) })
	}
	if best == nil && p.whyUnplaced != WhyPending {
		p.whyUnplaced = ""
		best = p.best(state, c, untried)
	}
	if best == nil && p.whyUnplaced != WhyPending {
		best = p.best(state, c, func(w *worker) bool { return !w.probation && may(w) })
	}
	for id := range p.spare.Ascend() {
		if best != nil || p.whyUnplaced == WhyPending {
			break
		}
		if w := p.workers[id]; p.suits(w, c) && may(w) {
			best = p.scored(state, c, func(w *worker) bool { return w.probation && may(w) }, w)
			break
		}
	}
	return best, p.retryUnplaced(retry, now)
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
func (p *Pool) give(c *chain, to *worker) placement.Incarnation {
	p.index.choose(chain{id: c.id, pool: p, class: c.class, amount: c.amount, state: fixed, at: to, starting: true})
	return to.id
}

// Successor chooses the next owner of a chain that its owner releases: the intended one, if that can still
// take it. 0 = there is none.
func (p *Pool) Successor(v *placement.View, o *placement.Owner, now placement.Time) placement.Incarnation {
	c := p.read(v, o, now)
	p.index.remove(o.Chain) // so that it does not count against the intended one
	if state := v.Chain(o.Chain); p.Closed(v, now) == "" {
		to := p.workerAt(o.To)
		if !p.suits(to, &c) {
			to, _ = p.next(state, &c, o, nil, now)
		}
		if to != nil {
			return p.give(&c, to)
		}
	}
	p.index.put(c)
	return 0
}

// First chooses the owner of a chain that is about to be created, or returns why there is none.
func (p *Pool) First(v *placement.View, state *placement.Chain, now placement.Time) (placement.Incarnation, string) {
	if c := p.index.chains[state.ID]; p.index.chosen[state.ID] && c.at != nil { // by a concurrent call
		return c.at.id, ""
	}
	if why := p.Closed(v, now); why != "" {
		return 0, why
	}
	c := p.entry(v, state.ID, state.Spec)
	w, _ := p.next(state, &c, nil, nil, now)
	if w == nil {
		return 0, cmp.Or(p.whyUnplaced, v.WhyNoWorker(state), whyNoneFits)
	}
	return p.give(&c, w), ""
}

// Grants chooses owners for at most n vacant chains: first for those that require most, and of these for
// the heaviest.
func (p *Pool) Grants(v *placement.View, now placement.Time, n int) (grants []fsm.Grant) {
	p.advance(v, now)
	if !p.roster.arriving(p.all.chains, v.LeaseTTL(), now) {
		p.roster.filling = placement.Never
	}
	suspects := map[*worker]bool{}
	p.classes.Scan(func(_ string, k *class) bool {
		if k.vacant > 0 {
			grants = append(grants, p.grantClass(v, k, suspects, now, n-len(grants))...)
		}
		return len(grants) < n
	})
	return grants
}

// grantClass is Grants for one class. The chains that the last crashes have all hit go to different workers,
// which are noted in suspects, so that the next crash tells them apart (docs/internals/rules.md#w17).
func (p *Pool) grantClass(
	v *placement.View, k *class, suspects map[*worker]bool, now placement.Time, n int,
) (grants []fsm.Grant) {
	var last *worker
	many := v.VacantIn(p.id).Len() >= manyVacant && p.uniform()
	for ; n > 0; n-- {
		c, ok := p.heaviest(0, k, math.Inf(1))
		if !ok {
			break
		}
		o := v.Owner(c.id)
		suspect := o.Suspicion.Current(p.state) && o.Suspicion.Crashes > 1
		var avoid map[*worker]bool
		if suspect {
			avoid = suspects
		}
		to, retry, _ := p.owner(v, &c, avoid, now)
		if many && to != nil && last != nil && p.lacksShare(last) && len(o.Backoffs) == 0 && !suspect {
			to = last
		}
		last = to
		switch {
		case to != nil:
			grants = append(grants, fsm.Grant{Chain: c.id, To: p.give(&c, to)})
		case retry != placement.Never:
			c.state, c.until = shunned, retry
			p.index.put(c)
			continue
		default:
			return grants
		}
		if suspect {
			if suspects[to] { // each has one
				clear(suspects)
			}
			suspects[to] = true
		}
	}
	return grants
}

// manyVacant is from how many vacant chains on the worker that owns least gets its whole share at once, if
// the pool is uniform. Each change of its list costs a request.
const manyVacant = 1000

// uniform reports whether the numbers of chains say how full the workers are, and nothing else matters.
func (p *Pool) uniform() bool {
	const one = int64(placement.ScoreOne)
	return p.all.measured == 0 && p.all.weight == int64(p.all.chains)*one && p.capacity == int64(p.takers)*one &&
		p.preferring == 0 && !p.state.Policy().Scored
}

// lacksShare reports whether a worker may get more chains, and owns fewer than the mean.
func (p *Pool) lacksShare(w *worker) bool {
	among := p.takers
	if p.roster.filling != placement.Never {
		among = max(among, workersExpected)
	}
	return w.room && !w.probation && w.owns.chains < p.all.chains/among
}

// owner returns the worker that should get a vacant chain, or why none should. If the reason concerns only
// this chain, the time is when it ends.
func (p *Pool) owner(
	v *placement.View, c *chain, avoid map[*worker]bool, now placement.Time,
) (*worker, placement.Time, string) {
	if why := p.Closed(v, now); why != "" {
		return nil, placement.Never, why
	}
	to, retry := p.next(v.Chain(c.id), c, v.Owner(c.id), avoid, now)
	switch {
	case to == nil && retry == placement.Never:
		return nil, retry, whyNoneFits
	case to == nil:
		return nil, retry, cmp.Or(p.whyUnplaced, whyShunned)
	case p.roster.filling != placement.Never && to.owns.chains >= max(p.all.chains/workersExpected, 1):
		return nil, placement.Never, whyArriving
	}
	return to, placement.Never, whyChoosing
}

// Why returns why a chain of the pool is vacant, or why it stays with its owner.
func (p *Pool) Why(v *placement.View, o *placement.Owner, now placement.Time) string {
	state := v.Chain(o.Chain)
	switch {
	case !o.Vacant():
		return p.whyStays(v, o, now)
	case state.Quarantined(now):
		return fmt.Sprintf("it is quarantined for another %v: %s", left(state.Quarantine.Until, now), state.Quarantine.Error)
	}
	c := p.read(v, o, now)
	_, _, why := p.owner(v, &c, nil, now)
	if why == whyNoneFits || why == whyFull {
		return cmp.Or(v.WhyNoWorker(state), why)
	}
	return why
}

// left returns the time until a later moment in whole seconds.
func left(until, now placement.Time) time.Duration {
	return until.Sub(now).Truncate(time.Second) + time.Second
}
