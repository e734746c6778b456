package fsm

import (
	"bytes"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// scoredRig returns the pool p, which the scorer places with a cooldown of 10 s, and three workers. The first
// owns p-0.
func scoredRig(t *testing.T) (r *rig, workers []placement.Incarnation) {
	r = newRig(t)
	r.do(PutPool{Pool: "p", Slots: 1}.WithSettings(placement.PoolSettings{Scored: true, Cooldown: 10 * time.Second}))
	workers = []placement.Incarnation{r.join("p", "a"), r.join("p", "b"), r.join("p", "c")}
	r.give(workers[0], "p-0")
	return r, workers
}

// eviction returns the operation that evicts p-0 for balance.
func (r *rig) eviction(to placement.Incarnation) *EvictChain {
	o := r.m.View().Owner("p-0")
	return NewEvictChain(placement.Decision{
		Kind: placement.KindHandOver, Cause: placement.CauseBalance,
		Chain: "p-0", ChainRevision: r.m.View().Chain("p-0").Revision,
		From: o.Node, To: placement.WorkerNode("p", to), ScoreFrom: 100_000, ScoreTo: 900_000,
		Reason: placement.Reason{Name: placement.ReasonBelowFloor, Detail: "words"},
	}, o.Token)
}

// One entry asks the owner to yield, starts the cooldown and records the decision. The cooldown begins again with
// the hand-over, and the return ban follows the chain from worker to worker, also through a snapshot.
func TestW18Eviction(t *testing.T) {
	r, w := scoredRig(t)
	op, stamp := r.eviction(w[1]), r.now
	r.do(op)
	r.lists(w[0], "p-0:balance")
	v := r.m.View()
	c := v.Chain("p-0")
	if got := v.Decision(c.LastDecision).Decision; c.LastRebalance != stamp || got != op.Decision.decision() {
		t.Fatalf("last_rebalance is %v, want %v; the record is %+v", c.LastRebalance, stamp, got)
	}
	r.refuses(placement.MoveOpen, r.eviction(w[2]))

	r.pass(5 * time.Second)
	r.do(r.givesBack("p-0", false, w[1]))
	r.pass(9 * time.Second)
	r.refuses(placement.Cooling, r.eviction(w[2]))
	r.pass(time.Second)
	r.refuses(placement.Cooling, r.eviction(w[0]))
	r.do(r.eviction(w[2]))
	r.do(r.givesBack("p-0", false, w[2]))

	if err := r.m.Restore(bytes.NewReader(r.bytes())); err != nil {
		t.Fatal(err)
	}
	r.pass(80 * time.Second)
	r.refuses(placement.Cooling, r.eviction(w[0]))
	r.pass(5 * time.Second) // ten of the pool's cooldowns after the first eviction
	r.do(r.eviction(w[0]))
}

// An eviction that the state no longer allows is refused, and leaves the chain as it is.
func TestW18StaleEviction(t *testing.T) {
	type workers = []placement.Incarnation
	for code, change := range map[placement.Code]func(*rig, workers) *EvictChain{
		placement.StaleToken: func(r *rig, w workers) *EvictChain {
			op := r.eviction(w[1])
			op.Token++
			return op
		},
		placement.StaleDecision: func(r *rig, w workers) *EvictChain {
			r.do(PutPool{Pool: "p", Slots: 1}.WithSettings(placement.PoolSettings{}))
			return r.eviction(w[1])
		},
		placement.PinnedChain: func(r *rig, w workers) *EvictChain {
			r.do(&PinChain{"p-0", time.Hour})
			return r.eviction(w[1])
		},
		placement.Frozen: func(r *rig, w workers) *EvictChain {
			r.do(&SetFreeze{})
			return r.eviction(w[1])
		},
		placement.IneligibleTarget: func(r *rig, w workers) *EvictChain {
			r.do(&SetWorkerEligibility{Pool: "p", Session: w[1], Eligibility: placement.Cordoned})
			return r.eviction(w[1])
		},
		placement.AlreadyHolder:  func(r *rig, w workers) *EvictChain { return r.eviction(w[0]) },
		placement.UnknownSession: func(r *rig, _ workers) *EvictChain { return r.eviction(1000) },
	} {
		r, w := scoredRig(t)
		r.refuses(code, change(r, w))
		r.lists(w[0], "p-0")
		if c := r.m.View().Chain("p-0"); c.LastRebalance != placement.Never || c.ReturnBans != nil {
			t.Errorf("%s: the chain is %+v", code, c)
		}
	}
	newRigAt(t, placement.PoolSettingsLevel-1).refuses(placement.Unsupported, &EvictChain{})
}

// An eviction for an arrival passes the cooldown and sets no ban. It still obeys a ban and a pin.
func TestW18EvictionForArrival(t *testing.T) {
	r, w := scoredRig(t)
	forArrival := func(to placement.Incarnation) *EvictChain {
		op := r.eviction(to)
		op.Arrival = true
		return op
	}
	r.do(forArrival(w[1]))
	r.do(r.givesBack("p-0", false, w[1]))
	r.refuses(placement.Cooling, r.eviction(w[0]))
	r.do(forArrival(w[0]))
	r.do(r.givesBack("p-0", false, w[0]))

	r.pass(10 * time.Second)
	r.do(r.eviction(w[1]))
	r.do(r.givesBack("p-0", false, w[1]))
	r.refuses(placement.Cooling, forArrival(w[0]))
	r.do(&PinChain{"p-0", time.Hour})
	r.refuses(placement.PinnedChain, forArrival(w[2]))
	newRigAt(t, placement.PoolSettingsLevel).refuses(placement.Unsupported, &EvictChain{Arrival: true})
}
