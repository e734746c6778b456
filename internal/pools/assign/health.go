package assign

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// When a worker is failing (docs/internals/rules.md#w16).
const (
	strikesMin  = 3
	failuresMax = 1024            // that are remembered of a worker
	verdictWait = 2 * time.Second // so that others can fail at the same chains first
	distrustMax = 4               // how often the pause of a worker that keeps giving chains up doubles
)

// health is what a leader remembers of a worker's failures.
type health struct {
	failures []failure      // the recent ones, oldest first
	why      string         // of the last one, as the worker has said
	accused  placement.Time // when it got the strikes for a verdict that is still open; Never = none is
	verdicts int            // how often it has been called failing

	badKey   placement.ChainID // the last chain at which it has failed in a trial
	badKeyAt placement.Time
	unclear  bool // it has failed at more than that one, so it may fail at everything

	pause     placement.Time // until then it gets nothing for balance
	distrusts int

	distrusted bool // its pause lasts
	probation  bool // it gets one chain on trial, and else only what no other worker can take
}

// runsElsewhere reports whether a chain that w has given up runs on another worker, so that moving more can help.
func (p *Pool) runsElsewhere(w *worker) bool {
	return slices.ContainsFunc(w.failures, func(f failure) bool {
		c := p.index.chains[f.chain]
		return c.at != nil && c.at != w && !c.starting && !p.outage.stopped(f.chain)
	})
}

// failure is a chain that a worker has given up. Unless it is excused, it is a strike.
type failure struct {
	chain   placement.ChainID
	at      placement.Time
	excused bool // the fault seems to be the chain's
}

func (h *health) strikes() (n int) {
	for _, f := range h.failures {
		if !f.excused {
			n++
		}
	}
	return n
}

// proven reports whether a worker runs more chains than it has given up lately.
func (w *worker) proven() bool {
	var chains []placement.ChainID
	for _, f := range w.failures {
		chains = append(chains, f.chain)
	}
	slices.Sort(chains)
	return w.owns.chains > len(slices.Compact(chains))
}

func (w *worker) failing() *placement.Condition { return w.state.Condition(placement.WorkerFailing) }

// onTrial reports whether a worker on probation may get a chain for balance.
func (w *worker) onTrial() bool {
	return w.probation && !w.distrusted && w.owns.chains+w.giving < placement.ProbationChains
}

// review brings the health of a worker up to date, and notes when it changes by itself.
func (p *Pool) review(w *worker, now placement.Time) {
	crashed := p.state.Probation(w.state)
	if len(p.named[w.state.Name]) > 1 && p.state.Crashes.Of(w.state.Name, w.id, now) == placement.CrashLoop-1 {
		crashed = max(crashed, w.state.Since.Add(p.lease)) // by then, its predecessor is known to have crashed
	}
	w.distrusted = now < w.pause
	w.probation = now < crashed || w.failing() != nil || w.accused != placement.Never
	switch {
	case w.distrusted && (w.pause < crashed || crashed <= now):
		p.wakes.Put(w.id, w.pause)
	case now < crashed:
		p.wakes.Put(w.id, crashed)
	default:
		p.wakes.Delete(w.id)
	}
	if w.failing() != nil {
		p.judged.Insert(w.id)
	}
	p.touch(w)
}

// reviewCrashed reviews the workers that have the name of a crashed one. crashes may be nil.
func (p *Pool) reviewCrashed(crashes *placement.Crashes, now placement.Time) {
	if crashes == nil {
		return
	}
	seen := map[string]bool{}
	for _, crash := range crashes.Recent {
		if seen[crash.Name] {
			continue
		}
		seen[crash.Name] = true
		for _, w := range p.named[crash.Name] {
			p.review(w, now)
		}
	}
}

// GaveUp notes that a worker has given a chain back without having been asked. why may be "".
//
// If it names a failure or has just been handed the chain, and no other has failed at that, the worker gets
// nothing for balance for a while: one that fails at everything always owns least, and would interrupt one
// chain after the other.
func (p *Pool) GaveUp(v *placement.View, o *placement.Owner, why string, now placement.Time) {
	w := p.workers[o.Incarnation]
	if w == nil {
		return
	}
	w.noteFailure(o.Chain, why, now)
	w.unclear = true

	var others []*worker
	for _, b := range o.Backoffs {
		if other := p.workerAt(b.Node); other != nil && other != w && now.Sub(b.Until) < placement.CrashMemory {
			others = append(others, other)
		}
	}
	everywhere := len(others)+1 >= p.live || (len(others) > 0 && p.includesAllSound(append(others, w)))
	if everywhere || len(others) > 0 {
		p.outage.note(o.Chain, now)
	}
	p.noteFailedStart(v, w, o, now)
	if everywhere || slices.ContainsFunc(others, (*worker).proven) {
		w.excuse(o.Chain)
	}
	if len(others) > 0 && (everywhere || w.proven()) {
		for _, other := range others {
			other.excuse(o.Chain)
		}
	}
	if !w.failures[len(w.failures)-1].excused {
		p.accuse(w, now)
	}
	othersFailed := slices.ContainsFunc(o.Backoffs, func(b placement.Backoff) bool { return b.Node != o.Node })
	justMoved := o.Moved && now.Sub(o.Since) < v.Config.OwnerCooldown
	if !othersFailed && !everywhere && (justMoved || why != "" || w.probation) {
		p.distrust(v, w, now)
	}
}

// includesAllSound reports whether each worker outside the list is on probation. A broken chain may never reach
// those, so that many broken chains would keep all workers on probation.
func (p *Pool) includesAllSound(list []*worker) bool {
	p.rank()
	n := p.spare.Len()
	for _, w := range list {
		if !p.spare.Has(w.id) {
			n++
		}
	}
	return n >= p.live
}

func (h *health) noteFailure(chain placement.ChainID, why string, now placement.Time) {
	h.why = cmp.Or(why, h.why)
	h.failures = slices.DeleteFunc(h.failures, func(f failure) bool { return now.Sub(f.at) >= placement.CrashMemory })
	if len(h.failures) == failuresMax {
		h.failures = slices.Delete(h.failures, 0, 1)
	}
	h.failures = append(h.failures, failure{chain: chain, at: now})
}

// accuse opens a verdict on a worker if it has the strikes for that.
func (p *Pool) accuse(w *worker, now placement.Time) {
	if w.accused == placement.Never && w.strikes() >= strikesMin {
		w.accused = now
		p.judged.Insert(w.id)
		p.review(w, now)
	}
}

func (h *health) excuse(chain placement.ChainID) {
	for i := range h.failures {
		if h.failures[i].chain == chain {
			h.failures[i].excused = true
		}
	}
}

// distrust begins a pause of a worker, unless one lasts.
func (p *Pool) distrust(v *placement.View, w *worker, now placement.Time) {
	if now >= w.pause {
		w.pause = now.Add(v.Config.OwnerCooldown << min(w.distrusts, distrustMax))
		w.distrusts++
		p.review(w, now)
	}
}

// Verdicts returns the operations that call workers failing, or sound again.
func (p *Pool) Verdicts(v *placement.View, now placement.Time) (list []*fsm.SetWorkerCondition) {
	p.settleTrials(v, now)
	for _, id := range p.judged.Keys() {
		w := p.workers[id]
		strikes := w.strikes()
		verdict := &fsm.SetWorkerCondition{Session: id, Kind: placement.WorkerFailing}
		switch {
		case w.failing() != nil:
			w.accused = placement.Never
			if p.recovered(v, w, now) {
				list = append(list, verdict)
			}
		case w.accused == placement.Never || strikes < strikesMin:
			w.accused = placement.Never
			p.judged.Delete(id)
			p.review(w, now)
		case now.Sub(w.accused) >= verdictWait:
			verdict.Why = fmt.Sprintf("it gave up chains %d times that do not fail elsewhere", strikes)
			if w.why != "" {
				verdict.Why = placement.CleanWhy(verdict.Why + "; the last time: " + w.why)
			}
			list = append(list, verdict)
			w.verdicts++
			p.distrust(v, w, now)
		}
	}
	return list
}

// recovered reports whether a failing worker has passed its probation, or was not at fault after all.
func (p *Pool) recovered(v *placement.View, w *worker, now placement.Time) bool {
	if w.verdicts > 0 && w.strikes() == 0 {
		w.pause = placement.Never
		return true
	}
	last := w.failing().Since
	for _, f := range w.failures {
		if !f.excused {
			last = max(last, f.at)
		}
	}
	trial := placement.ProbationAfter(max(w.verdicts-1, 0))
	if now.Sub(last) < trial {
		return false
	}
	passed := w.owns.chains == 0 && !w.distrusted && now.Sub(last) >= placement.CrashMemory // it got no trial
	v.OwnedOn(w.state.Node()).Ascend("", func(id placement.ChainID, _ struct{}) bool {
		passed = now.Sub(v.Owner(id).Since) >= trial
		return !passed
	})
	return passed
}
