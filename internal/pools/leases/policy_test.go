package leases

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

const one = int64(placement.ScoreOne)

// set replaces the settings of the pool "p".
func (r *rig) set(s placement.PoolSettings) {
	p := r.view().Pool("p")
	r.do(fsm.PutPool{Pool: "p", Slots: p.Slots, OnDemand: p.OnDemand}.WithSettings(s))
}

// add creates n chains of the pool "p".
func (r *rig) add(prefix string, n int, spec placement.Spec) {
	spec.Pool = "p"
	for i := range n {
		r.do(fsm.NewPutChain(placement.ChainID(fmt.Sprint(prefix, i)), spec))
	}
}

// startIn starts n workers of the pool "p" in a zone.
func (r *rig) startIn(zone string, n int) []*worker {
	workers := r.start("p", n)
	for _, w := range workers {
		w.Join = &sessions.Join{Zone: zone}
	}
	return workers
}

func (r *rig) shares(workers ...*worker) (list []int) {
	for _, w := range workers {
		list = append(list, r.owned(w))
	}
	return list
}

func (r *rig) owning(workers []*worker, want ...int) func() bool {
	return func() bool { return slices.Equal(r.shares(workers...), want) }
}

func (r *rig) wantWhy(id placement.ChainID, part string) {
	r.t.Helper()
	if why := r.s.Why(id); !strings.Contains(why, part) {
		r.t.Errorf("%s: the reason is %q, want %q in it", id, why, part)
	}
}

// fullest returns the highest ratio of what a worker's chains weigh to its share.
func (r *rig) fullest() (most float64) {
	v := r.view()
	var total, capacity float64
	v.Workers.Ascend(0, func(_ placement.Incarnation, w *placement.Worker) bool {
		sum := 0.0
		v.OwnedOn(w.Node()).Ascend("", func(id placement.ChainID, _ struct{}) bool {
			sum += float64(v.Chain(id).Spec.Weight)
			return true
		})
		total += sum
		capacity += w.Size()
		most = max(most, sum/w.Size())
		return true
	})
	return most / (total / capacity)
}

// W15: 200 workers of three sizes get their shares of chains with skewed weights, and when all are replaced, a
// chain moves about once.
func TestSizesAndWeights(t *testing.T) {
	const workers, chains = 200, 4000
	r := newRig(t, fsm.PutPool{Pool: "p"})
	chance := rand.New(rand.NewPCG(1, 2))
	for i := range chains { // Pareto; the heaviest is about the share of a small worker
		weight := min(math.Pow(1-chance.Float64(), -1/1.3), 25)
		r.add(fmt.Sprint("c", i, "-"), 1, placement.Spec{Weight: int64(weight * float64(one))})
	}
	start := func(i int) { r.start("p", 1)[0].Weight = new(one << (i % 3)) }
	for i := range workers {
		start(i)
	}
	r.until("all have owners", 30*time.Second, r.allOwned)
	r.run(5 * time.Second)
	if t.Logf("at the start, the fullest has %.3f of its share", r.fullest()); r.fullest() > 1.1 {
		t.Error("want at most 1.1")
	}
	before := r.grants
	for i := 0; i < workers; i += 20 {
		for j := range 20 {
			start(i + j)
		}
		r.run(500 * time.Millisecond)
		stop(r.workers[i : i+20])
		r.until("they have stopped", time.Second, r.gone(r.workers[i:i+20]...))
	}
	r.run(70 * time.Second)
	moves := float64(r.grants-before) / chains
	t.Logf("a rolling update moves a chain %.2f times; then the fullest has %.3f of its share", moves, r.fullest())
	if moves > 1.25 || r.fullest() > 1.1 {
		t.Error("want at most 1.25 and 1.1")
	}
}

// W15: no worker gets more than its own maximum, or else the pool's. The rest waits, and says why.
func TestMaximums(t *testing.T) {
	r := newRig(t, fsm.PutPool{Pool: "p", Slots: 10})
	r.set(placement.PoolSettings{WorkerChainsMax: 3})
	w := r.start("p", 2)
	w[1].ChainsMax = new(5)
	r.until("both are full", time.Second, r.owning(w, 3, 5))
	r.wantWhy("p-9", "maximum")
	if why := r.view().WhyVacant(r.view().Chain("p-9")); !strings.Contains(why, "each has its maximum") {
		t.Errorf("the state says: %s", why)
	}
	r.set(placement.PoolSettings{WorkerChainsMax: 1})
	if r.run(time.Second); r.owned(w[0]) != 3 {
		t.Errorf("without room elsewhere, a worker keeps %d of 3 chains", r.owned(w[0]))
	}
	w[1].ChainsMax = new(9)
	r.until("the surplus has moved", 2*time.Second, r.owning(w, 1, 9))
}

// W15: the first grants wait for the minimum of workers, also after a change of leader and after all have gone.
// Later ones do not.
func TestWorkersMin(t *testing.T) {
	r := newRig(t, *fsm.PutPool{Pool: "p", Slots: 6}.WithSettings(placement.PoolSettings{WorkersMin: 3}))
	for range 2 {
		w := r.start("p", 2)
		r.run(time.Second)
		r.elect()
		r.run(time.Minute)
		r.wantWhy("p-0", "waits until 3 workers")
		w = append(w, r.start("p", 1)...)
		r.until("even", time.Second, r.owning(w, 2, 2, 2))
		stop(w[:2])
		r.until("the last has all", time.Second, r.owning(w[2:], 6))
		stop(w)
		r.until("all have gone", time.Second, r.gone(w...))
	}
}

// W15: a chain goes only to a worker that has what it requires, which makes room for it, and follows the
// pool's defaults.
func TestRequire(t *testing.T) {
	r := newRig(t, fsm.PutPool{Pool: "p", Slots: 4})
	r.set(placement.PoolSettings{WorkerChainsMax: 4})
	w := append(r.startIn("a", 1), r.startIn("b", 1)...)
	r.until("even", time.Second, r.owning(w, 2, 2))
	r.do(&fsm.SetFreeze{}) // so that balance does not make the room
	r.add("a", 4, placement.Spec{Require: []string{"zone=a"}})
	r.run(time.Second)
	r.wantWhy("a3", `one has its maximum of chains; one does not satisfy "zone=a"`)
	r.do(&fsm.Thaw{})
	r.until("all have owners", time.Second, r.allOwned)
	if o := r.view().Owner("p-0"); o.Node != w[1].node() || r.owned(w[0]) != 4 {
		t.Errorf("workers own %v", r.shares(w...))
	}

	r.set(placement.PoolSettings{Require: []string{"zone=c"}})
	r.run(time.Second)
	r.wantWhy("p-0", `its owner does not satisfy "zone=c"`)
	w = append(w, r.startIn("c", 1)...)
	r.until("the slots have moved, in spite of their cooldown", time.Second, r.owning(w, 4, 0, 4))
}

// W15: all chains may prefer half of the workers, and return to them. One worker does not get all.
func TestPrefer(t *testing.T) {
	r := newRig(t, fsm.PutPool{Pool: "p", Slots: 24})
	r.set(placement.PoolSettings{Prefer: []string{"zone=a"}})
	w := r.startIn("b", 3)
	r.until("even", time.Second, r.owning(w, 8, 8, 8))
	w = append(w, r.startIn("a", 1)...)
	r.run(5 * time.Second)
	if n := r.owned(w[3]); n < 15 || n > 18 {
		t.Errorf("with one preferred worker of four, they own %v", r.shares(w...))
	}
	w = append(w, r.startIn("a", 3)...)
	r.until("the preferred have all", 2*time.Minute, r.owning(w, 0, 0, 0, 6, 6, 6, 6))
	before := r.grants
	if r.run(2 * time.Minute); r.grants != before {
		t.Errorf("%d more hand-overs", r.grants-before)
	}
}

// W15: classes come and go with their chains, and leave nothing behind.
func TestManyClasses(t *testing.T) {
	r := newRig(t, fsm.PutPool{Pool: "p"})
	for i := range 20 {
		r.startIn(fmt.Sprint("z", i), 1)
	}
	for round := range 2 {
		for i := range 20 {
			zone := fmt.Sprint("zone=z", (i+round)%20)
			r.add(fmt.Sprint("c", i, "-"), 1, placement.Spec{Require: []string{zone}, Prefer: []string{"ssd"}})
		}
		r.run(time.Second)
		for i := range 20 {
			id := placement.ChainID(fmt.Sprint("c", i, "-0"))
			if o := r.view().Owner(id); o.Node != r.workers[(i+round)%20].node() {
				t.Fatalf("%s is on %q", id, o.Node)
			}
			r.do(&fsm.DeleteChain{Chain: id})
		}
		r.run(time.Second)
	}
}

// W7: while workers arrive one by one, cooldowns leave nobody with less than half or more than one and a half
// of its share.
func TestSlowStart(t *testing.T) {
	r := newRig(t, fsm.PutPool{Pool: "p", Slots: 120})
	for range 12 {
		r.start("p", 1)
		r.run(2 * time.Second)
	}
	if s := r.spread("p"); s[0] < 5 || s[1] > 15 {
		t.Errorf("workers own %v", s)
	}
}

// W7: a new worker gets a chain to prove itself with, although all are in their cooldown.
func TestNewcomerIsTried(t *testing.T) {
	r := started(t, 12, 1)
	r.start("p", 2)
	r.step()
	stop(r.workers[:1])
	r.run(3 * time.Second)
	w := r.start("p", 1)
	r.until("it has one", 12*time.Second, r.owning(w, 1))
	if r.run(30 * time.Second); r.owned(w[0]) != 1 {
		t.Errorf("during the cooldown, it has got %d chains", r.owned(w[0]))
	}
}

// W3, W7: a pool's own times replace those of the cluster, also for what has begun.
func TestTimesOfAPool(t *testing.T) {
	r := started(t, 4, 1)
	r.workers[0].stubborn = true
	r.start("p", 1)
	var asked placement.ChainID
	r.until("asked", 2*time.Second, func() bool {
		r.view().Owners.Ascend("", func(id placement.ChainID, o *placement.Owner) bool {
			if o.Yielding != "" {
				asked = id
			}
			return asked == ""
		})
		return asked != ""
	})
	r.set(placement.PoolSettings{HandoverTimeout: 2 * time.Second})
	revoked := func() bool { return r.view().Owner(asked).Revoked }
	justAfter(t, "revoked", r.until("revoked", time.Minute, revoked), 2*time.Second)

	r = started(t, 12, 1)
	r.set(placement.PoolSettings{Cooldown: time.Hour})
	r.start("p", 1)
	r.until("two are even", 3*time.Second, r.even)
	r.start("p", 1)
	r.run(5 * time.Minute)
	r.wantWhy(r.first(r.workers[1]).Chain, "in cooldown for another 5")
	r.set(placement.PoolSettings{Cooldown: time.Second})
	r.until("three are even", time.Second, r.even)
}
