package leases

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

func (r *rig) startNamed(name string) *worker {
	w := r.start("p", 1)[0]
	w.Join = &sessions.Join{Name: name}
	return w
}

// named returns a rig whose slots n workers with names have owned for a while.
func named(t *testing.T, slots, n int) *rig {
	r := newRig(t, fsm.PutPool{Pool: "p", Slots: slots})
	for i := range n {
		r.startNamed(fmt.Sprint("w", i))
	}
	r.until("all chains have owners", 30*time.Second, r.allOwned)
	r.run(2 * time.Second)
	return r
}

func (r *rig) isFailing(w *worker) bool {
	return r.view().Worker(w.Session).Condition(placement.WorkerFailing) != nil
}

func (r *rig) ownerOf(id placement.ChainID) *worker {
	i := slices.IndexFunc(r.workers, func(w *worker) bool { return w.Session == r.view().Owner(id).Incarnation })
	return r.workers[i]
}

func (r *rig) blamed() (ids []placement.ChainID) {
	for _, c := range r.view().Blamed(r.view().Pool("p")) {
		ids = append(ids, c.ID)
	}
	return ids
}

// crash kills workers, starts others with their names a second later, and waits for the end of the leases.
func (r *rig) crash(workers ...*worker) (successors []*worker) {
	workers = slices.Clone(workers)
	silence(workers, true)
	r.run(time.Second)
	for _, w := range workers {
		successors = append(successors, r.startNamed(w.Join.Name))
	}
	r.until("expired", lease, r.gone(workers...))
	r.workers = slices.DeleteFunc(r.workers, func(w *worker) bool { return slices.Contains(workers, w) })
	r.step()
	return successors
}

// W16: a worker that is not ready gets nothing, from its first request on, and keeps what it has.
func TestNotReady(t *testing.T) {
	r := started(t, 6, 1)
	r.start("p", 1)
	w := r.workers
	w[1].NotReady = new("warming up")
	if r.run(15 * time.Second); r.owned(w[1]) != 0 {
		t.Fatalf("workers own %v", r.shares(w...))
	}
	w[1].NotReady = new("")
	r.until("even", 3*time.Second, r.even)
	w[0].NotReady, w[1].Stopping = new("overloaded"), true
	if r.run(3 * time.Second); r.owned(w[0]) != 3 || r.vacant() != 3 {
		t.Errorf("the worker owns %d chains, and %d are vacant", r.owned(w[0]), r.vacant())
	}
	r.wantWhy(r.first(w[0]).Chain, "not ready")
}

// W16: a cordoned worker keeps its chains, a draining one gives all away, and the hold of a name covers a
// successor. An evicted one loses its chains a lease later, if it does not release them.
func TestOperators(t *testing.T) {
	r := named(t, 6, 2)
	w := slices.Clone(r.workers)
	r.do(&fsm.PinChain{Chain: r.first(w[0]).Chain, For: time.Hour})
	r.do(&fsm.SetWorkerEligibility{Pool: "p", Session: w[1].Session, Eligibility: placement.Cordoned})
	r.do(&fsm.SetWorkerEligibility{Pool: "p", Name: "w0", Eligibility: placement.Draining})
	r.run(time.Second)
	r.wantWhy(r.first(w[0]).Chain, "one is cordoned")
	w = append(w, r.startNamed("w0"), r.startNamed("w2"))
	r.until("drained", time.Second, r.owning(w, 0, 3, 0, 3))

	r.do(&fsm.SetWorkerEligibility{Pool: "p", Name: "w0", Eligibility: placement.Eligible})
	w[1].stubborn = true
	r.do(&fsm.EvictWorker{Pool: "p", Session: w[1].Session})
	justAfter(t, "evicted", r.until("its session has ended", time.Minute, r.gone(w[1])), lease)
	if r.step(); !r.allOwned() || r.owned(w[0]) == 0 {
		t.Errorf("workers own %v", r.shares(w...))
	}
}

// W16: after an outage of the servers, each chain returns to its worker with a larger token, whether that says
// why it has stopped or not, and also if it is cordoned.
func TestChainsReturnAfterAnOutage(t *testing.T) {
	r := started(t, 12, 2)
	r.do(&fsm.SetWorkerEligibility{Pool: "p", Session: r.workers[0].Session, Eligibility: placement.Cordoned})
	before := r.view()
	r.Clock = r.Clock.Add(time.Minute)
	r.elect()
	for i, w := range r.workers {
		s := w.Sync
		for _, id := range keys(before.OwnedOn(w.node())) {
			if token := before.Owner(id).Token; i == 0 {
				s.Lapsed = append(s.Lapsed, fsm.Ownership{Chain: id, Token: token})
			} else {
				s.Released = append(s.Released, fsm.WorkerRelease{Chain: id, Token: token})
			}
		}
		r.ask(s)
	}
	r.run(5 * time.Second)
	for _, id := range keys(before.MembersOf("p").Chains) {
		was, is := before.Owner(id), r.view().Owner(id)
		if is.Node != was.Node || is.Token <= was.Token || len(is.Backoffs) > 0 {
			t.Errorf("%+v has become %+v", was, is)
		}
	}
}

func keys(set placement.ChainSet) (ids []placement.ChainID) {
	set.Ascend("", func(id placement.ChainID, _ struct{}) bool {
		ids = append(ids, id)
		return true
	})
	return ids
}

// W16: a worker that fails at chains which others can run loses the rest and gets no new keys, also under
// a new leader. It gets one chain on trial, and then its share.
func TestFailingWorker(t *testing.T) {
	r := newRig(t, fsm.PutPool{Pool: "p", OnDemand: true})
	w := r.start("p", 3)
	r.run(time.Second)
	use := func(prefix string, n int) {
		for i := range n {
			r.use("p", fmt.Sprint(prefix, i))
		}
	}
	use("old", 18)
	r.run(3 * time.Second)
	for range 3 {
		r.ask(release(w[0], r.first(w[0])))
	}
	r.until("it is failing, and has lost the others", 3*time.Second, r.owning(w[:1], 0))
	r.elect()
	r.run(step)
	use("new", 12)
	if r.run(30 * time.Second); !r.isFailing(w[0]) || r.owned(w[0]) != 1 {
		t.Errorf("failing: %v; workers own %v", r.isFailing(w[0]), r.shares(w...))
	}
	r.until("even", 2*time.Minute, r.even)
	if r.isFailing(w[0]) {
		t.Error("it is still failing")
	}
}

// W16: a worker that has failed at its only chain does not get a sound worker's other one in exchange.
func TestNoExchangeForAFailure(t *testing.T) {
	r := started(t, 2, 2)
	r.run(2 * time.Minute)
	failed := release(r.workers[0], r.first(r.workers[0]))
	failed.Failure = "exit status 1"
	r.ask(failed)
	if r.run(50 * time.Second); r.grants != 3 {
		t.Errorf("after %d grants, workers own %v", r.grants, r.shares(r.workers...))
	}
}

// W16: chains that fail everywhere make no worker a failing one. If no worker is sound, they get the chains.
func TestFailingChains(t *testing.T) {
	r := started(t, 40, 4)
	bad := keys(r.view().OwnedOn(r.workers[0].node()))[:4]
	r.start("p", 1)
	for _, w := range r.workers {
		w.fails, w.Revision = func(id placement.ChainID) bool { return slices.Contains(bad, id) }, 0
	}
	for range time.Minute / step {
		if r.step(); slices.ContainsFunc(r.workers, r.isFailing) {
			t.Fatalf("a worker is failing; they own %v", r.shares(r.workers...))
		}
	}

	r = started(t, 4, 2)
	for _, w := range r.workers {
		r.do(&fsm.SetWorkerCondition{Session: w.Session, Kind: placement.WorkerFailing, Why: "test"})
	}
	stop(r.workers[:1])
	r.until("the other has all", time.Second, r.owning(r.workers[1:], 4))
}

// An operator's retry ends the backoff of a chain that all workers have given up.
func TestRetryEndsBackoffs(t *testing.T) {
	r := started(t, 1, 1)
	r.run(3 * time.Second)
	r.ask(release(r.workers[0], r.first(r.workers[0])))
	r.step()
	r.do(&fsm.RetryChain{Chain: "p-0"})
	r.until("granted", step, r.allOwned)
}

// W16: a caller's report moves nothing, and ends by itself.
func TestUnreachable(t *testing.T) {
	r := started(t, 4, 2)
	w := r.workers[0]
	r.do(&fsm.SetWorkerCondition{Session: w.Session, Kind: placement.WorkerUnreachable, Why: "refused"})
	sound := func() bool { return len(r.view().Worker(w.Session).Conditions) == 0 }
	justAfter(t, "it ends", r.until("it ends", time.Hour, sound), placement.UnreachableFor)
	if r.grants != 4 {
		t.Errorf("%d chains have moved", r.grants-4)
	}
}

// W17: after two crashes, a name gets one chain on trial, also from a new leader, and later its share.
func TestCrashLoop(t *testing.T) {
	r := named(t, 40, 5)
	w := r.workers[4]
	var owned []int
	for range 4 {
		w = r.crash(w)[0]
		r.elect()
		r.run(15 * time.Second)
		owned = append(owned, r.owned(w))
	}
	if !slices.Equal(owned, []int{8, 1, 1, 1}) {
		t.Errorf("its sessions own %v", owned)
	}
	r.until("even", placement.ProbationAfter(2)+time.Minute, r.even)
}

// W17: a chain that kills its owners is quarantined after a few crashes, for longer each time, and their names
// are cleared. An operator can release it, or turn this off.
func TestPoisonChain(t *testing.T) {
	r := named(t, 120, 12)
	crashes := 0
	for ; len(r.blamed()) == 0 && crashes < 10; crashes++ {
		r.crash(r.ownerOf("p-7"))
	}
	if !slices.Equal(r.blamed(), []placement.ChainID{"p-7"}) || crashes > 5 {
		t.Fatalf("after %d crashes, %v are blamed", crashes, r.blamed())
	}
	if recent := r.view().Pool("p").Crashes.Recent; len(recent) > 0 {
		t.Errorf("names are still held responsible: %v", recent)
	}
	r.elect()
	r.wantWhy("p-7", "quarantined")
	if d := r.until("it is tried again", time.Hour, r.allOwned); d < placement.ProbationMin-time.Second {
		t.Errorf("it is tried again after %v", d)
	}
	r.crash(r.ownerOf("p-7"))
	if r.run(placement.ProbationMin + time.Second); r.vacant() != 1 {
		t.Fatalf("after another crash, %d chains are vacant", r.vacant())
	}
	r.do(&fsm.RetryChain{Chain: "p-7"})
	r.until("released", step, r.allOwned)

	r.set(placement.PoolSettings{NoQuarantine: true})
	for range 8 {
		r.crash(r.ownerOf("p-7"))
	}
	if len(r.blamed()) > 0 {
		t.Errorf("%v is blamed", r.blamed())
	}
}

// W17: the quarantine of a chain that has stopped killing ends by itself.
func TestQuarantineEnds(t *testing.T) {
	r := named(t, 4, 4)
	for len(r.blamed()) == 0 && r.grants < 100 {
		r.crash(r.ownerOf("p-1"))
	}
	took := r.until("it ends", time.Hour, func() bool { return len(r.blamed()) == 0 })
	if took < placement.QuarantineEnds {
		t.Errorf("it ends after %v", took)
	}
}

// W17: when workers fall silent together, no chain is blamed, however often its owner is among them. When most
// do, no name is, either.
func TestMassFailureBlamesNothing(t *testing.T) {
	r := named(t, 16, 8)
	for range 3 {
		r.crash(r.workers[:5]...)
		r.run(5 * time.Second)
	}
	if recent := r.view().Pool("p").Crashes.Recent; len(recent) > 0 {
		t.Errorf("names are held responsible: %v", recent)
	}
	for range 10 {
		owner := r.ownerOf("p-0")
		other := r.workers[(slices.Index(r.workers, owner)+1)%len(r.workers)]
		r.crash(owner, other)
	}
	if len(r.blamed()) > 0 {
		t.Errorf("%v is blamed", r.blamed())
	}
}

// W17: of 1,000 random kills in healthy pools of 2 to 200 workers, fewer than 20 get a chain blamed.
func TestRandomKillsBlameFew(t *testing.T) {
	kills, blames := 0, 0
	for i, workers := range []int{2, 2, 3, 3, 4, 6, 12, 30, 80, 200} {
		chance := rand.New(rand.NewPCG(uint64(i), 39))
		r := named(t, workers*[]int{1, 10}[i%2], workers)
		for range sweep.Seeds(10, 100) {
			r.crash(r.workers[chance.IntN(workers)])
			kills++
			for _, id := range r.blamed() {
				blames++
				r.do(&fsm.RetryChain{Chain: id})
			}
			r.run(time.Duration(chance.IntN(50)) * step)
		}
	}
	if t.Logf("%d kills, %d chains blamed", kills, blames); 50*blames >= kills {
		t.Error("want less than 2 %")
	}
}
