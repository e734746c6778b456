package assign

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	outageGap   = 90 * time.Second // without a failure, an outage ends; longer than a backoff
	outageBrief = 20 * time.Second // an outage that ends so soon costs no trial move
	proofSlack  = 5 * time.Second  // so that the next trial move can end before the last one is outdated
)

// outage is a series of failures that are neither those of one worker nor those of a scanner. If it has several
// chains, either these are broken, or no chain can start, for example because a database is down. Both look the
// same, so balance moves one working chain to find out (docs/internals/rules.md#w16).
type outage struct {
	chain       placement.ChainID // that has failed last
	last, other placement.Time    // of that failure, and of the last one of another chain
	slowest     time.Duration     // the longest time that a start took to fail
	since       placement.Time    // from when several chains have failed
	unmeasured  bool              // a new leader has yet to see how long a start takes to fail

	move     *trialMove              // nil = none is open
	proven   placement.Time          // when the last trial move succeeded; Never = it failed
	failedOn []placement.Incarnation // workers that have failed at a trial move, until they run several chains
}

// trialMove is the hand-over of a working chain during a suspected outage. It is open until the chain runs again.
type trialMove struct {
	chain placement.ChainID
	to    placement.NodeID
	began placement.Time
	ran   time.Duration // with its previous owner
}

func (o *outage) note(id placement.ChainID, now placement.Time) {
	if now.Sub(o.last) >= outageGap {
		o.slowest = 0
	}
	if !o.suspected(now) {
		o.since = now
	}
	o.unmeasured = false
	if id != o.chain {
		o.other = o.last
	}
	o.chain = id
	o.last = now
}

func (o *outage) suspected(now placement.Time) bool {
	return o.other != placement.Never && now.Sub(o.other) < outageGap
}

// inherit lets a new leader suspect an outage if a chain has just failed on several workers. Balance would
// otherwise stop many chains before the next failures are reported.
func (o *outage) inherit(owner *placement.Owner, now placement.Time) {
	if n := len(owner.Backoffs); n > 1 && now.Sub(owner.Backoffs[n-1].Until) < outageGap {
		o.other = max(o.other, min(now, owner.Backoffs[n-1].Until))
		o.last = max(o.last, o.other)
		o.unmeasured = o.unmeasured || !owner.Vacant()
	}
}

// patience returns how long a chain must run to show that it does not fail as the others do.
func (p *Pool) patience(now placement.Time) time.Duration {
	usual := max(SteadyAfter, 2*p.trials.slowest)
	if !p.outage.suspected(now) {
		return usual
	}
	return max(usual, p.outage.slowest*3/2)
}

// noteFailedStart records what a chain that w has given up says about an outage.
func (p *Pool) noteFailedStart(v *placement.View, w *worker, o *placement.Owner, now placement.Time) {
	first := p.backoff(o, w.id, o.Since) == placement.Never // before later attempts, the worker may pause
	if took := now.Sub(o.Since); len(o.Backoffs) > 0 && took < outageGap && (first || p.outage.slowest == 0) {
		p.outage.slowest = max(p.outage.slowest, took)
	}
	switch m := p.outage.move; {
	case m == nil || m.chain != o.Chain:
	case first && o.Node == m.to && now.Sub(o.Since) > m.ran: // it may have been about to fail anyway
		p.outage.move = nil
	case first:
		p.outage.proven = placement.Never
		p.outage.failedOn = append(p.outage.failedOn, w.id)
		p.distrust(v, w, now) // so that the next trial move goes to another worker
	default:
		p.outage.proven = placement.Never
	}
}

// watchMove makes a hand-over the trial move, unless there is one, or the chain is not known to work.
func (p *Pool) watchMove(o *placement.Owner, to placement.NodeID, now placement.Time) {
	ran := now.Sub(o.Since)
	c := p.index.chains[o.Chain]
	works := c.from == nil && !c.starting && ran >= p.patience(now)
	if works && p.outage.move == nil && p.outage.suspected(now) {
		p.outage.move = &trialMove{chain: o.Chain, to: to, began: now, ran: ran}
	}
}

// settleMove ends the trial move once its chain runs. That has a limit, or one chain could stop balance for good.
func (p *Pool) settleMove(v *placement.View, now placement.Time) {
	p.outage.failedOn = slices.DeleteFunc(p.outage.failedOn, func(id placement.Incarnation) bool {
		return p.workers[id] == nil || p.workers[id].runs.chains > 1 || !p.outage.suspected(now)
	})
	m := p.outage.move
	if m == nil || p.index.chosen[m.chain] || (p.outage.unmeasured && p.outage.suspected(now)) {
		return
	}
	o := v.Owner(m.chain)
	runs := !o.Vacant() && o.Yielding == "" && !p.index.chains[m.chain].starting &&
		now.Sub(o.Since) >= p.patience(now)
	if runs && o.Node == m.to {
		p.outage.proven = now
	}
	if runs || o == nil || now.Sub(m.began) >= placement.CrashMemory {
		p.outage.move = nil
	}
}

// NeedsTrialMove reports whether balance may stop only one working chain, because it might not start again.
func (p *Pool) NeedsTrialMove(now placement.Time) bool {
	proven := p.outage.proven > p.roster.lastJoin && now.Sub(p.outage.proven) < p.patience(now)+proofSlack
	return p.outage.suspected(now) && (!proven || slices.ContainsFunc(p.outage.failedOn, p.Takes))
}

// awaitsTrialMove reports whether balance must wait for the outcome of the trial move, or for its time.
func (p *Pool) awaitsTrialMove(now placement.Time) bool {
	early := now.Sub(p.outage.since) < outageBrief && p.roster.lastJoin < p.outage.since
	return (early || p.outage.move != nil) && p.NeedsTrialMove(now)
}
