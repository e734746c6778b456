package leases

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// arrive starts a worker of that weight, and lets time pass.
func (r *scoredRig) arrive(weight int64, pause time.Duration) {
	w := r.start("p", 1)[0]
	w.Join = &sessions.Join{Name: fmt.Sprint("w", len(r.workers)), Zone: "a"}
	w.Weight = new(weight * int64(placement.ScoreOne))
	r.score(pause)
}

// failOver begins another term.
func (r *scoredRig) failOver() {
	installed := r.s.cfg.Scorer
	r.elect()
	r.s.cfg.Scorer = installed
	r.adviser = r.s.NewAdviser("p")
	r.evictor = r.s.NewEvictor("p")
}

// farFromShare describes the workers that own less than half, or more than one and a half, of their share.
func (r *scoredRig) farFromShare() (far []string) {
	var total int64
	for _, w := range r.workers {
		total += *w.Weight
	}
	for _, w := range r.workers {
		share := float64(int64(r.view().Pool("p").Slots)**w.Weight) / float64(total)
		if owned := float64(r.owned(w)); owned < share/2 || owned > 1.5*share {
			far = append(far, fmt.Sprintf("%s owns %v of %.1f", w.Join.Name, owned, share))
		}
	}
	return far
}

func (r *scoredRig) bans() (n int) {
	r.view().Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		n += len(c.ReturnBans)
		return true
	})
	return n
}

// W18: with the built-in scorer, workers that arrive one by one get near their shares, without a return ban. Then
// the pool rests.
func TestW18Arrivals(t *testing.T) {
	equal := []int64{1, 1, 1, 1, 1, 1, 1, 1}
	for name, c := range map[string]struct {
		pause    time.Duration
		weights  []int64
		failover bool
	}{
		"1 s apart":        {time.Second, equal, false},
		"5 s apart":        {5 * time.Second, equal, false},
		"20 s apart":       {20 * time.Second, equal, false},
		"large ones last":  {5 * time.Second, []int64{1, 1, 2, 4, 4}, false},
		"large ones first": {5 * time.Second, []int64{4, 4, 2, 1, 1}, false},
		"failovers":        {5 * time.Second, equal, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newScoredRig(t, 48, scorer.New())
			for _, weight := range c.weights {
				r.arrive(weight, c.pause)
				if c.failover {
					r.failOver()
				}
			}
			r.score(20 * time.Second)
			if far := r.farFromShare(); len(far) > 0 || r.bans() > 0 {
				t.Fatalf("%q; there are %d bans", far, r.bans())
			}
			evicted := r.evicted
			t.Log(evicted, r.spread("p"))
			r.score(time.Minute)
			if r.evicted != evicted {
				t.Errorf("%d more chains were evicted", r.evicted-evicted)
			}
		})
	}
}

// W18: a user's scores, or a cooldown that was set, keep the plain rule: no chain moves twice, and each gets a ban.
func TestW18PlainRuleForArrivals(t *testing.T) {
	fine := &scheduler.Custom{Score: func(*placement.Chain, *placement.Node) (float64, bool) { return 1, true }}
	for name, set := range map[string]func(*scoredRig){
		"scorer": func(r *scoredRig) {
			r.s.cfg.Scorer = func() scheduler.PlacementScorer { return scorer.With(fine) }
		},
		"pushed scores": func(r *scoredRig) {
			r.do(fsm.NewPutScores("s", []placement.ScoreRow{{Chain: "*", Zone: "a", Score: placement.ScoreOne}}, time.Hour))
		},
		"cooldown of the pool": func(r *scoredRig) {
			r.set(placement.PoolSettings{Scored: true, Cooldown: 5 * time.Minute})
		},
		"cooldown of the cluster": func(r *scoredRig) {
			r.configure(func(c *placement.Config) { c.Cooldown = time.Hour })
		},
	} {
		r := newScoredRig(t, 24, scorer.New())
		set(r)
		for range 6 {
			r.arrive(1, 5*time.Second)
		}
		if r.evicted == 0 || r.evicted > 24 || r.bans() != r.evicted {
			t.Errorf("%s: %d evictions have left %d bans", name, r.evicted, r.bans())
		}
	}
}

// W18: while workers are replaced, cooldowns hold, but a newcomer that stays idle gets chains to prove itself. An
// explanation says which of the two applies.
func TestW18ArrivalAfterALeave(t *testing.T) {
	r := newScoredRig(t, 12, scorer.New())
	for range 3 {
		r.arrive(1, 5*time.Second)
	}
	stop(r.workers[:1])
	r.score(2 * time.Second)
	r.arrive(1, 9*time.Second)
	explain := func() string {
		facts := r.s.Facts("p")
		in := r.s.input()
		in.Pools = func(placement.PoolID) scheduler.PoolFacts { return facts }
		e, _ := scheduler.ExplainInPool(in, r.first(r.workers[1]).Chain, "")
		return fmt.Sprint(e.Gates)
	}
	if got := explain(); r.owned(r.workers[3]) > 0 || !strings.Contains(got, "in cooldown for another") {
		t.Fatalf("the newcomer owns %d; %s", r.owned(r.workers[3]), got)
	}
	r.run(2 * time.Second)
	if got := explain(); !strings.Contains(got, "its cooldown does not count") {
		t.Errorf("after 10 s: %s", got)
	}
	r.score(time.Second)
	if r.owned(r.workers[3]) == 0 {
		t.Error("the newcomer is still idle")
	}
}
