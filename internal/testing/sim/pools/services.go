package pools

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// service is the program that a worker runs, and what it says of it. A worker that is not modern says nothing
// that a released one does not.
type service struct {
	name      string // a successor gets it again
	modern    bool
	weight    int64
	chainsMax int

	broken, notReady time.Duration // until then, it fails at every chain, or says that it is not ready
}

// newService returns the service of a pool's next worker.
func (w *World) newService(p *pool) service {
	s := service{modern: !w.oneIn(4), weight: int64(placement.ScoreOne)}
	for i := 0; s.name == ""; i++ {
		name := fmt.Sprint("w", i)
		if !slices.ContainsFunc(w.workersOf(p), func(x *worker) bool { return x.name == name }) {
			s.name = name
		}
	}
	if p.mixed && s.modern {
		s.weight *= pick[int64](w, 1, 2, 5)
		s.chainsMax = pick(w, 0, 0, 2, 30)
	}
	return s
}

// describe adds the service to a request.
func (x *worker) describe(r *sessions.Sync) {
	if r.Session == 0 {
		r.Join = &sessions.Join{Name: x.name, Zone: pick(x.w, "a", "b")}
	}
	if !x.modern {
		return
	}
	why := ""
	if x.w.now < x.notReady && !x.w.healed {
		why = "simulated"
	}
	if x.w.healed {
		x.chainsMax = 0
	}
	r.Weight = new(x.weight)
	r.ChainsMax = new(x.chainsMax)
	r.NotReady = &why
	r.Released = slices.DeleteFunc(r.Released, func(item fsm.WorkerRelease) bool {
		if x.lapsed[item.Token] {
			r.Lapsed = append(r.Lapsed, fsm.Ownership{Chain: item.Chain, Token: item.Token})
		}
		return x.lapsed[item.Token]
	})
}

// serve lets a call fail, or crash its worker, if a fault says so.
func (x *worker) serve(c *call) {
	w, p := x.w, x.pool
	if w.now < x.broken {
		x.finish(c, w.upTo(pick(w, 100*time.Millisecond, 20*time.Second)), false)
	}
	if w.now < p.deadly[string(c.chain)] || w.now < p.deadly[x.name] {
		x.after(w.upTo(time.Second), func() {
			if !w.healed && slices.Contains(x.calls, c) {
				w.note("%s crashes at %s", x, c.chain)
				x.end()
			}
		})
	}
}

func (w *World) serviceFaults() []fault {
	long := func() time.Duration { return w.now + pick(w, w.aWhile(), w.upTo(3*time.Minute)) }
	hold := func(e placement.Eligibility) func() bool {
		return w.striking(func(x *worker) {
			op := &fsm.SetWorkerEligibility{Pool: x.pool.Pool, Session: x.session, Eligibility: e}
			if w.oneIn(2) {
				op.Session, op.Name = 0, x.name
			}
			w.command(op)
		})
	}
	return []fault{
		{"service fails", 3, w.striking(func(x *worker) {
			x.broken = long()
			for _, c := range x.calls {
				x.serve(c)
			}
		})},
		{"worker not ready", 2, w.striking(func(x *worker) { x.notReady = long() })},
		{"worker crashes at each start", 2, w.striking(func(x *worker) {
			x.pool.deadly[x.name] = long()
			x.end()
		})},
		{"chain crashes its owners", 2, w.striking(func(x *worker) {
			if len(x.calls) > 0 {
				c := pick(w, x.calls...)
				x.pool.deadly[string(c.chain)] = long()
				x.serve(c)
			}
		})},
		{"worker unreachable", 1, w.striking(func(x *worker) {
			w.command(&fsm.SetWorkerCondition{Session: x.session, Kind: placement.WorkerUnreachable, Why: "simulated"})
		})},
		{"worker cordoned", 1, hold(placement.Cordoned)},
		{"worker drained", 2, hold(placement.Draining)},
		{"worker uncordoned", 3, hold(placement.Eligible)},
		{"worker evicted", 2, w.striking(func(x *worker) {
			w.command(&fsm.EvictWorker{Pool: x.pool.Pool, Session: x.session})
		})},
		{"settings changed", 2, w.led(func() {
			p := pick(w, w.pools...)
			w.command(p.WithSettings(placement.PoolSettings{
				WorkerChainsMax: pick(w, 0, 0, 1, 6), WorkersMin: pick(w, 0, 0, p.size),
				Weight: pick[int64](w, 0, 3_000_000), Require: pick(w, nil, nil, []string{"zone=a"}),
				Prefer: pick(w, nil, []string{"zone=b"}), Cooldown: pick(w, 0, time.Second, time.Minute),
				HandoverTimeout: pick(w, 0, time.Second), NoQuarantine: w.oneIn(4),
				Scored: w.Scoring != Unscored,
			}))
		})},
	}
}

// tidy is what the operator does after the faults: it ends all holds, and resets the settings of a pool.
func (w *World) tidy(state *placement.Pool) {
	for _, h := range state.Holds.List() {
		w.command(&fsm.SetWorkerEligibility{Pool: state.ID, Name: h.Name, Eligibility: placement.Eligible})
	}
	w.state().MembersOf(state.ID).Troubled.Ascend(0, func(id placement.Incarnation, _ struct{}) bool {
		if w.state().Worker(id).Eligibility != "" {
			w.command(&fsm.SetWorkerEligibility{Pool: state.ID, Session: id, Eligibility: placement.Eligible})
		}
		return true
	})
	plain := placement.PoolSettings{Scored: w.Scoring != Unscored}
	if !state.Policy().Equal(plain) && !state.Deleted {
		put := fsm.PutPool{
			Pool: state.ID, Slots: state.Slots, OnDemand: state.OnDemand, OnSilence: state.OnSilence, ChainsMax: state.ChainsMax,
		}
		w.command(put.WithSettings(plain))
	}
}
