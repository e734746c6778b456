package leases

import (
	"cmp"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// hasSettings reports whether the state knows the sizes, the conditions and the crashes of workers.
func (s *steward) hasSettings() bool { return s.view.FeatureLevel >= placement.PoolSettingsLevel }

func valueOr[T any](p *T, fallback T) T {
	if p == nil {
		return fallback
	}
	return *p
}

// describe commits what a worker says of its size and its readiness, if the state differs.
func (s *steward) describe(r *Round, x *session, asked *sessions.Sync) {
	if !s.hasSettings() {
		return
	}
	w, before := s.view.Worker(x.id), len(r.Ops)
	weight, most := valueOr(asked.Weight, w.Weight), valueOr(asked.ChainsMax, w.ChainsMax)
	if weight != w.Weight || most != w.ChainsMax {
		r.add("", &fsm.ResizeWorker{Session: x.id, Weight: weight, ChainsMax: most})
	}
	was := ""
	if c := w.Condition(placement.WorkerNotReady); c != nil {
		was = c.Why
	}
	// Only the first cause is kept: a text that changes with each request would fill the log.
	if why := valueOr(asked.NotReady, was); (why == "") != (was == "") {
		r.add("", &fsm.SetWorkerCondition{Session: x.id, Kind: placement.WorkerNotReady, Why: why})
	}
	if len(r.Ops) > before {
		s.withhold(x) // until the state has it
	}
}

// lapseWithin is for how long after the end of an outage a worker is still giving back what it had to stop.
const lapseWithin = 2 * time.Second

// regrant gives a worker the chains again that it had to stop because its lease was not renewed
// (docs/internals/rules.md#w16). It returns the other releases of the request. Of a worker that gives no
// reasons, it assumes that of the chains that it releases right after such a gap.
func (s *steward) regrant(r *Round, x *session, asked *sessions.Sync) (rest []fsm.WorkerRelease) {
	if len(asked.Lapsed)+len(asked.Released) == 0 {
		return nil
	}
	var lapsed []fsm.Ownership
	sort := func(item fsm.WorkerRelease, grantedBefore placement.Time) {
		o := holds(s.view, x.id, item.Chain, item.Token)
		// One that hears no answers would lose the chain again.
		if o != nil && o.Since < grantedBefore && o.Yielding == "" && !x.stopping && !x.unrenewed && s.hasSettings() {
			lapsed = append(lapsed, fsm.Ownership{Chain: item.Chain, Token: item.Token})
			s.noteLapse(x, o.Since)
		} else {
			rest = append(rest, item)
		}
	}
	for _, item := range asked.Lapsed {
		sort(fsm.WorkerRelease{Chain: item.Chain, Token: item.Token}, s.now+1)
	}
	resuming := asked.Failure == "" && s.now.Sub(x.resumed) < lapseWithin
	for _, item := range asked.Released {
		if resuming && !item.Idle {
			sort(item, x.resumed)
		} else {
			rest = append(rest, item)
		}
	}
	addItems(r, "", lapsed, func(part []fsm.Ownership) fsm.Body {
		return &fsm.RegrantChains{Session: x.id, Items: part}
	})
	return rest
}

// judge begins and ends the conditions of a pool's workers, and ends the quarantine of chains that have proved
// harmless. It reports whether it has added operations.
func (s *steward) judge(r *Round, p *pool) bool {
	if !s.hasSettings() {
		return false
	}
	before, v := len(r.Ops), &s.view.View
	for _, verdict := range s.chooser(p).Verdicts(v, s.now) {
		r.add("", verdict)
	}
	for _, id := range p.reported.UpTo(s.now.Add(-placement.UnreachableFor), passSessionsMax) {
		r.add("no caller has repeated it", &fsm.SetWorkerCondition{Session: id, Kind: placement.WorkerUnreachable})
	}
	for _, c := range v.Blamed(v.Pool(p.id)) {
		if o := v.Owner(c.ID); !o.Vacant() && s.now.Sub(o.Since) >= placement.QuarantineEnds {
			r.add("its owner has not crashed", &fsm.RetryChain{Chain: c.ID})
		}
	}
	return len(r.Ops) > before
}

// judgeCrashes decides how the sessions that are about to expire count (docs/internals/rules.md#w17). They
// are compared with those that fell silent within half a lease of them. Sessions that stop, or have never
// renewed, have not crashed. Nor do those count that fell silent while the servers were behind.
func (s *steward) judgeCrashes(p *pool, due []placement.Incarnation) {
	due = slices.DeleteFunc(slices.Clone(due), func(id placement.Incarnation) bool {
		x := s.sessions[id]
		return !x.counts || s.wasBehind(x.renewed)
	})
	if len(due) == 0 || !s.hasSettings() {
		return
	}
	first := s.sessions[due[0]]
	silent, among := s.silentWith(p, first)
	braked := p.brake.wanted != nil || s.view.Pool(p.id).Brake.Engaged(s.now)
	if braked || (silent > 1 && 2*silent > among) {
		first.crash = &fsm.RecordCrash{Session: first.id, Mass: true} // one is enough to clear all suspects
		return
	}
	for _, id := range due {
		s.sessions[id].crash = &fsm.RecordCrash{Session: id, Alone: silent == 1}
	}
}

// silentWith returns how many workers fell silent within half a lease of one that is about to expire, with that one,
// and how many the pool had.
func (s *steward) silentWith(p *pool, first *session) (silent, among int) {
	half := s.view.LeaseTTL() / 2
	for _, l := range p.brake.lost {
		if first.renewed.Sub(l.renewed) <= half {
			silent++
		}
	}
	for _, id := range p.arrivals.UpTo(s.now.Add(-half), p.arrivals.Len()) {
		if s.sessions[id].counts {
			silent++
		}
	}
	return silent, cmp.Or(first.among, p.brake.inherited)
}
