package whatif

import (
	"cmp"
	"fmt"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/pools/leases"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// poolsRest is how long nothing must have changed for the pools to count as at rest. It exceeds the
// longest probation and quarantine. The leader names no timers for pools, so the pauses double up to it.
const poolsRest = time.Hour

// PoolChange is what happens to the pools when a forecast begins. All sessions must exist.
type PoolChange struct {
	Ops  []fsm.Body              // such as new settings, or drains
	Lose []placement.Incarnation // they fall silent, and are not replaced
}

// PoolForecast is what the leader would do with the pools until they are at rest.
// It has no duration: the time that a plan shows covers the copying of data, and not the hand-overs in pools.
type PoolForecast struct {
	After   *placement.View
	Stopped bool // its time was up before that
	// Braked has, for each pool whose brake engages, how many chains have no working owner until it ends.
	Braked map[placement.PoolID]int

	why func(placement.ChainID) string
}

// Why returns why a chain is vacant in the end, or stays with its owner.
func (f *PoolForecast) Why(id placement.ChainID) string {
	if c := f.After.Chain(id); c != nil {
		if why := f.After.WhyNoWorker(c); why != "" { // it has the cause for each kind of worker
			return why
		}
	}
	return f.why(id)
}

// poolRun plays the leader of the pools, and workers that do at once what they are asked.
type poolRun struct {
	*Trial
	steward leases.Steward
	out     *PoolForecast
	lost    map[placement.Incarnation]bool
	renewed placement.Time // when all workers last did
	// told has the revision of each worker's list at its last request.
	told map[placement.Incarnation]placement.Revision

	// There is one of each for every pool that the scorer places.
	advisers []*leases.Adviser
	evictors []*leases.Evictor
}

// RunPools applies a change to a copy of the state, and runs the leader's own rules for pools until
// nothing more would happen, or expired returns true. No other worker joins or fails, and loads stay as
// they are. in is the current input of the cluster's scheduler.
func RunPools(v *fsm.View, in scheduler.Input, change PoolChange, expired func() bool) (*PoolForecast, error) {
	in.Now = max(in.Now, v.Now)
	r := &poolRun{
		Trial: newTrial(v, in),
		out:   &PoolForecast{Braked: map[placement.PoolID]int{}},
		lost:  map[placement.Incarnation]bool{},
		told:  map[placement.Incarnation]placement.Revision{},
	}
	began := in.Now
	r.steward = leases.New(leases.Config{
		Actor: actor, View: r.fork.View,
		Clock:  func() (now, steady placement.Time) { return r.in.Now, began },
		Scorer: func() scheduler.PlacementScorer { return in.Scorer },
	})
	r.out.why = r.why
	r.renew() // the brake counts only workers that it has heard
	for _, id := range change.Lose {
		r.lost[id] = true
	}
	if err := r.Apply(change.Ops...); err != nil {
		return nil, err
	}
	watched := func(own scheduler.Input, work func(scheduler.Input)) {
		own.Watch = in.Watch
		work(own)
	}
	r.eachPool(func(p *placement.Pool) {
		if p.Policy().Scored {
			adviser, evictor := r.steward.NewAdviser(p.ID), r.steward.NewEvictor(p.ID)
			adviser.Run = watched
			adviser.RunFirstUses = watched
			evictor.Run = watched
			r.advisers = append(r.advisers, adviser)
			r.evictors = append(r.evictors, evictor)
		}
	})
	for active := began; r.in.Now.Sub(active) <= poolsRest; {
		if expired() {
			r.out.Stopped = true
			break
		}
		before := r.fork.View().Revision
		more := r.work()
		if r.fork.View().Revision != before {
			active = r.in.Now
		} else if !more {
			r.in.Now = r.next(began, active)
		}
	}
	r.renew()
	if err := r.Apply(); err != nil { // the tick, so that reasons are those of the end
		return nil, err
	}
	r.out.After = &r.fork.View().View
	return r.out, nil
}

// next returns the time of the next pass, after the last change at active. It counts the chains that
// wait for a brake.
func (r *poolRun) next(began, active placement.Time) placement.Time {
	v, now := r.fork.View(), r.in.Now
	next := now.Add(max(now.Sub(active), leases.PassEvery))
	if expiry := began.Add(v.LeaseMax + leases.PassEvery); expiry > now {
		next = min(next, expiry)
	}
	r.eachPool(func(p *placement.Pool) {
		if p.Brake.Engaged(now) {
			next = reconcile.Earlier(next, p.Brake.Until)
			r.out.Braked[p.ID] = r.unserved(v, p.ID)
		}
	})
	return next
}

func (r *poolRun) eachPool(visit func(*placement.Pool)) {
	if pools := r.fork.View().Pools; pools != nil {
		pools.Ascend("", func(_ placement.PoolID, p *placement.Pool) bool {
			visit(p)
			return true
		})
	}
}

// unserved returns how many chains of a pool are vacant, or have an owner that is lost.
func (r *poolRun) unserved(v *fsm.View, pool placement.PoolID) int {
	chains := v.VacantIn(pool).Len()
	v.MembersOf(pool).Workers.Ascend(0, func(id placement.Incarnation, _ struct{}) bool {
		if r.lost[id] {
			chains += v.ChainsOf(v.Worker(id))
		}
		return true
	})
	return chains
}

// work lets the workers ask, and the leader make a pass. It reports whether the next pass should
// follow at once, even if the state is unchanged.
func (r *poolRun) work() bool {
	if r.in.Now.Sub(r.renewed) > r.fork.View().LeaseTTL()/4 {
		r.renew()
	}
	r.advise() // successors are chosen before the releases
	r.release()
	round, more := r.steward.Pass()
	r.steward.Settle(round, r.commit(round))
	if r.advise() || more {
		return true
	}
	for _, e := range r.evictors {
		r.commit(&e.Plan(0).Round)
	}
	return false
}

// advise lets the scorer answer the open questions, and reports whether there were any.
func (r *poolRun) advise() (answered bool) {
	for _, a := range r.advisers {
		answered = a.Advise() || answered
	}
	return answered
}

// why returns the leader's reason for the state of a chain. That may first need answers of the scorer.
func (r *poolRun) why(id placement.ChainID) string {
	why := r.steward.Why(id)
	for r.advise() {
		why = r.steward.Why(id)
	}
	return why
}

// renew renews the leases of all workers that are not lost.
func (r *poolRun) renew() {
	var batch sessions.Batch
	r.eachWorker(func(w *placement.Worker) { batch.Syncs = append(batch.Syncs, syncOf(w)) })
	r.record(batch)
	r.renewed = r.in.Now
}

// release lets the workers whose lists have changed give back what they are asked for.
func (r *poolRun) release() {
	var batch sessions.Batch
	v := r.fork.View()
	r.eachWorker(func(w *placement.Worker) {
		if r.told[w.ID] == w.Revision {
			return
		}
		r.told[w.ID] = w.Revision
		sync := syncOf(w)
		v.OwnedOn(w.Node()).Ascend("", func(id placement.ChainID, _ struct{}) bool {
			if o := v.Owner(id); o.Yielding != "" {
				sync.Released = append(sync.Released, fsm.WorkerRelease{Chain: id, Token: o.Token})
			}
			return true
		})
		if len(sync.Released) > 0 {
			batch.Syncs = append(batch.Syncs, sync)
		}
	})
	r.record(batch)
}

// syncOf returns a worker's request. It polls, so that the jumps of time do not count as lateness.
func syncOf(w *placement.Worker) sessions.Sync {
	return sessions.Sync{
		Pool: w.Pool, Process: w.Process, Session: w.ID, Revision: w.Revision, Stopping: w.Stopping, Polls: true,
	}
}

func (r *poolRun) eachWorker(visit func(*placement.Worker)) {
	workers := r.fork.View().Workers
	if workers == nil {
		return
	}
	workers.Ascend(0, func(id placement.Incarnation, w *placement.Worker) bool {
		if !r.lost[id] {
			visit(w)
		}
		return true
	})
}

func (r *poolRun) record(batch sessions.Batch) {
	round := r.steward.Record(batch)
	r.steward.Settle(round, r.commit(round))
	r.steward.Answer(round, r.fork.View())
}

// commit applies the operations of a round. The leader ignores refusals, too.
func (r *poolRun) commit(round *leases.Round) (results []fsm.Result) {
	for _, ops := range round.Entries() {
		v := r.fork.View()
		batch := fsm.Batch{Now: r.in.Now, Term: v.Term, ConfigAt: v.ConfigGeneration, Ops: ops}
		results = append(results, r.fork.Apply(batch)...)
	}
	return results
}

// Stuck returns the chains of a pool that stay in the end with a worker that should not have them. why
// says for each listed one what is wrong with its worker.
func (f *PoolForecast) Stuck(pool placement.PoolID) (stuck Finding, why []string) {
	v := f.After
	v.MembersOf(pool).Workers.Ascend(0, func(id placement.Incarnation, _ struct{}) bool {
		w, kept := v.Worker(id), 0
		most := v.Pool(pool).ChainsMaxOf(w)
		v.OwnedOn(w.Node()).Ascend("", func(id placement.ChainID, _ struct{}) bool {
			c, wrong := v.Chain(id), ""
			switch {
			case c == nil:
				return true
			case w.Eligibility == placement.Draining:
				wrong = "is draining"
			case w.Unmet(c.Spec.Require) != "":
				wrong = fmt.Sprintf("does not satisfy %q", w.Unmet(c.Spec.Require))
			case most > 0 && kept == most:
				wrong = "has more than its maximum of chains"
			default:
				kept++
				return true
			}
			stuck.add(c)
			if len(why) < len(stuck.First) {
				why = append(why, fmt.Sprintf("worker %s %s, but %s", cmp.Or(w.Name, string(w.Node())), wrong, f.Why(id)))
			}
			return true
		})
		return true
	})
	return stuck, why
}
