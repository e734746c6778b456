package assign

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/chainset"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of balance.
const (
	budgetShare = 8 // one in so many chains of a pool may be on its way for balance, half of these from one worker
	budgetMin   = 32
	// tolerance is the part of a worker's measured load that a hand-over must gain. It keeps noise from
	// moving chains.
	tolerance = 0.15
	rounding  = 1e-12 // by which equal prices may differ
)

// Reasons why a chain stays with its owner.
const (
	whyFrozen   = "the cluster is frozen, so nothing is handed over"
	whyBraked   = "the brake is engaged, so nothing is handed over"
	whySettling = "workers of the pool are starting or stopping, and balance waits for that to end"
	whyOutage   = "several chains fail to start, so balance waits until a chain that has moved runs"
	whyBudget   = "as many hand-overs are open as the pool allows"
	whyNoTaker  = "no other worker can take it now"
	whySilent   = "its owner has not renewed its lease lately, and keeps it until that expires"
	whyClosed   = "its owner is cordoned or not ready, and keeps what it has"
	whyBlamed   = "it was blamed for crashes, and stays where it is on trial"
	whyScored   = "the scorer decides whether it moves"
	whyPinned   = "it is pinned"
	whyEven     = "its owner does not own clearly more than another worker"
	whyOthers   = "its owner owns no more than its share, and busier workers are to hand over first"
	whyDue      = "its owner owns more than its share, and is about to hand chains over"
)

// budget returns how many hand-overs for balance may be open.
func (p *Pool) budget() int { return max(p.all.chains/budgetShare, budgetMin) }

// keeps returns the price of a chain of a class on the worker that owns it, less what may be noise. The chain
// should go only where its price is lower. That makes the pool more even, so no chain moves back while loads
// stay the same. Chains that are starting do not count.
func (p *Pool) keeps(w *worker, k *class) float64 {
	return (p.weigh(w.runs)-tolerance*w.runs.load)/w.size + p.surcharge(w, k)
}

// startingFill returns the part of a worker's fill that is due to starting chains.
func (p *Pool) startingFill(w *worker) float64 { return (p.weigh(w.owns) - p.weigh(w.runs)) / w.size }

// discount returns how much of the taker's fill does not count against a hand-over. Usually all of it counts, which
// keeps keys that come and go from moving lasting chains. But many broken chains would make each taker seem full. So
// while several chains fail, the starting chains that both workers have cancel out, less what may be noise.
func (p *Pool) discount(from, to *worker, now placement.Time) float64 {
	if !p.outage.suspected(now) {
		return 0
	}
	noise := tolerance * p.weigh(from.runs) / from.size
	return max(min(p.startingFill(from), p.startingFill(to))-noise, 0)
}

// halted returns why no chain of the pool is handed over now, or "".
func (p *Pool) halted(v *placement.View, now placement.Time) string {
	switch closed := p.Closed(v, now); {
	case v.Freeze != nil:
		return whyFrozen
	case p.limit > 0:
		return whyBraked
	case closed != "":
		return whyNoTaker
	}
	return ""
}

// Paused returns why no chain of the pool is handed over for balance now, or "".
func (p *Pool) Paused(v *placement.View, now placement.Time) string {
	switch halted := p.halted(v, now); {
	case halted != "":
		return halted
	case p.roster.filling != placement.Never || p.roster.settling(p.live < len(p.workers), now):
		return whySettling
	case p.MayStop(now) == 0:
		return whyOutage
	case p.open >= p.budget():
		return whyBudget
	}
	return ""
}

// cheaper returns the worker on which a chain has the lowest price, if that is lower than on its owner.
func (p *Pool) cheaper(c *chain, now placement.Time) (*worker, string) {
	to, price := p.emptiest(c, func(w *worker) bool { return !w.distrusted })
	switch {
	case to == nil:
		return nil, whyNoTaker
	case to == c.at || p.keeps(c.at, c.class)+p.discount(c.at, to, now) <= price*(1+rounding):
		return nil, whyEven
	}
	return to, whyDue
}

// taker returns the worker that should get a chain for balance, or why none should.
func (p *Pool) taker(c *chain, now placement.Time) (*worker, string) {
	to, why := p.cheaper(c, now)
	if to == nil {
		return nil, why
	}
	// If the busiest worker can give more later, no other goes below its share: it would get chains back.
	id, _, _ := p.fills.Highest()
	busiest := p.workers[id]
	if busiest != c.at && busiest.owns.chains > 1 && busiest.cooling+busiest.open > 0 &&
		p.weigh(c.at.owns)*float64(p.capacity) <= p.weigh(p.shared)*c.at.size*sizeOne &&
		p.surcharge(c.at, c.class) == 0 {
		return nil, whyOthers
	}
	return to, why
}

// moves is the hand-overs of one pass.
type moves struct {
	pool *Pool
	view *placement.View
	now  placement.Time
	most int
	list []*fsm.HandOver
}

func (m *moves) more() bool { return len(m.list) < m.most }

// mayBalance reports whether one more hand-over for balance may begin.
func (m *moves) mayBalance() bool { return m.more() && m.pool.Paused(m.view, m.now) == "" }

// add records the choice of a hand-over.
func (m *moves) add(c *chain, to *worker, cause placement.YieldCause) {
	next := chain{id: c.id, pool: c.pool, class: c.class, amount: c.amount, state: fixed, from: c.at, at: to}
	if cause == placement.YieldBalance {
		next.state = balancing
	}
	m.pool.watchMove(m.view.Owner(c.id), to.state.Node(), m.now)
	m.pool.index.choose(next)
	m.list = append(m.list, &fsm.HandOver{Chain: c.id, To: to.state.Node(), Cause: cause})
}

// restMax is for how long a pool in which nothing changes is not searched again. Backoffs may end meanwhile.
const restMax = time.Second

// HandOvers chooses at most n hand-overs: those that are needed, and then those that make the pool more even.
// Call [Pool.Grants] first.
func (p *Pool) HandOvers(v *placement.View, now placement.Time, n int) []*fsm.HandOver {
	if p.halted(v, now) != "" || now < p.rests {
		return nil
	}
	m := &moves{pool: p, view: v, now: now, most: n}
	m.shed()
	if !p.state.Policy().Scored {
		m.tryNewcomers()
	}
	if !m.mayBalance() {
		return m.list
	}
	if !p.state.Policy().Scored {
		for _, k := range p.classes.Values() {
			m.balance(k)
		}
		if p.open == 0 {
			m.spreadAtStart()
		}
	}
	if p.open == 0 {
		p.roster.unsettled = placement.Never
	}
	if len(m.list) == 0 {
		p.rests = now.Add(restMax)
	}
	return m.list
}

// balance hands over chains of a class while that makes the pool more even.
func (m *moves) balance(k *class) {
	p := m.pool
	for k.givers.Len() > 0 && m.mayBalance() {
		c, to := p.nextMove(k, m.now)
		if to == nil {
			return
		}
		owner := m.view.Owner(c.id)
		if until := p.backoff(owner, to.id, m.now); until != placement.Never {
			c.state, c.until = fixed, until.Add(shunFor)
			p.index.put(c)
		} else if is := p.read(m.view, owner, m.now); is != c { // the cooldown has become longer
			p.index.put(is)
		} else {
			m.add(&c, to, placement.YieldBalance)
		}
	}
}

// giversTried is how many workers are asked for a chain if sizes differ. With one size, no worker can spare a
// chain if the first cannot.
const giversTried = 16

// nextMove returns the best hand-over of a class: from the worker that can spare most to the one that is least
// full, of the heaviest chain that leaves the first no emptier than the second. to is nil if there is none.
func (p *Pool) nextMove(k *class, now placement.Time) (c chain, to *worker) {
	tries := 1
	if len(k.groups) > 1 || len(k.groups[0].bySize) > 1 {
		tries = giversTried
	}
	for id := range k.givers.Descend() {
		c, _ = p.lightest(p.workers[id], k)
		to, _ = p.taker(&c, now)
		tries--
		if to != nil || tries == 0 {
			break
		}
	}
	if to == nil {
		return c, nil
	}
	from := c.at
	lead := p.fill(from, amount{}) + p.surcharge(from, k) - p.fill(to, amount{}) - p.surcharge(to, k)
	half := max(lead/(1/from.size+1/to.size), p.weigh(c.amount))
	if heavy, ok := p.heaviest(from.id, k, half); ok && p.keeps(from, k) > p.fill(to, heavy.amount)+p.surcharge(to, k) {
		c = heavy
	}
	return c, to
}

// A pool is grossly uneven if a worker has that much more or less than its share.
const gross = 0.5

// grosslyUneven reports whether the highest fill, or that of a worker, is far from the share.
func (p *Pool) grosslyUneven(most float64, w *worker) bool {
	share := p.share()
	return most > (1+gross)*share || p.fill(w, amount{}) < (1-gross)*share
}

// Arrivals tells the scheduler when the exceptions of [moves.spreadAtStart] and [moves.tryNewcomers] apply to a pool
// that the scorer places (docs/internals/rules.md#w18). last is the last arrival, or Never if none applies. uneven
// says that chains which moved before it need not wait for their cooldown.
func (p *Pool) Arrivals(v *placement.View, now placement.Time) (last placement.Time, uneven bool) {
	if now.Sub(p.roster.lastJoin) >= v.PoolCooldown(&placement.Spec{Pool: p.id}) {
		return placement.Never, false
	}
	p.rank()
	_, most, _ := p.fills.Highest()
	idle := false
	for id := range p.fills.Ascend() {
		if w := p.workers[id]; p.Takes(id) && !w.probation {
			idle = idle || w.awaitsTrial(now)
			uneven = uneven || p.grosslyUneven(most, w)
		}
	}
	if p.roster.replacing(now) && !idle {
		return placement.Never, false
	}
	return p.roster.lastJoin, uneven
}

// spreadAtStart hands over chains in spite of their cooldown while workers only arrive, and the pool is grossly
// uneven. It takes only those that moved before the last arrival, and that have no cooldown of their own.
func (m *moves) spreadAtStart() {
	p := m.pool
	if p.roster.replacing(m.now) || m.now.Sub(p.roster.lastJoin) >= p.cooldown {
		return
	}
	early := func(id placement.ChainID) bool {
		c := p.index.chains[id]
		return c.state == cooling && !c.starting &&
			m.view.Owner(id).Since < p.roster.lastJoin && m.view.Chain(id).Spec.Cooldown == nil
	}
	next := map[*worker][]placement.ChainID{}
	for m.mayBalance() {
		id, most, _ := p.fills.Highest()
		from := p.workers[id]
		if next[from] == nil && from.cooling > 0 {
			next[from] = m.scattered(from, early)
		}
		if len(next[from]) == 0 {
			return
		}
		c := p.index.chains[next[from][0]]
		next[from] = next[from][1:]
		to, _ := p.cheaper(&c, m.now)
		if to == nil || to.probation || from.open >= p.budget()/2 {
			return
		}
		if !p.grosslyUneven(most, to) {
			return
		}
		m.add(&c, to, placement.YieldBalance)
	}
}

// scattered returns the chains of a worker that keep accepts, in the order of [chainset.Set.Scatter].
func (m *moves) scattered(w *worker, keep func(placement.ChainID) bool) []placement.ChainID {
	var set chainset.Set
	m.view.OwnedOn(w.state.Node()).Ascend("", func(id placement.ChainID, _ struct{}) bool {
		if keep(id) {
			set.Insert(id)
		}
		return true
	})
	return slices.Collect(set.Scatter)
}

// A new worker that has had no chain after tryAfter gets one, until tryUntil. Of the chains of the fullest
// worker, triedMax are considered.
const (
	tryAfter = 10 * time.Second
	tryUntil = time.Minute
	triedMax = 64
)

// awaitsTrial reports whether a worker is new, and has been idle for long enough to get a chain in any case.
func (w *worker) awaitsTrial(now placement.Time) bool {
	age := now.Sub(w.state.Since)
	return !w.tried && age >= tryAfter && age < tryUntil
}

// tryNewcomers gives each new worker that is still idle one chain, although balance waits or cooldowns last. An
// idle worker seems sound, so a rollout would go on with a release that cannot run.
func (m *moves) tryNewcomers() {
	p := m.pool
	id, _, _ := p.fills.Highest()
	if p.workers[id].owns.chains < 2 || m.now.Sub(p.roster.lastJoin) >= tryUntil {
		return
	}
	for _, id := range p.fills.UpTo(0, p.fills.Len()) {
		to := p.workers[id]
		if to.awaitsTrial(m.now) && p.Takes(id) && m.more() && p.open < p.budget() && p.MayStop(m.now) > 0 {
			m.try(to)
		}
	}
}

// try hands a chain of the fullest worker over to an idle one, if that makes the pool more even.
func (m *moves) try(to *worker) {
	p := m.pool
	id, _, _ := p.fills.Highest()
	from, seen := p.workers[id], 0
	m.view.OwnedOn(from.state.Node()).Ascend("", func(id placement.ChainID, _ struct{}) bool {
		c := p.index.chains[id]
		free := c.state == movable || (c.state == cooling && !c.starting && m.view.Chain(id).Spec.Cooldown == nil)
		if free && p.suits(to, &c) && p.keeps(from, c.class) > p.fill(to, c.amount)+p.surcharge(to, c.class) {
			m.add(&c, to, placement.YieldBalance)
			return false
		}
		seen++
		return seen < triedMax
	})
}

// whyStays returns why no hand-over of a chain that has an owner begins.
func (p *Pool) whyStays(v *placement.View, o *placement.Owner, now placement.Time) string {
	c, state := p.read(v, o, now), v.Chain(o.Chain)
	switch {
	case o.Revoked:
		return "its owner has not yielded in time; it is free at its release, or one lease after it was revoked"
	case c.from != nil || c.at == nil:
		return fmt.Sprintf("its owner must yield it within %[2]v (%[1]s)", o.Yielding, v.HandoverTimeout(p.id))
	case !c.at.live:
		return whySilent
	case c.misplaced:
		return fmt.Sprintf("its owner does not satisfy %q; %s", c.at.state.Unmet(c.class.require), p.whyWaits(v, state, now))
	case p.mustShed(c.at) != "":
		return fmt.Sprintf("its owner must give chains away (%s); %s", p.mustShed(c.at), p.whyWaits(v, state, now))
	case !c.at.takes:
		return whyClosed
	case state.Quarantine != nil:
		return whyBlamed
	case c.state == fixed:
		return whyPinned
	case p.state.Policy().Scored:
		return cmp.Or(p.Paused(v, now), whyScored)
	case c.starting:
		return "it has just been started, and may yet fail"
	case c.state == cooling:
		return fmt.Sprintf("it was handed over lately, and is in cooldown for another %v", left(c.until, now))
	}
	if why := p.Paused(v, now); why != "" {
		return why
	}
	_, why := p.taker(&c, now)
	return why
}

// whyWaits returns why a chain that should leave its owner has not been asked for.
func (p *Pool) whyWaits(v *placement.View, c *placement.Chain, now placement.Time) string {
	return cmp.Or(v.WhyNoWorker(c), p.halted(v, now), "it waits for a sound worker, or for its turn")
}
