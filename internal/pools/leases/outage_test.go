package leases

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// tokens returns those of the chains that have an owner.
func (r *rig) tokens() map[placement.ChainID]placement.Token {
	all := map[placement.ChainID]placement.Token{}
	r.view().Owners.Ascend("", func(id placement.ChainID, o *placement.Owner) bool {
		if !o.Vacant() {
			all[id] = o.Token
		}
		return true
	})
	return all
}

// stopped returns how many of the ownerships have ended.
func (r *rig) stopped(before map[placement.ChainID]placement.Token) int {
	left, now := maps.Clone(before), r.tokens()
	maps.DeleteFunc(left, func(id placement.ChainID, token placement.Token) bool { return now[id] == token })
	return len(left)
}

// failSlowly lets each chain that fails do so 1.5 s after its grant. It must be called before each step.
func (r *rig) failSlowly(fails func(*placement.Owner) bool) {
	for _, w := range r.workers {
		w.Failure = "exit status 1"
		w.Revision = 0 // it reads its list again
		w.fails = func(id placement.ChainID) bool {
			o := r.view().Owner(id)
			return r.Clock.Sub(o.Since) >= 1500*time.Millisecond && fails(o)
		}
	}
}

// W16: keys that cannot start are no reason to stop a tenant that works. If nothing can start, new workers cost only
// the trial move. One typo and a scanner keep no new worker from its share.
func TestW16FailingStartsAreNoLoad(t *testing.T) {
	for _, scored := range []bool{false, true} {
		plain := newRig(t, *fsm.PutPool{Pool: "p", OnDemand: true}.WithSettings(placement.PoolSettings{Scored: scored}))
		builtIn := scorer.New()
		plain.s.cfg.Scorer = func() scheduler.PlacementScorer { return builtIn }
		r := &scoredRig{rig: plain, adviser: plain.s.NewAdviser("p"), evictor: plain.s.NewEvictor("p")}
		use := func(key string) {
			r.use("p", key)
			r.score(step)
			r.use("p", key) // the scorer has chosen
		}
		r.start("p", 2)
		r.score(3 * time.Second)
		for i := range 4 {
			use(fmt.Sprint("warm", i))
		}
		r.score(15 * time.Second)
		before := r.tokens()
		down := true
		call := func(key func(step int) string) {
			for i := range 600 {
				r.failSlowly(func(o *placement.Owner) bool {
					return before[o.Chain] == 0 || (down && before[o.Chain] != o.Token)
				})
				use(key(i))
			}
		}
		several := func(step int) string { return fmt.Sprint("cold", step/7%6) }
		call(several)
		if n := r.stopped(before); n > 0 || len(before) != 4 {
			t.Errorf("scored %v: %d of %d working chains were stopped", scored, n, len(before))
		}
		r.start("p", 6)
		call(several)
		if n := r.stopped(before); n > 1 {
			t.Errorf("scored %v: %d working chains were stopped for new workers", scored, n)
		}
		down = false
		for round := range 3 {
			call(func(step int) string {
				if step%7 > 0 {
					return "typo"
				}
				return fmt.Sprint("scan", round, "-", step)
			})
		}
		if r.stopped(before) < 2 && !scored {
			t.Error("the new workers get no working chain")
		}
	}
}

// W16: while keys that have worked fail everywhere, a new worker gets only the trial move, and later its share.
func TestW16BalanceWaitsInOutage(t *testing.T) {
	r := newRig(t, fsm.PutPool{Pool: "p", OnDemand: true})
	w := r.start("p", 1)[0]
	r.run(3 * time.Second)
	r.use("p", "a", "b", "c", "d", "e", "f", "g", "h", "x", "y")
	r.run(15 * time.Second)
	for _, key := range []string{"x", "y"} {
		idle := release(w, r.view().Owner(r.chainOfKey(key)))
		idle.Released[0].Idle = true
		r.ask(idle)
	}
	before := r.tokens()
	for i := range 600 {
		if i == 100 {
			r.start("p", 1)
		}
		r.failSlowly(func(o *placement.Owner) bool { return before[o.Chain] != o.Token })
		r.use("p", "x", "y")
		r.step()
	}
	if n := r.stopped(before); n > 1 {
		t.Errorf("%d working chains were stopped", n)
	}
	r.failSlowly(func(*placement.Owner) bool { return false })
	r.until("the pool is even", 3*time.Minute, r.even)
}

// W16: a worker whose chains have failed keeps the others, unless those that failed run elsewhere.
func TestW16ShedsOnlyIfThatHelps(t *testing.T) {
	for _, common := range []bool{false, true} {
		r := started(t, 10, 2)
		w := r.workers[0]
		w.Failure = "exit status 1"
		for range 3 {
			r.ask(release(w, r.first(w)))
		}
		before := r.tokens()
		crashed := r.Clock
		r.run(5 * time.Second) // the other worker is slow to fail
		for range 200 {
			r.failSlowly(func(o *placement.Owner) bool { return common && o.Since >= crashed })
			r.step()
		}
		if n := r.stopped(before); (common && n != 3) || (!common && r.owned(w) > 1) {
			t.Errorf("common %v: %d chains were stopped, and the worker has %d", common, n, r.owned(w))
		}
	}
}
