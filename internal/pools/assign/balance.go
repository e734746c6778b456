package assign

import (
	"fmt"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of balance.
const (
	budgetShare = 8 // one in so many chains of a pool may be on its way for balance, half of these from one worker
	budgetMin   = 32
	// tolerance is the part of a worker's measured load that a hand-over must gain. It keeps noise from
	// moving chains.
	tolerance = 0.15
)

// Reasons why a chain stays with its owner.
const (
	whyFrozen   = "the cluster is frozen, so nothing is handed over for balance"
	whyBraked   = "the brake is engaged, so nothing is handed over for balance"
	whySettling = "workers of the pool are starting or stopping, and balance waits for that to end"
	whyBudget   = "as many hand-overs are open as the pool allows"
	whyNoTaker  = "no other worker can take it now"
	whySilent   = "its owner has not renewed its lease lately, and keeps it until that expires"
	whyPinned   = "it is pinned"
	whyEven     = "its owner does not own clearly more than another worker"
	whyOthers   = "its owner owns no more than its share, and busier workers are to hand over first"
	whyDue      = "its owner owns more than its share, and is about to hand chains over"
)

// budget returns how many hand-overs for balance may be open.
func (p *Pool) budget() int { return max(p.all.chains/budgetShare, budgetMin) }

// keeps returns what a worker is sure to weigh without a chain. The chain should go only to a worker that
// weighs less. That makes the pool more even, so no chain moves back while loads stay the same.
func (p *Pool) keeps(w *worker, o offer) float64 {
	return p.weigh(w.owns) - p.weigh(amountOf(o.load)) - tolerance*w.owns.load
}

// paused returns why no chain of the pool is handed over for balance now, or "".
func (p *Pool) paused(v *placement.View, now placement.Time) string {
	switch closed := p.Closed(v, now); {
	case v.Freeze != nil:
		return whyFrozen
	case p.limit > 0:
		return whyBraked
	case closed != "" || p.trusted.Len() == 0:
		return whyNoTaker
	case p.roster.filling != placement.Never || p.roster.settling(p.takers < len(p.workers), now):
		return whySettling
	case p.open >= p.budget():
		return whyBudget
	}
	return ""
}

// taker returns the worker that should get a chain from w for balance, or why none should.
func (p *Pool) taker(w *worker, o offer) (*worker, string) {
	var to *worker
	for id := range p.trusted.Ascend() {
		to = p.workers[id]
		break
	}
	if p.keeps(w, o) <= p.weigh(to.owns) {
		return nil, whyEven
	}
	// If the busiest worker can give more later, no other goes below its share: it would get chains back.
	id, _, _ := p.weights.Highest()
	busiest := p.workers[id]
	if busiest != w && busiest.owns.chains > 1 && busiest.cooling+busiest.open > 0 &&
		p.weigh(w.owns)*float64(p.takers) <= p.weigh(p.shared) {
		return nil, whyOthers
	}
	return to, whyDue
}

// HandOvers chooses at most n hand-overs that make the pool more even. Call [Pool.Grants] first.
func (p *Pool) HandOvers(v *placement.View, now placement.Time, n int) []*fsm.HandOver {
	var list []*fsm.HandOver
	for len(list) < n && p.paused(v, now) == "" {
		from, to, o := p.nextMove()
		if to == nil {
			if p.open == 0 {
				p.roster.unsettled = placement.Never
			}
			break
		}
		c, owner := p.index.chains[o.chain], v.Owner(o.chain)
		if until := p.backoff(owner, to.id, now); until != placement.Never {
			c.state, c.until = fixed, until.Add(shunFor)
			p.index.put(c)
			continue
		}
		if is := p.read(v, owner, now); is != c { // the cooldown has become longer
			p.index.put(is)
			continue
		}
		c.state, c.from, c.at = balancing, from, to
		p.index.choose(c)
		node := placement.WorkerNode(p.id, to.id)
		list = append(list, &fsm.HandOver{Chain: c.id, To: node, Cause: placement.YieldBalance})
	}
	return list
}

// nextMove returns the best hand-over: from the worker that can spare most to the one that owns least, of
// the heaviest chain that leaves the first with no less than the second. to is nil if there is none.
func (p *Pool) nextMove() (from, to *worker, o offer) {
	id, _, ok := p.givers.Highest()
	if !ok {
		return nil, nil, o
	}
	from = p.workers[id]
	o, _ = p.lightest(from)
	if to, _ = p.taker(from, o); to == nil {
		return nil, nil, o
	}
	half := (p.weigh(from.owns)-p.weigh(to.owns))/2 - overhead*p.unit
	if heavy, ok := p.heaviest(id, int64(min(half, placement.LoadMax))); ok && p.keeps(from, heavy) > p.weigh(to.owns) {
		o = heavy
	}
	return from, to, o
}

// whyStays returns why balance does not move a chain that has an owner.
func (p *Pool) whyStays(v *placement.View, o *placement.Owner, now placement.Time) string {
	c := p.read(v, o, now)
	switch {
	case o.Revoked:
		return "its owner has not yielded in time; it is free at its release, or one lease after it was revoked"
	case c.from != nil || c.at == nil:
		return fmt.Sprintf("its owner must yield it within %[2]v (%[1]s)", o.Yielding, v.Config.HandoverTimeout)
	case !c.at.takes:
		return whySilent
	case c.state == fixed:
		return whyPinned
	case c.state == cooling:
		left := c.until.Sub(now).Truncate(time.Second) + time.Second
		return fmt.Sprintf("it was handed over lately, and is in cooldown for another %v", left)
	}
	if why := p.paused(v, now); why != "" {
		return why
	}
	_, why := p.taker(c.at, offer{load: c.load})
	return why
}
