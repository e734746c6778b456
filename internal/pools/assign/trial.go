package assign

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/pools/ranked"
	"github.com/holdfast-cluster/holdfast/placement"
)

// SteadyAfter is how long a chain must run until it counts as working, unless its worker says more.
const SteadyAfter = 10 * time.Second

// Limits of trials (docs/internals/rules.md#w21).
const (
	trialWorkersMax = 8               // after failures on so many, a key is bad in any case
	droppedFor      = time.Second     // for which first uses are refused, so that the callers that waited learn why
	queuedMax       = 2 * time.Minute // for which a start may wait behind those of bad keys
	steadyEvery     = time.Second     // how often a pool looks for steady workers, while it needs them
	steadyChainsMax = 1024            // at which it then looks
	knownMax        = 1024            // chains that a pool remembers beyond their deletion
)

// Finding is what a release means for the trial of its chain.
type Finding int

// The findings.
const (
	NoTrial   Finding = iota // the chain has worked, or may have
	TrialOpen                // it has never worked, and another attempt follows
	BadKey                   // it has never worked, and is to be deleted
)

// Attempt is an ownership of a chain on demand that ends without the service having worked.
type Attempt struct {
	Failed bool   // otherwise the worker was asked for the chain
	Why    string // of the failure
	First  bool   // no earlier owner can have run the chain
}

// trial is a chain on demand that has not worked with any owner so far. Its failures are no strikes, unless it
// turns out to work elsewhere.
type trial struct {
	pool       *Pool
	generation placement.Generation
	token      placement.Token // of the last ownership
	ended      bool            // that one has been reported as an Attempt
	finding    Finding         // on it
	failures   []trialFailure
	witnessed  bool          // it has failed on a steady worker
	patience   time.Duration // for which the next owner must keep it, until the failures count
}

type trialFailure struct {
	worker  placement.Incarnation
	why     string
	counted bool // as a strike
}

// trials is what a pool knows for its trials.
type trials struct {
	due     ranked.Set[placement.ChainID, placement.Time] // by the end of their patience
	dropped ranked.Set[placement.ChainID, placement.Time] // deleted chains, by the time of that
	known   ranked.Set[placement.ChainID, placement.Time] // chains that have worked, or were dropped earlier

	slowest  time.Duration                  // how long the last attempt took to fail
	steady   map[placement.Incarnation]bool // workers that are known to run a chain
	steadyAt placement.Time
}

// FollowTrial must be called for each change of a chain. An ownership that ends without a report, as by a crash,
// may have worked, and so ends the trial.
func (x *Index) FollowTrial(v *placement.View, id placement.ChainID) {
	t := x.trials[id]
	if t == nil {
		return
	}
	c, o := v.Chain(id), v.Owner(id)
	switch same := !o.Vacant() && o.Token == t.token; {
	case c == nil || c.Generation != t.generation || (!same && !t.ended):
		t.pool.trials.due.Delete(id)
		delete(x.trials, id)
	case !same && !o.Vacant():
		t.token = o.Token
		t.ended = false
		t.pool.trials.due.Put(id, o.Since.Add(t.patience))
	}
}

// Worked notes that a chain has worked with the owner that gives it back. So those that failed were at fault.
func (p *Pool) Worked(v *placement.View, id placement.ChainID, now placement.Time) {
	p.trials.known.Put(id, now)
	if t := p.index.trials[id]; t != nil {
		p.countFailures(v, id, t, now)
	}
}

// Attempted notes the end of an ownership in which the service never worked. A repeated call changes nothing.
func (p *Pool) Attempted(v *placement.View, o *placement.Owner, a Attempt, now placement.Time) Finding {
	t := p.index.trials[o.Chain]
	switch {
	case t == nil && !a.First:
		return NoTrial
	case t == nil:
		t = &trial{pool: p, generation: v.Chain(o.Chain).Generation, token: o.Token, patience: SteadyAfter}
		if p.index.trials == nil {
			p.index.trials = map[placement.ChainID]*trial{}
		}
		p.index.trials[o.Chain] = t
	}
	if !t.ended {
		t.ended = true
		t.finding = TrialOpen
		p.trials.due.Delete(o.Chain)
		if a.Failed && p.failTrial(v, t, o, a.Why, now) {
			t.finding = BadKey
		}
	}
	if t.finding == BadKey {
		p.drop(o.Chain, t, now)
	}
	return t.finding
}

// failTrial records a failure, and reports whether the key is bad. One failure never shows that: it may be the
// fault of the worker, or of a moment.
func (p *Pool) failTrial(v *placement.View, t *trial, o *placement.Owner, why string, now placement.Time) bool {
	p.trials.slowest = now.Sub(o.Since)
	t.patience = max(t.patience, 2*p.trials.slowest)
	t.witnessed = t.witnessed || p.steadyWorkers(v, now)[o.Incarnation]
	if w := p.workers[o.Incarnation]; w != nil {
		w.unclear = w.unclear || (w.badKey != "" && w.badKey != o.Chain)
		w.badKey = o.Chain
		w.badKeyAt = now
	}
	// A chain returns to a worker only if no other can take it.
	returned := slices.ContainsFunc(t.failures, func(f trialFailure) bool { return f.worker == o.Incarnation })
	t.failures = append(t.failures, trialFailure{worker: o.Incarnation, why: why})
	n := len(t.failures)
	return n > 1 && (returned || t.witnessed || n >= min(p.takers, trialWorkersMax))
}

// drop clears the workers that have failed at a bad key.
func (p *Pool) drop(id placement.ChainID, t *trial, now placement.Time) {
	for _, f := range t.failures {
		if w := p.workers[f.worker]; w != nil && f.counted {
			w.excuse(id)
		}
	}
	p.trials.dropped.Put(id, now)
	if p.trials.known.Has(id) { // so it is no key of a scanner
		p.outage.note(id, now)
	}
}

// JustDropped reports whether a chain was deleted for a bad key a moment ago.
func (p *Pool) JustDropped(id placement.ChainID, now placement.Time) bool {
	p.forgetDropped(now)
	return p.trials.dropped.Has(id)
}

func (p *Pool) forgetDropped(now placement.Time) {
	dropped := &p.trials.dropped
	for _, id := range dropped.UpTo(now.Add(-droppedFor), dropped.Len()) {
		dropped.Delete(id)
		p.trials.known.Put(id, now)
	}
	for _, id := range p.trials.known.UpTo(now, max(p.trials.known.Len()-knownMax, 0)) {
		p.trials.known.Delete(id)
	}
}

// settleTrials counts the failures of the chains that seem to work with their present owners.
func (p *Pool) settleTrials(v *placement.View, now placement.Time) {
	p.forgetDropped(now)
	for _, id := range p.trials.due.UpTo(now, p.trials.due.Len()) {
		p.trials.due.Delete(id)
		// An owner that is busy with bad keys may not have tried this one yet.
		if o := v.Owner(id); now.Sub(o.Since) < queuedMax && p.hasJustFailed(o.Incarnation, now) {
			p.trials.due.Put(id, now.Add(steadyEvery))
			continue
		}
		p.countFailures(v, id, p.index.trials[id], now)
	}
}

func (p *Pool) hasJustFailed(id placement.Incarnation, now placement.Time) bool {
	w := p.workers[id]
	return w != nil && w.badKey != "" && now.Sub(w.badKeyAt) < SteadyAfter
}

// countFailures turns the failures of a trial into strikes (docs/internals/rules.md#w16).
func (p *Pool) countFailures(v *placement.View, id placement.ChainID, t *trial, now placement.Time) {
	for i := range t.failures {
		f := &t.failures[i]
		if w := p.workers[f.worker]; w != nil && !f.counted && f.worker != v.Owner(id).Incarnation {
			f.counted = true
			w.noteFailure(id, f.why, now)
			p.accuse(w, now)
			p.distrust(v, w, now)
		}
	}
}

// awaitsWitness reports whether a steady worker should try a chain next. Otherwise the broken workers of a
// rollout, which own least, would pass it among themselves.
func (p *Pool) awaitsWitness(id placement.ChainID) bool {
	t := p.index.trials[id]
	return t != nil && len(t.failures) > 0 && len(p.trials.steady) > 0
}

// steadyWorkers returns workers that have kept a chain for longer than it takes to fail at one.
func (p *Pool) steadyWorkers(v *placement.View, now placement.Time) map[placement.Incarnation]bool {
	if p.trials.steady != nil && now.Sub(p.trials.steadyAt) < steadyEvery {
		return p.trials.steady
	}
	steady, seen := map[placement.Incarnation]bool{}, 0
	v.MembersOf(p.id).Chains.Ascend("", func(id placement.ChainID, _ struct{}) bool {
		if o := v.Owner(id); !o.Vacant() && now.Sub(o.Since) >= max(SteadyAfter, 2*p.trials.slowest) {
			gaveUp := slices.ContainsFunc(o.Backoffs, func(b placement.Backoff) bool { return b.Node == o.Node })
			if w := p.workers[o.Incarnation]; w != nil && !gaveUp && !w.probation && w.strikes() == 0 {
				steady[w.id] = true
			}
		}
		seen++
		return seen < steadyChainsMax
	})
	p.trials.steady = steady
	p.trials.steadyAt = now
	return steady
}

// Blameless reports whether the keys explain all failures of a worker. If no worker runs a chain, several bad
// keys look just like a program that fails for every key.
func (p *Pool) Blameless(v *placement.View, id placement.Incarnation, now placement.Time) bool {
	w := p.workers[id]
	return w != nil && w.strikes() == 0 && (!w.unclear || len(p.steadyWorkers(v, now)) > 0)
}
