package leases

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// scoredRig is a rig with the pool "p", which a scorer places.
type scoredRig struct {
	*rig
	adviser *Adviser
	evictor *Evictor
	evicted int
}

func newScoredRig(t *testing.T, slots int, s scheduler.PlacementScorer) *scoredRig {
	r := newRig(t, *fsm.PutPool{Pool: "p", Slots: slots}.WithSettings(placement.PoolSettings{Scored: true}))
	r.s.cfg.Scorer = func() scheduler.PlacementScorer { return s }
	return &scoredRig{rig: r, adviser: r.s.NewAdviser("p"), evictor: r.s.NewEvictor("p")}
}

// score is like run, with the leader's work for the scorer after each step.
func (r *scoredRig) score(d time.Duration) {
	for ; d > 0; d -= step {
		r.step()
		for r.adviser.Advise() {
			r.pass()
		}
		for _, result := range r.propose(&r.evictor.Plan(0).Round) {
			if !result.OK() {
				r.t.Fatalf("an eviction was refused: %+v", result)
			}
			r.evicted++
		}
	}
}

func (r *scoredRig) wantOwned(want ...int) {
	r.t.Helper()
	var got []int
	for _, w := range r.workers {
		got = append(got, r.owned(w))
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("the workers own %v, want %v", got, want)
	}
}

// With the production scorer, a pool starts even, gives a new worker its share, and spreads the chains of a worker
// that stops or drains.
func TestW18ProductionScorer(t *testing.T) {
	r := newScoredRig(t, 24, scorer.New())
	r.start("p", 3)
	r.score(15 * time.Second)
	r.wantOwned(8, 8, 8)
	r.start("p", 1)
	r.score(15 * time.Second)
	r.wantOwned(6, 6, 6, 6)
	r.workers[0].Stopping = true
	r.score(time.Second)
	r.wantOwned(0, 8, 8, 8)
	r.do(&fsm.SetWorkerEligibility{Pool: "p", Session: r.workers[1].Session, Eligibility: placement.Draining})
	r.score(5 * time.Second)
	r.wantOwned(0, 0, 12, 12)
	if r.evicted != 6 {
		t.Errorf("%d chains were evicted, want 6", r.evicted)
	}
}

// Without a scorer, chains get owners, and none is evicted.
func TestW18NoScorer(t *testing.T) {
	r := newScoredRig(t, 4, nil)
	r.start("p", 1)
	r.score(15 * time.Second)
	r.start("p", 1)
	r.score(15 * time.Second)
	r.wantOwned(4, 0)
}

// A chain that the scorer refuses everywhere stays vacant, says why, and delays no other. One that its best worker
// gives up goes to the next best.
func TestW18Refusals(t *testing.T) {
	refuses := true
	var best placement.Incarnation
	r := newScoredRig(t, 3, &scheduler.Custom{
		Score: func(_ *placement.Chain, n *placement.Node) (float64, bool) {
			return map[bool]float64{true: 1, false: 0.6}[n.Incarnation == best], true
		},
		Refuse: func(c *placement.Chain, _ *placement.Node) string {
			return map[bool]string{true: "not yet"}[refuses && c.ID == "p-0"]
		},
	})
	workers := r.start("p", 2)
	r.step()
	best = workers[1].Session
	r.score(15 * time.Second)
	r.wantOwned(0, 2)
	r.s.Why("p-0")
	r.score(step)
	if why := r.s.Why("p-0"); !strings.Contains(why, "scorer refuses") {
		t.Errorf("it is vacant because %s", why)
	}
	workers[1].fails = func(id placement.ChainID) bool { return id == "p-0" }
	refuses = false
	r.score(5 * time.Second)
	r.wantOwned(1, 2)
}
