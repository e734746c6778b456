package server

import (
	"cmp"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/chainindex"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The findings of a pool look at no more than so many of its workers.
const (
	workersExamined = 500
	drainsExamined  = 8 // for each of these, they may look at all the others
)

// poolFindings returns what the findings need to know of each pool.
func (s *Server) poolFindings(v *fsm.View) (all []findings.Pool) {
	now := s.now(v)
	revoked := s.health.RevokedByPool(v)
	failing := s.health.FailingByPool(v, now)
	dropped := chainindex.DroppedByPool(v, now)
	ascendPools(v, "", func(p *placement.Pool) bool {
		pool := findings.Pool{Pool: s.renderPool(v, p), Troubles: troublesOf(v, p, now), Losses: p.Losses}
		if c := longestVacant(v, p.ID, now); c != nil {
			pool.Longest = new(renderChain(v, c))
			pool.Misfit = misfitOf(v, p, c)
			pool.LongestFails = pool.Misfit == (findings.Misfit{}) && chainindex.GivenUp(v.Owner(c.ID), now) > 0
		}
		if c := revoked[p.ID]; c != nil {
			pool.Revoked = new(renderChain(v, c))
		}
		if id, ok := failing[p.ID]; ok && !onlyFailingGaveUp(v, v.Owner(id)) {
			pool.Failing = string(id)
			pool.GivenUp = chainindex.GivenUp(v.Owner(id), now)
		} else if keys := dropped[p.ID]; len(keys) > 0 {
			others := slices.DeleteFunc(slices.Clone(keys), func(id placement.ChainID) bool { return id == keys[0] })
			if len(others) > 0 { // one key alone may be mistyped
				pool.Failing = string(keys[0])
				pool.GivenUp = len(keys) - len(others)
			}
		}
		if p.Starting && p.WhyStarting(v.OpenWorkers(p.ID)) != "" {
			pool.Awaited, pool.Open = p.Policy().WorkersMin, v.OpenWorkers(p.ID)
		}
		if p.OnDemand && pool.Longest == nil {
			next := &placement.Chain{Spec: p.DefaultSpec()}
			pool.NoRoom, pool.Misfit = v.WhyNoWorker(next), misfitOf(v, p, next)
		}
		addBlamed(&pool, v, p, now)
		all = append(all, pool)
		return true
	})
	return all
}

// longestVacant returns which of the first chainindex.ExplainedMax vacant chains of a pool has waited
// longest, or nil. It leaves out those that wait for the end of a quarantine.
// One that workers keep giving up is returned only if no other has waited for a lease, so that it hides none.
func longestVacant(v *fsm.View, pool placement.PoolID, now placement.Time) (longest *placement.Chain) {
	var unexplained *placement.Chain
	seen := 0
	ascendSets(v, vacantSets(v, pool), "", func(c *placement.Chain) bool {
		if c.Quarantined(now) {
			return true
		}
		if longest == nil || v.Owner(c.ID).Since < v.Owner(longest.ID).Since {
			longest = c
		}
		o := v.Owner(c.ID)
		overdue := chainindex.GivenUp(o, now) == 0 && now.Sub(o.Since) >= v.LeaseTTL()
		if overdue && (unexplained == nil || o.Since < v.Owner(unexplained.ID).Since) {
			unexplained = c
		}
		seen++
		return seen < chainindex.ExplainedMax
	})
	return cmp.Or(unexplained, longest)
}

// onlyFailingGaveUp reports whether the failing workers explain why a chain was given up.
func onlyFailingGaveUp(v *fsm.View, o *placement.Owner) bool {
	for _, b := range o.Backoffs {
		if w := v.WorkerAt(b.Node); w == nil || w.Condition(placement.WorkerFailing) == nil {
			return false
		}
	}
	return true
}

func addBlamed(pool *findings.Pool, v *fsm.View, p *placement.Pool, now placement.Time) {
	var onTrial []api.Chain
	for _, c := range v.Blamed(p) {
		shown := api.Chain{ID: string(c.ID), Quarantine: renderQuarantine(c.Quarantine)}
		if !c.Quarantined(now) {
			onTrial = append(onTrial, shown)
			continue
		}
		pool.Blamed = append(pool.Blamed, shown)
		if v.Owner(c.ID).Vacant() {
			pool.Waiting++
		}
	}
	pool.Blamed = append(pool.Blamed, onTrial...)
}

// misfitOf returns the reasons of [placement.View.WhyNoWorker] that an operator can remove.
func misfitOf(v *fsm.View, p *placement.Pool, c *placement.Chain) (m findings.Misfit) {
	seen := 0
	v.MembersOf(p.ID).Workers.Ascend(0, func(session placement.Incarnation, _ struct{}) bool {
		w := v.Worker(session)
		switch most := p.ChainsMaxOf(w); {
		case w.Stopping:
		case w.Eligibility != "":
			m.Held = true
		case !w.Open():
			m.NotReady = true
		case w.Unmet(c.Spec.Require) != "":
			m.Unmet = true
		case most > 0 && v.ChainsOf(w) >= most:
			m.Full = true
		default:
			m = findings.Misfit{}
			return false
		}
		seen++
		return seen < workersExamined
	})
	return m
}

func troublesOf(v *fsm.View, p *placement.Pool, now placement.Time) findings.Troubles {
	troubled := v.MembersOf(p.ID).Troubled
	t := findings.Troubles{Partial: troubled.Len() > workersExamined, Crashing: crashingNames(p, now)}
	reported := map[string]bool{} // names of the workers that have a finding of their own
	seen, drains := 0, 0
	troubled.Ascend(0, func(session placement.Incarnation, _ struct{}) bool {
		w := v.Worker(session)
		blocked := ""
		if w.Eligibility == placement.Draining && v.ChainsOf(w) > 0 && drains < drainsExamined {
			blocked = whyDrainBlocked(v, w)
			drains++
		}
		shown := findings.Worker{Node: string(w.Node()), Name: w.Name, Address: w.Address, Why: blocked}
		if blocked != "" && p.Holds.Of(w.Name) != "" {
			shown.Node = "" // it is the name that drains
		}
		switch to, c := troubleOf(&t, v, w, now); {
		case w.Stopping:
		case blocked != "":
			t.Blocked = append(t.Blocked, shown)
			reported[w.Name] = true
		case c != nil:
			shown.Why = c.Why
			*to = append(*to, shown)
		case w.Eligibility != "" && p.Holds.Of(w.Name) == "":
			t.Held = append(t.Held, shown)
		}
		seen++
		return seen < workersExamined
	})
	for _, h := range p.Holds.List() {
		if !reported[h.Name] {
			t.Held = append(t.Held, findings.Worker{Name: h.Name})
		}
	}
	return t
}

// troubleOf returns the most important condition of a worker that is worth a finding, and its list in t.
func troubleOf(t *findings.Troubles, v *fsm.View, w *placement.Worker, now placement.Time) (
	*[]findings.Worker, *placement.Condition,
) {
	if w.Eligibility != "" && v.ChainsOf(w) == 0 { // an operator has taken it out of service
		return nil, nil
	}
	if c := w.Condition(placement.WorkerFailing); c != nil {
		return &t.Failing, c
	}
	if c := w.Condition(placement.WorkerUnreachable); c != nil && now.Sub(c.Since) < placement.UnreachableFor {
		return &t.Unreachable, c
	}
	if c := w.Condition(placement.WorkerNotReady); c != nil && now.Sub(c.Since) >= findings.NotReadyAfter {
		return &t.NotReady, c
	}
	return nil, nil
}

// crashingNames returns the names whose next sessions would start on probation.
func crashingNames(p *placement.Pool, now placement.Time) (all []findings.Crashing) {
	if p.Crashes == nil {
		return nil
	}
	byName := map[string]findings.Crashing{}
	for _, crash := range p.Crashes.Recent {
		if now.Sub(crash.At) < placement.CrashMemory {
			crashes := byName[crash.Name].Crashes + 1
			byName[crash.Name] = findings.Crashing{Name: crash.Name, Crashes: crashes, Last: api.ClusterTime(crash.At)}
		}
	}
	for _, c := range byName {
		if c.Crashes >= placement.CrashLoop {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b findings.Crashing) int {
		return cmp.Or(cmp.Compare(b.Last, a.Last), cmp.Compare(a.Name, b.Name))
	})
	return all
}
