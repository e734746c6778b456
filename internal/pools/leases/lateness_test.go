package leases

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/pools/pace"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// lagging lets all workers that are not silent renew once a second, through a server whose calls are that late.
func (r *rig) lagging(delay, length time.Duration) (last sessions.Answer) {
	for ; length > 0; length -= time.Second {
		r.Clock = r.Clock.Add(time.Second)
		b := sessions.Batch{Delay: delay}
		for _, w := range r.workers {
			if !w.silent {
				w.due(r.view(), r.Clock)
				b.Syncs = append(b.Syncs, w.Sync)
			}
		}
		last = r.batch(b)
		r.pass()
	}
	return last
}

// W20: while many workers are late, no more may join and status says so. That ends by itself. A few workers are
// not what makes the servers late, so they keep nobody out.
func TestW20Full(t *testing.T) {
	for workers, full := range map[int]bool{20: false, 300: true} {
		r := started(t, workers, workers)
		backlog := r.lagging(200*time.Millisecond, 5*time.Second).Backlog
		if late := r.s.Status().Late; backlog.Full != full || (late > 0) != full || r.view().LeasesStretched != full {
			t.Errorf("%d late workers: %+v, and the status has %v", workers, backlog, late)
		}
		backlog = r.lagging(0, 45*time.Second).Backlog
		if backlog.Full || r.s.Status().Late > 0 || r.view().LeasesStretched {
			t.Errorf("%d workers that are on time again: %+v", workers, backlog)
		}
	}
}

// W20: workers that pause between two requests for varying times must not make idle servers count as late. For
// many that wait for changes, the leader has to learn that.
func TestW20PausingWorkers(t *testing.T) {
	for _, c := range []struct {
		workers         int
		polls           bool
		pause, learning time.Duration
	}{
		{20, false, 2500 * time.Millisecond, 0},
		{300, true, 2500 * time.Millisecond, 0},
		{300, false, 400 * time.Millisecond, time.Minute + strainedFor},
	} {
		r, rng := newRig(t, fsm.PutPool{Pool: "p"}), rand.New(rand.NewPCG(1, 2))
		for _, w := range r.start("p", c.workers) {
			w.Polls = c.polls
		}
		r.run(2 * step)
		for began := r.Clock; r.Clock.Sub(began) < c.learning+time.Minute; {
			r.step()
			for _, w := range r.workers {
				if w.asked == r.Clock {
					w.asked = w.asked.Add(time.Duration(rng.Int64N(int64(c.pause))))
				}
			}
			if backlog := r.s.backlog(); r.Clock.Sub(began) > c.learning && (r.s.strained() || backlog.Full) {
				t.Fatalf("%+v: after %v: %+v", c, r.Clock.Sub(began), backlog)
			}
		}
		if late := r.s.backlog().Late; late > pace.OnTime {
			t.Errorf("%+v: renewals are %v late", c, late)
		}
	}
}

// W20: servers that are behind give a silent worker two more leases, and do not remember it as a crash.
func TestW20NoBlame(t *testing.T) {
	r := started(t, 50, 50)
	w := r.workers[0]
	w.silent = true
	if r.lagging(2*time.Second, 2*lease); !r.exists(w) {
		t.Fatal("its session has ended within two leases")
	}
	if r.lagging(2*time.Second, lease+time.Second); r.exists(w) {
		t.Fatal("its session has not ended after three leases")
	}
	if crashes := r.view().Pool("p").Crashes; crashes != nil {
		t.Errorf("the pool remembers %+v", crashes)
	}
}

// W20: after an outage, workers get their own chains back one after the other, and before any other chain gets an
// owner. Those that must wait keep their sessions.
func TestW20EarlierOwnersFirst(t *testing.T) {
	r := started(t, 5000, 500)
	r.Clock = r.Clock.Add(3 * lease)
	r.elect()
	r.do(fsm.NewPutChain("new", placement.Spec{Pool: "p", Owned: true}))
	before := map[*worker]*placement.Owner{}
	for _, w := range r.workers {
		before[w] = r.first(w)
		r.view().OwnedOn(w.node()).Ascend("", func(id placement.ChainID, _ struct{}) bool {
			w.Lapsed = append(w.Lapsed, fsm.Ownership{Chain: id, Token: r.view().Owner(id).Token})
			return true
		})
	}
	rounds := 0
	for waiting := len(r.workers); waiting > 0; rounds++ {
		if rounds > 60 || !r.view().Owner("new").Vacant() {
			t.Fatalf("round %d: %d workers wait, and the new chain has the owner %+v", rounds, waiting, r.view().Owner("new"))
		}
		waiting = 0
		for i, verdict := range r.lagging(100*time.Millisecond, time.Second).Syncs {
			if verdict.Code == placement.Overloaded {
				waiting++
			} else {
				r.workers[i].Lapsed = nil
			}
		}
	}
	if rounds < 2 {
		t.Error("all chains have returned at once")
	}
	for w, old := range before {
		if o := r.view().Owner(old.Chain); o.Node != w.node() || o.Token <= old.Token {
			t.Fatalf("%+v has become %+v", old, o)
		}
	}
	r.until("the new chain has an owner", 2*lease, r.allOwned)
}
