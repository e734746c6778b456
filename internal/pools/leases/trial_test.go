package leases

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// withTenant returns a pool on demand whose n workers fail at all keys but "ann", which has run for a while.
func withTenant(t *testing.T, n int) *rig {
	r := newRig(t, fsm.PutPool{Pool: "p", OnDemand: true})
	ann := r.chainOfKey("ann")
	for _, w := range r.start("p", n) {
		w.Failure = "exit status 1"
		w.fails = func(id placement.ChainID) bool { return id != ann }
	}
	r.run(3 * time.Second)
	r.use("p", "ann")
	r.run(11 * time.Second)
	return r
}

func (r *rig) chainOfKey(key string) placement.ChainID {
	id, _ := r.view().Pool("p").ChainOf(key)
	return id
}

func (r *rig) hasKey(key string) bool { return r.view().Chain(r.chainOfKey(key)) != nil }

func (r *rig) ownerOfKey(key string) *worker {
	for _, w := range r.workers {
		if w.node() == r.view().Owner(r.chainOfKey(key)).Node {
			return w
		}
	}
	return nil
}

// W21: the chains of a scanner's keys are deleted, and no worker is blamed at any time.
func TestW21BadKeysGoAway(t *testing.T) {
	for _, n := range []int{1, 2, 20} {
		r := withTenant(t, n)
		for i := range 250 {
			if i < 100 {
				r.use("p", fmt.Sprint("a", i), fmt.Sprint("b", i), fmt.Sprint("c", i))
			}
			r.step()
			for _, w := range r.workers {
				if r.isFailing(w) {
					t.Fatalf("one of %d workers is blamed in step %d", n, i)
				}
			}
		}
		if slices.ContainsFunc(r.workers, func(w *worker) bool { return !w.verdict.Blameless }) {
			t.Errorf("one of %d workers is not told that the keys were at fault", n)
		}
		if left := r.view().MembersOf("p").Chains.Len(); left != 1 || !r.hasKey("ann") {
			t.Errorf("with %d workers, %d chains are left", n, left)
		}
	}
}

// W21: a bad key is refused only for a moment, and may then be used again.
func TestW21BadKeyIsRefusedBriefly(t *testing.T) {
	r := withTenant(t, 1)
	r.use("p", "typo")
	r.until("it is deleted", 10*time.Second, func() bool { return !r.hasKey("typo") })
	if got := r.use("p", "typo")[0]; got.Code != sessions.CannotStart {
		t.Errorf("the next use gets %+v", got)
	}
	r.run(1100 * time.Millisecond)
	if got := r.use("p", "typo")[0]; got.Code != "" {
		t.Errorf("a later use gets %+v", got)
	}
}

// W21: a chain that has worked, or may have, is kept however often it fails afterwards.
func TestW21WorkedChainStays(t *testing.T) {
	for name, work := range map[string]func(*rig, *worker){
		"it has run":        func(r *rig, _ *worker) { r.run(11 * time.Second) },
		"its owner crashes": func(_ *rig, w *worker) { w.silent = true },
		"its owner stops": func(r *rig, w *worker) {
			r.run(2 * time.Second)
			stop([]*worker{w})
			r.run(time.Second)
		},
		"its owner says so": func(r *rig, w *worker) {
			w.Worked = map[placement.Token]bool{r.first(w).Token: true}
		},
		"it fails just before the leader changes": func(r *rig, w *worker) {
			r.run(time.Second)
			w.Failure = "exit status 1"
			w.Worked = map[placement.Token]bool{r.first(w).Token: true}
			r.ask(release(w, r.first(w)))
			r.elect()
		},
		"it runs while the cluster has no leader": func(r *rig, _ *worker) {
			r.run(time.Second)
			r.elect()
		},
		"the leader changes": func(r *rig, _ *worker) {
			r.run(11 * time.Second)
			r.elect()
		},
	} {
		r := newRig(t, fsm.PutPool{Pool: "p", OnDemand: true})
		r.start("p", 3)
		r.run(3 * time.Second)
		r.use("p", "ann")
		work(r, r.ownerOfKey("ann"))
		for _, w := range r.workers {
			w.Failure = "exit status 1"
			w.fails = func(placement.ChainID) bool { return true }
			w.Revision = 0 // it reads its list again
		}
		r.run(20 * time.Second)
		r.elect()
		r.run(time.Minute)
		if !r.hasKey("ann") || len(r.view().Owner(r.chainOfKey("ann")).Backoffs) == 0 {
			t.Errorf("%s: the chain is gone, or has never failed", name)
		}
	}
}

// W21: the broken workers of a rollout get no valid key deleted, however many they are, and they are blamed.
func TestW21BrokenWorkersAreBlamed(t *testing.T) {
	r := withTenant(t, 1)
	sound := r.workers[0]
	sound.fails = nil
	broken := r.start("p", 10)
	for _, w := range broken {
		w.Failure = "exit status 1"
		w.fails = func(placement.ChainID) bool { return true }
	}
	r.run(500 * time.Millisecond)
	var keys []string
	for i := range 40 {
		keys = append(keys, fmt.Sprint("tenant", i))
	}
	r.use("p", keys...)
	r.run(15 * time.Second)
	if got := r.owned(sound); got != len(keys)+1 || r.isFailing(sound) {
		t.Errorf("the sound worker has %d chains", got)
	}
	for _, w := range broken {
		if !r.isFailing(w) || w.verdict.Blameless {
			t.Errorf("%s is not blamed", w.node())
		}
	}
}
