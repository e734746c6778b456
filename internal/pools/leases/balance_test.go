package leases

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// W7: a lone worker has its chains at once, and each new one takes its share with the fewest hand-overs. What
// has just moved waits for its cooldown, also under a new leader.
func TestNewWorkersTakeTheirShare(t *testing.T) {
	r := newRig(t, fsm.PutPool{Pool: "p", Slots: 1024})
	r.start("p", 1)
	r.until("the first worker owns all", 400*time.Millisecond, r.allOwned)
	r.run(3 * time.Second)
	r.start("p", 1)
	r.until("two are even", 3*time.Second, r.even)
	r.start("p", 1)
	r.run(3 * time.Second)
	r.elect()
	r.run(50 * time.Second)
	if got := []int{r.owned(r.workers[0]), r.owned(r.workers[1]), r.owned(r.workers[2])}; !slices.Equal(got, []int{341, 512, 171}) {
		t.Errorf("during the cooldown, workers own %v", got)
	}
	if why := r.s.Why(r.first(r.workers[1]).Chain); !strings.Contains(why, "handed over lately") {
		t.Errorf("it stays because %q", why)
	}
	r.until("three are even", 10*time.Second, r.even)
	if moved := r.grants - 1024; moved != 512+341 {
		t.Errorf("%d hand-overs, want %d", moved, 512+341)
	}
}

// W7: when all workers are replaced twice, a chain moves about once each time, and never lacks an owner. If a
// quarter stops before its replacements start, those chains must move twice.
func TestRollingUpdate(t *testing.T) {
	workers := size(20, 200)
	for _, c := range []struct {
		startFirst bool
		wave       int
		gap        time.Duration // from a start to the next stop
		most       float64       // hand-overs per chain and replacement
	}{
		{true, workers / 4, 500 * time.Millisecond, 1},
		{true, workers / 4, 5 * time.Second, 1.2},
		{true, 1, 500 * time.Millisecond, 1.02},
		{false, 1, 500 * time.Millisecond, 1.1},
		{false, workers / 4, 2 * time.Second, 1.45},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			r := started(t, 10*workers, workers)
			before := r.grants
			for i := 0; i < 2*workers; i += c.wave {
				old := r.workers[i : i+c.wave]
				if c.startFirst {
					r.start("p", c.wave)
					r.run(c.gap)
				}
				stop(old)
				r.until("they have stopped", time.Second, r.gone(old...))
				if !c.startFirst {
					r.start("p", c.wave)
					r.run(c.gap)
				}
			}
			r.until("even", 90*time.Second, r.even)
			moves := float64(r.grants-before) / float64(2*10*workers)
			if t.Logf("%.2f hand-overs per chain and replacement", moves); moves > c.most {
				t.Errorf("want at most %.2f", c.most)
			}
		})
	}
}

// W7: of many workers that start within seconds, the first ones get no more than they keep. When 30 % vanish,
// their chains have owners right after the lease.
func TestManyStartAndVanish(t *testing.T) {
	workers := size(200, 10_000)
	r := newRig(t, fsm.PutPool{Pool: "p", Slots: 10 * workers})
	for range 40 {
		r.start("p", workers/40)
		r.step()
	}
	took := 4*time.Second + r.until("even", 5*time.Second, r.even)
	if r.run(2 * time.Second); r.grants != 10*workers {
		t.Errorf("%d hand-overs", r.grants-10*workers)
	}
	lost := r.workers[:workers*3/10]
	silence(lost, true)
	t.Logf("all chains are owned after %v, and again %v after 30 %% have vanished", took,
		r.until("expired", lease+2*step, r.gone(lost...)))
	if !r.even() || r.grants != 13*workers {
		t.Errorf("%d vacant, %d grants, workers own %v", r.vacant(), r.grants, r.spread("p"))
	}
}

// When thousands of chains are vacant, each worker gets its share in one change of its list.
func TestShareInOneChange(t *testing.T) {
	r := started(t, 3000, 100)
	before := r.view().Revision
	lost := r.workers[:39]
	silence(lost, true)
	r.until("expired", lease+2*step, r.gone(lost...))
	runs, last := 0, placement.NodeID("")
	r.view().Decisions(0, func(d *placement.Record) bool {
		if d.Revision > before && d.Decision.Kind == placement.KindGrant && d.Decision.To != last {
			runs, last = runs+1, d.Decision.To
		}
		return true
	})
	if !r.even() || runs > 2*61 {
		t.Errorf("61 workers got 1,170 chains in %d runs, and own %v", runs, r.spread("p"))
	}
}

// W7: the entry that releases a chain grants it to the successor: the one that was named if that still has a
// lease, and else the newest of those that own least.
func TestSuccessor(t *testing.T) {
	r := started(t, 4, 4)
	r.do(&fsm.SetFreeze{})
	handOver := func(from, to *worker) placement.NodeID {
		o := r.first(from)
		r.do(&fsm.HandOver{Chain: o.Chain, To: to.node(), Cause: placement.YieldOperator})
		r.ask(release(from, o))
		return r.view().Owner(o.Chain).Node
	}
	a, b, c, d := r.workers[0], r.workers[1], r.workers[2], r.workers[3]
	stop(r.workers[:1])
	o, index := r.first(a), r.Index
	if r.ask(release(a, o)); r.Index != index+1 || r.owned(d) != 2 || r.exists(a) {
		t.Errorf("after a stop in %d entries, the owner is %+v", r.Index-index, r.view().Owner(o.Chain))
	}
	if got := handOver(b, d); got != d.node() {
		t.Errorf("the chain went to %s, not to the named %s", got, d.node())
	}
	b.silent = true
	r.run(lease / 2)
	if got := handOver(d, b); got != c.node() {
		t.Errorf("the chain went to %s, but only %s has a fresh lease", got, c.node())
	}
}

// W7: a worker that gives a chain up is chosen last, and if it is the only one, only after its backoff.
func TestGivingUp(t *testing.T) {
	r := started(t, 1, 1)
	w := r.workers[0]
	for _, backoff := range []time.Duration{time.Second, 2 * time.Second} {
		r.ask(release(w, r.first(w)))
		if why := r.s.Why("p-0"); !strings.Contains(why, "given it up") {
			t.Errorf("vacant because %q", why)
		}
		justAfter(t, "granted again", r.until("granted", time.Minute, r.allOwned), backoff)
	}
	r.ask(release(w, r.first(w)))
	r.step()
	other := r.start("p", 1)[0]
	r.until("the new worker has it", 3*step, func() bool { return r.owned(other) == 1 })

	r = started(t, 9, 3)
	w = r.workers[2]
	o := r.first(w)
	r.do(&fsm.SetFreeze{})
	r.ask(release(w, o))
	r.run(3 * time.Second) // its backoff is over, and it owns least
	o = r.view().Owner(o.Chain)
	next := r.workers[slices.IndexFunc(r.workers, func(x *worker) bool { return x.Session == o.Incarnation })]
	if r.ask(release(next, o)); r.view().Owner(o.Chain).Node != r.workers[0].node() {
		t.Errorf("the chain went to %+v, not to the only worker that has not given it up", r.view().Owner(o.Chain))
	}
}

// W7: a worker that gives up all it gets, and so always owns least, must not interrupt one chain after the other.
func TestBrokenWorker(t *testing.T) {
	r := started(t, 60, 2)
	r.start("p", 1)[0].fails = func(placement.ChainID) bool { return true }
	if r.run(time.Minute); r.grants-60 > 2*20 {
		t.Errorf("%d grants in a minute", r.grants-60)
	}
}

// W7: a chain that every worker gives up goes round slowly, and does not keep new workers from their share.
func TestBrokenChain(t *testing.T) {
	r := started(t, 124, 30)
	fails := func(id placement.ChainID) bool { return id == "p-0" }
	for _, w := range r.workers {
		w.fails, w.Revision = fails, 0
	}
	if r.run(10 * time.Second); r.grants-124 > 10*4 {
		t.Errorf("%d grants in ten seconds", r.grants-124)
	}
	w := r.start("p", 1)[0]
	w.fails = fails
	r.until("the new worker has its share", 3*time.Second, func() bool { return r.owned(w) >= 3 })
}

// W7: a freeze stops balance but not grants, and balance leaves pinned chains alone.
func TestFreezeAndPins(t *testing.T) {
	r := newRig(t, fsm.PutPool{Pool: "p"})
	r.do(&fsm.SetFreeze{})
	for _, id := range []placement.ChainID{"a", "b", "c", "d"} {
		spec := placement.Spec{Pool: "p", Policy: placement.PolicyPinned}
		if id == "c" {
			spec.Policy = ""
		}
		r.do(fsm.NewPutChain(id, spec))
	}
	r.start("p", 1)
	r.until("granted", time.Second, r.allOwned)
	w := r.start("p", 1)[0]
	if r.run(3 * time.Second); r.owned(w) != 0 || !strings.Contains(r.s.Why("c"), "frozen") {
		t.Errorf("during a freeze, %d chains moved; %q", r.owned(w), r.s.Why("c"))
	}
	r.do(&fsm.Thaw{})
	if r.run(3 * time.Second); r.owned(w) != 1 || r.first(w).Chain != "c" || !strings.Contains(r.s.Why("a"), "pinned") {
		t.Errorf("%d chains moved; %q", r.owned(w), r.s.Why("a"))
	}
}

// W7: workers that hang in a hand-over use up only the budget of their own pool, which grows with that.
func TestBudgetIsPerPool(t *testing.T) {
	r := newRig(t, fsm.PutPool{Pool: "hung", Slots: 400}, fsm.PutPool{Pool: "p", Slots: 40})
	for _, w := range r.start("hung", 4) {
		w.stubborn = true
	}
	r.start("p", 1)
	r.run(2 * time.Second)
	r.start("hung", 4)
	r.run(2 * time.Second)
	r.start("p", 1)
	r.until("the other pool is even", 2*time.Second, r.even)
	if open := r.s.yields.asked.Len(); open != 400/8 {
		t.Errorf("%d hand-overs are open", open)
	}
}

// W7: a worker with a hot chain gives its other chains away, once. Noise moves nothing, and is not committed.
func TestMeasuredLoads(t *testing.T) {
	r := started(t, 40, 4)
	r.configure(func(c *placement.Config) { c.OwnerCooldown = time.Second })
	hot, noise := placement.ChainID(""), rand.New(rand.NewPCG(1, 2))
	load := func(id placement.ChainID) int64 {
		if id == hot {
			return 50_000 + noise.Int64N(100_000)
		}
		return 500 + noise.Int64N(1000)
	}
	for _, w := range r.workers {
		w.load = load
	}
	index := r.Index
	if r.run(2 * time.Minute); r.grants != 40 || r.Index-index > 5 {
		t.Errorf("with equal, noisy loads: %d hand-overs, %d entries", r.grants-40, r.Index-index)
	}
	o := r.first(r.workers[0])
	hot = o.Chain
	r.run(time.Minute)
	if r.grants != 40+9 || r.owned(r.workers[0]) != 1 || r.view().Owner(hot).Token != o.Token {
		t.Errorf("with a hot chain: %d hand-overs, its first owner has %d chains", r.grants-40, r.owned(r.workers[0]))
	}
	r.elect()
	index = r.Index
	if r.run(2 * time.Minute); r.grants != 40+9 || r.Index-index > 5 {
		t.Errorf("later: %d hand-overs, %d entries", r.grants-49, r.Index-index)
	}
	w := r.start("p", 1)[0] // the hot chain makes the mean so high that all others are below it
	w.load = load
	if r.run(10 * time.Second); r.owned(w) < 7 || r.owned(w) != r.grants-49 {
		t.Errorf("a new worker has %d chains after %d hand-overs", r.owned(w), r.grants-49)
	}
}

// W7: chains without any load spread like others.
func TestIdleChainsSpread(t *testing.T) {
	r := started(t, 30, 1)
	r.workers[0].load = func(placement.ChainID) int64 { return 0 }
	r.run(loadsEvery)
	r.start("p", 2)
	r.until("even", 3*time.Second, r.even)
}

// A new worker gets its chains from the whole range of names.
func TestHandOversIgnoreNames(t *testing.T) {
	r := started(t, 128, 1)
	r.run(3 * time.Second)
	newcomer := r.start("p", 1)[0]
	r.until("two are even", time.Minute, r.even)
	var quarters [4]int
	seen := 0
	r.view().Owners.Ascend("", func(_ placement.ChainID, o *placement.Owner) bool {
		if o.Node == newcomer.node() {
			quarters[seen/32]++
		}
		seen++
		return true
	})
	if slices.Min(quarters[:]) < 8 || slices.Max(quarters[:]) > 24 {
		t.Errorf("of each 32 adjacent chains, the new worker owns %v", quarters)
	}
}
