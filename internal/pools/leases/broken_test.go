package leases

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// brokenRig is a pool whose three workers run 24 lasting chains, beside chains that fail everywhere.
type brokenRig struct {
	scoredRig
	scored, keys bool
	broken       int
	failsAfter   time.Duration

	lasting map[placement.ChainID]placement.Token
	down    func(*placement.Owner) bool // whether a new start of a lasting chain fails; may be nil
	timeout time.Duration               // after which such a start fails, if that is later than failsAfter
	low     placement.Incarnation       // the worker with the score 0
}

// besideBroken runs a test on each kind of pool, after checking that the broken chains alone move nothing.
func besideBroken(t *testing.T, test func(*brokenRig)) {
	for kind := range 4 {
		for _, r := range []*brokenRig{
			{broken: 2},
			{broken: 3, failsAfter: 25 * time.Second},
			{broken: 40, failsAfter: 5 * time.Second},
		} {
			r.scored = kind%2 == 1
			r.keys = kind >= 2
			t.Run(fmt.Sprintf("scored=%v,keys=%v,broken=%d", r.scored, r.keys, r.broken), func(t *testing.T) {
				r.begin(t)
				r.wantStopped(0)
				test(r)
			})
		}
	}
}

func (r *brokenRig) begin(t *testing.T) {
	pool := fsm.PutPool{Pool: "p", OnDemand: r.keys}
	if !r.keys {
		pool.Slots = 24
	}
	r.rig = newRig(t, *pool.WithSettings(placement.PoolSettings{Scored: r.scored}))
	r.failOver()
	r.start("p", 3)
	r.score(3 * time.Second)
	r.call("lasting", 24)
	r.score(time.Minute)
	r.lasting = r.tokens()
	r.wantOwned(8, 8, 8)
	if !r.keys {
		r.add("broken", r.broken, placement.Spec{})
	}
	r.live(70)
}

func (r *brokenRig) failOver() {
	r.elect()
	s := scorer.With(&scheduler.Custom{Score: func(_ *placement.Chain, n *placement.Node) (float64, bool) {
		return map[bool]float64{true: 0, false: 1}[n.Incarnation == r.low], true
	}})
	r.s.cfg.Scorer = func() scheduler.PlacementScorer { return s }
	r.adviser = r.s.NewAdviser("p")
	r.evictor = r.s.NewEvictor("p")
}

// call lets a second pass, in which callers use n keys.
func (r *brokenRig) call(prefix string, n int) {
	for range 2 { // the first use only asks the scorer
		for i := 0; r.keys && i < n; i++ {
			r.use("p", fmt.Sprint(prefix, i))
		}
		r.run(4 * step)
		r.score(step)
	}
}

func (r *brokenRig) live(seconds int) {
	for range seconds {
		for _, w := range r.workers {
			w.Failure = "exit status 1"
			w.Revision = 0 // it reads its list again
			w.fails = r.fails
		}
		r.call("broken", r.broken)
	}
}

func (r *brokenRig) fails(id placement.ChainID) bool {
	o := r.view().Owner(id)
	down := r.down != nil && r.lasting[id] != o.Token && r.down(o) && r.Clock.Sub(o.Since) >= r.timeout
	return r.Clock.Sub(o.Since) >= r.failsAfter && (r.lasting[id] == 0 || down)
}

func (r *brokenRig) lastingOn(workers ...*worker) (n int) {
	for id := range r.lasting {
		for _, w := range workers {
			if r.view().Owner(id).Node == w.node() {
				n++
			}
		}
	}
	return n
}

func (r *brokenRig) wantStopped(most int) {
	r.t.Helper()
	if n := r.stopped(r.lasting); n > most {
		r.t.Errorf("%d lasting chains were stopped, want at most %d", n, most)
	}
}

// W16: broken chains keep no new worker from its share, also if the leader changes during the trial move.
func TestW16ScaleOutBesideBrokenChains(t *testing.T) {
	besideBroken(t, func(r *brokenRig) {
		added := r.start("p", 3)
		r.live(5)
		r.failOver()
		r.live(90)
		if n := r.lastingOn(added...); n < 8 {
			r.t.Errorf("the new workers have %d of 24 lasting chains", n)
		}
		r.wantStopped(14)
	})
}

// W16: chains that have been broken for a quarter of an hour do not delay a scale-out at all.
func TestW16ScaleOutBesideLongBrokenChains(t *testing.T) {
	r := &brokenRig{broken: 2}
	r.begin(t)
	r.failOver()
	for end := r.Clock.Add(placement.CrashMemory + time.Minute); r.Clock < end; {
		r.live(1)
	}
	added := r.start("p", 3)
	r.live(20)
	if n := r.lastingOn(added...); n < 8 {
		t.Errorf("the new workers have %d of 24 lasting chains", n)
	}
}

// W16: broken and starting chains keep no chain on a worker with the score 0.
func TestW16LowScoreBesideBrokenChains(t *testing.T) {
	besideBroken(t, func(r *brokenRig) {
		if !r.scored {
			return
		}
		r.low = r.workers[0].Session
		r.live(60)
		if n := r.lastingOn(r.workers[0]); n > 0 {
			r.t.Errorf("%d lasting chains stay", n)
		}
	})
}

// W16: if nothing can start, each leader stops one working chain.
func TestW16OutageCostsOneTrialMove(t *testing.T) {
	besideBroken(t, func(r *brokenRig) {
		r.down = func(*placement.Owner) bool { return true }
		r.start("p", 3)
		r.live(150)
		r.wantStopped(1)
		r.failOver()
		r.live(90)
		r.wantStopped(2)
	})
}

// W16: a chain that runs again on an old worker does not show that the new workers can start chains.
func TestW16TrialMoveToBrokenWorkers(t *testing.T) {
	besideBroken(t, func(r *brokenRig) {
		r.down = func(o *placement.Owner) bool { return o.Incarnation > r.workers[2].Session }
		added := r.start("p", 3)
		for range 120 {
			r.live(1)
			if n := r.lastingOn(added...); n > 1 {
				r.t.Fatalf("%d lasting chains are on the broken workers", n)
			}
		}
	})
}

// W16: broken chains that fail at once say nothing about how long a start waits for a database that is down.
func TestW16OutageWithConnectTimeout(t *testing.T) {
	sweep.Long(t)
	for _, scored := range []bool{false, true} {
		for _, x := range []struct{ timeout, stopped int }{{15, 1}, {30, 1}, {60, 8}, {120, 14}} {
			t.Run(fmt.Sprintf("scored=%v,timeout=%d", scored, x.timeout), func(t *testing.T) {
				r := &brokenRig{scored: scored, broken: 2, timeout: time.Duration(x.timeout) * time.Second}
				r.begin(t)
				r.down = func(*placement.Owner) bool { return true }
				added := r.start("p", 3)
				r.live(x.timeout + 15)
				r.wantStopped(x.stopped)

				atFailure := r.stopped(r.lasting)
				added = append(added, r.start("p", 6)...)
				r.live(400)
				r.wantStopped(atFailure)

				r.down = nil
				for end := r.Clock.Add(placement.CrashMemory); r.Clock < end && r.lastingOn(added...) < 14; {
					r.live(1)
				}
				if n := r.lastingOn(added...); n < 14 {
					t.Errorf("after the outage, the new workers have %d of 24 lasting chains", n)
				}
			})
		}
	}
}

// W16: if starts have been failing only after two minutes, as with TCP's own timeout, the trial move lasts as long.
func TestW16SlowFailures(t *testing.T) {
	sweep.Long(t)
	for _, isOutage := range []bool{true, false} {
		r := &brokenRig{broken: 1, failsAfter: 130 * time.Second}
		r.begin(t)
		for _, prefix := range []string{"second", "third", "fourth", "fifth", "sixth"} {
			r.add(prefix, 1, placement.Spec{})
			r.live(30)
		}
		r.live(300)
		r.down = func(*placement.Owner) bool { return isOutage }
		added := r.start("p", 3)
		r.live(175)
		if isOutage {
			r.wantStopped(1)
		} else if n := r.lastingOn(added...); n < 8 {
			t.Errorf("the new workers have %d of 24 lasting chains", n)
		}
	}
}
