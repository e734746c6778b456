package leases

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// W12: when most of a pool falls silent, no survivor gets more than twice the earlier mean for a minute, not
// even from the first expiries or as a successor, and not under a new leader. Then all chains get owners.
func TestBrake(t *testing.T) {
	r := started(t, 200, 20)
	silence(r.workers[:4], true)
	r.run(2 * time.Second)
	silence(r.workers[4:17], true)
	r.until("the first expiry", lease, r.gone(r.workers[0]))
	if brake := r.view().Pool("p").Brake; brake.ChainsMax != 20 {
		t.Fatalf("at the first expiry, the brake is %+v", brake)
	}
	r.run(10 * time.Second)
	stop(r.workers[17:18])
	r.run(10 * time.Second)
	r.elect()
	r.run(placement.BrakeTime - 21*time.Second)
	if r.spread("p") != [2]int{20, 20} {
		t.Errorf("under the brake, workers own %v", r.spread("p"))
	}
	r.view().VacantIn("p").Ascend("", func(id placement.ChainID, _ struct{}) bool {
		if why := r.s.Why(id); !strings.Contains(why, "brake") {
			t.Errorf("vacant because %q", why)
		}
		return false
	})
	r.until("all chains have owners", 2*time.Second, r.allOwned)
	if brake := r.view().Pool("p").Brake; brake != (placement.Brake{}) {
		t.Errorf("after its minute, the brake is %+v", brake)
	}
}

// W12: the brake engages when 40 % of ten or more fall silent within a minute, and for nothing else.
func TestWhatEngagesTheBrake(t *testing.T) {
	oneByOne := func(gap time.Duration) func(*rig) {
		return func(r *rig) {
			for i := range 4 {
				r.workers[i].silent = true
				r.run(gap)
			}
		}
	}
	for _, c := range []struct {
		name    string
		workers int
		happens func(*rig)
		engages bool
	}{
		{"4 of 10", 10, func(r *rig) { silence(r.workers[:4], true) }, true},
		{"4 of 10, replaced", 10, func(r *rig) { silence(r.workers[:4], true); r.start("p", 4) }, true},
		{"4 of 10 within a minute", 10, oneByOne(15 * time.Second), true},
		{"4 of 10 with the leader", 10, func(r *rig) { silence(r.workers[:4], true); r.elect() }, true},
		{"4 of 10 within two minutes", 10, oneByOne(25 * time.Second), false},
		{"3 of 10", 10, func(r *rig) { silence(r.workers[:3], true) }, false},
		{"8 of 9", 9, func(r *rig) { silence(r.workers[:8], true) }, false},
		{"8 stop, 1 is silent", 10, func(r *rig) { stop(r.workers[:8]); r.workers[8].silent = true }, false},
		{"20 only join", 10, func(r *rig) { more := r.start("p", 20); r.step(); silence(more, true) }, false},
		{"all are away for less than a lease, 1 for ever", 10, func(r *rig) {
			silence(r.workers, true)
			r.elect()
			r.run(lease - time.Second)
			silence(r.workers[1:], false)
		}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := started(t, 20, c.workers)
			c.happens(r)
			if r.run(lease + time.Second); r.braked() != c.engages {
				t.Errorf("the brake is %+v", r.view().Pool("p").Brake)
			}
		})
	}
}

// W12: the brake limits first uses, and only in its own pool.
func TestBrakeLimitsFirstUses(t *testing.T) {
	r := newRig(t, fsm.PutPool{Pool: "p", OnDemand: true}, fsm.PutPool{Pool: "q", OnDemand: true})
	workers := r.start("p", 10)
	r.start("q", 1)
	r.run(2 * time.Second)
	for i := range 10 {
		r.use("p", strconv.Itoa(i))
	}
	silence(workers[:4], true)
	r.until("the brake", 2*lease, r.braked)
	if got := r.use("p", "a", "b", "c"); got[1].Code != "" || got[2].Code != placement.NoWorker || r.spread("p") != [2]int{2, 2} {
		t.Errorf("verdicts %+v, workers own %v", got, r.spread("p"))
	}
	if got := r.use("q", "a", "b", "c"); got[2].Code != "" {
		t.Errorf("in another pool: %+v", got)
	}
}

// W13: with on_silence continue, workers that return late after an outage of all servers keep their chains.
// Those that do not return expire when the brake's minute is over, however many they are.
func TestContinueWaitsUnderTheBrake(t *testing.T) {
	r := newRig(t, fsm.PutPool{Pool: "p", Slots: 20, OnSilence: placement.SilenceContinue})
	r.start("p", 10)
	r.run(2 * time.Second)
	silence(r.workers[1:], true)
	r.elect()
	r.until("the brake", 2*lease, r.braked)
	r.run(20 * time.Second)
	silence(r.workers[:5], false)
	r.run(10 * time.Second)
	r.elect()
	if r.run(20 * time.Second); r.grants != 20 || r.spread("p") != [2]int{2, 2} {
		t.Errorf("%d grants, workers own %v", r.grants, r.spread("p"))
	}
	justAfter(t, "expired", r.until("expired", time.Minute, r.gone(r.workers[5:]...)), 10*time.Second)
	if r.braked() || r.spread("p") != [2]int{4, 4} {
		t.Errorf("brake %v, workers own %v", r.braked(), r.spread("p"))
	}
}
