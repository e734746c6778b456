package pools

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
)

// owned returns how many chains have a worker that acts for them, and how many workers have a session.
func (w *busyWorld) owned() (chains, admitted int) {
	for _, x := range w.fleet {
		if x.acts() {
			chains += len(x.chains)
		}
		if !x.ended && x.session != 0 {
			admitted++
		}
	}
	return chains, admitted
}

// rests waits until every chain has been owned, and the log has not grown, for a while.
func (w *busyWorld) rests(t *testing.T, after string) {
	t.Helper()
	const quiet, within = 10 * time.Second, 10 * time.Minute
	began, all := w.now, w.state().MembersOf(busyPool).Chains.Len()
	for calm := time.Duration(0); calm < quiet; calm += time.Second {
		index := w.log.Index
		w.runFor(time.Second)
		chains, admitted := w.owned()
		if w.failed != nil || w.now > began+within {
			t.Fatalf("no rest %v after %s: %d workers own %d of %d chains, and have lost %d: %v",
				w.now-began, after, admitted, chains, all, w.lost, w.failed)
		}
		if chains < all || w.log.Index != index {
			calm = -time.Second
		}
	}
	_, admitted := w.owned()
	t.Logf("at rest %v after %s, with %d workers", w.now-began-quiet, after, admitted)
}

// disturbances returns what the owners of a busy world must get through with all their chains.
func (w *busyWorld) disturbances() []disturbance {
	return []disturbance{
		{"the start", func() {}},
		{"a kill of the leader", func() { w.loseLeader(true) }},
		{"the silence of the leader", func() { w.loseLeader(false) }},
		{"other work that takes a fifth of the processor", func() {
			for i := range 2000 {
				w.after(time.Duration(i)*10*time.Millisecond, func() { w.work(2*time.Millisecond, func() {}) })
			}
			w.runFor(20 * time.Second)
		}},
		{"a stall of 300 ms", func() { w.work(300*time.Millisecond, func() {}) }},
		{"the crash and restart of every tenth worker", func() {
			for i, x := range w.fleet {
				if i%10 == 0 {
					x.ended = true
					w.add()
				}
			}
		}},
	}
}

// loseLeader stops the first server for three seconds. Workers and voters notice at once that it was killed. If it
// is only silent, they have used much of their leases by then.
func (w *busyWorld) loseLeader(killed bool) {
	s := w.servers[0]
	s.down = true
	s.refuses = killed
	w.steward = nil
	election := 1500 * time.Millisecond
	if killed {
		election = 150 * time.Millisecond
	}
	w.after(election, w.lead)
	w.after(3*time.Second, func() { s.down = false })
	for _, x := range w.fleet {
		if killed && x.server == 0 && x.broken != nil {
			x.broken()
		}
	}
}

type disturbance struct {
	name  string
	cause func()
}

// W20: with half, once and twice as many workers as the processor carries, those who own chains keep them, and the
// pool comes to rest after every disturbance. After an outage, each chain returns to its owner, and nobody is blamed.
func TestOverload(t *testing.T) {
	sweep.Long(t)
	for seed := range uint64(sweep.Seeds(1, 4)) {
		for _, workers := range []int{capacity / 2, capacity, 2 * capacity} {
			t.Run(fmt.Sprintf("seed=%d,workers=%d", seed, workers), func(t *testing.T) {
				t.Parallel()
				w := newBusyWorld(seed, workers)
				for _, d := range w.disturbances() {
					d.cause()
					w.rests(t, d.name)
					if w.lost > 0 {
						t.Fatalf("%s has cost %d ownerships", d.name, w.lost)
					}
				}
				w.checkAdmitted(t, workers)
				w.checkOutage(t)
			})
		}
	}
}

// W20: lateness does not show that servers are near their limit. Whatever part of the processor the renewals take,
// the workers of a server that falls silent must reach the others in time. A fleet that leaves enough for that
// keeps the lease that was set.
func TestSilenceBelowCapacity(t *testing.T) {
	sweep.Long(t)
	for seed := range uint64(sweep.Seeds(1, 5)) {
		for _, percent := range []int{40, 55, 70, 85, 105} {
			t.Run(fmt.Sprintf("seed=%d,percent=%d", seed, percent), func(t *testing.T) {
				t.Parallel()
				w := newBusyWorld(seed, capacity*percent/100)
				w.runFor(70 * time.Second)
				if stretched := w.state().LeasesStretched; stretched != (percent > 60) {
					t.Errorf("the lease is %v", w.state().LeaseTTL())
				}
				w.loseLeader(false)
				w.rests(t, "the silence of the leader")
				if w.lost > 0 {
					t.Errorf("it has cost %d ownerships", w.lost)
				}
			})
		}
	}
}

func (w *busyWorld) checkAdmitted(t *testing.T, workers int) {
	t.Helper()
	w.runFor(30 * time.Second) // the status remembers the last disturbance for so long
	_, admitted := w.owned()
	late := w.steward.Status().Late
	switch {
	case workers < capacity && (admitted < workers || late > 0):
		t.Errorf("%d of %d workers were admitted, and renewals count as %v late", admitted, workers, late)
	case workers > capacity && (admitted < capacity*3/4 || admitted > capacity*5/4 || late == 0):
		t.Errorf("%d of %d workers were admitted, and renewals count as %v late", admitted, workers, late)
	}
}

func (w *busyWorld) checkOutage(t *testing.T) {
	t.Helper()
	w.returning = maps.Clone(w.owners)
	w.steward = nil
	w.runFor(3 * w.state().LeaseTTL())
	w.lead()
	w.rests(t, "an outage")
	if w.lost > len(w.owners)*101/100 || len(w.returning) > 0 {
		t.Errorf("the outage has cost %d ownerships of %d chains, and %d chains have kept their tokens",
			w.lost, len(w.owners), len(w.returning))
	}
	if n := w.state().MembersOf(busyPool).Troubled.Len(); n > 0 {
		t.Errorf("%d workers are blamed", n)
	}
}
