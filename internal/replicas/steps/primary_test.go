package steps_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/internal/replicas/steps"
	"github.com/holdfast-cluster/holdfast/placement"
)

var errBroken = errors.New("broken")

func broken(holder.Step) error { return errBroken }

// R1: a member that is not wanted is detached, and the primary asks that it leave only once k others have all that the
// primary had then. Until it has asked, it can take that back.
func TestR1Departure(t *testing.T) {
	r := serving(t)
	r.holders[2].Phase, r.at.Offset = placement.Dropping, 110
	r.expect(2*time.Second, "primary 20 serve [b]")
	r.confirmed["c"] = 110 // it does not count, even if the adapter names it
	r.expect(time.Second, "primary 20 serve [b c]")
	r.expect(time.Minute) // b lags by too much for another try
	if len(r.standing.Detached) > 0 {
		t.Fatalf("%v may leave, although b lacks writes", r.standing.Detached)
	}

	r.confirmed["b"] = 110
	r.expect(time.Second, "primary 20 serve [b]")
	if s := r.standing; !slices.Equal(s.Detached, []placement.NodeID{"c"}) || s.DetachedAt != 7 {
		t.Fatalf("detached are %v at %d, want c at 7", s.Detached, s.DetachedAt)
	}
	r.holders[2].Phase = placement.Ready
	r.expect(time.Minute) // the leader may still commit it
	r.repl.Revision++
	r.expect(brief, "primary 20 serve [b c]")
}

// R1: the primary keeps as many replicas as confirm a write, although none is wanted. It lets go of the one that is away.
func TestR1KeepsEnoughReplicas(t *testing.T) {
	r := serving(t)
	delete(r.confirmed, "c")
	r.run(time.Second)
	r.holders = r.holders[:1]
	r.expect(time.Minute, "primary 20 serve [b]")
}

// R2: a copy that no longer has the position of its grant gives the chain back, and is not promoted.
func TestR2WinnerChecksItsPosition(t *testing.T) {
	for _, at := range []*placement.Position{nil, {}, {Token: 10, Offset: 99}} {
		r := newRig(t, db)
		r.at = at
		r.grant("a", 20)
		r.expect(brief, "sealed 10", "give back: the copy no longer has position 10/100, with which it was chosen", "sealed 20")
	}
}

// R3: a primary serves once k attached replicas have confirmed an offset at which it had its token.
func TestR3TokenFirst(t *testing.T) {
	r := newRig(t, db)
	r.repl.Acks, r.confirmed = 2, map[placement.NodeID]uint64{"b": 101, "c": 100, "stranger": 101}
	r.grant("a", 20)
	r.expect(time.Second, "sealed 10", "primary 20 promote [b c]", "primary 20 [b c]")
	if r.serves() || r.standing.Serving || r.standing.Leads != 20 {
		t.Fatalf("it serves too early: %+v", r.standing)
	}
	r.confirmed["c"] = 101
	r.expect(2*brief, "primary 20 serve [b c]")
	if !r.serves() || !r.standing.Serving {
		t.Fatalf("it does not serve: %+v", r.standing)
	}
}

// R4: a primary whose server has restarted gives the chain back, and is not promoted again.
func TestR4RestartedPrimary(t *testing.T) {
	for _, restart := range []func(*rig){
		func(r *rig) { r.restarted = true },
		func(r *rig) { r.at = nil },
		func(r *rig) { r.at.Token = 10 },
	} {
		r := serving(t)
		restart(r)
		r.expect(time.Second, "primary 20 [b c]",
			"give back: the copy no longer leads: its server has restarted (docs/internals/rules.md#r4)", "sealed 20")
	}
}

// A promotion may take long. If it fails, it is not repeated, but the next step shows whether it has happened.
func TestFailedPromotion(t *testing.T) {
	r := newRig(t, db)
	r.confirmed["b"], r.hangs = 101, func(s holder.Step) bool { return s.Promote }
	r.grant("a", 20)
	r.expect(2*lease, "sealed 10", "primary 20 promote [b c]")
	r.expect(time.Minute, "primary 20 [b c]", "primary 20 serve [b c]")
}

// R5: at a yield, the primary locks clients out, waits for its successor or the deadline, seals, and only then gives
// the chain back. Unless an operator has named the successor, k other replicas will do.
func TestR5Yield(t *testing.T) {
	for _, c := range []struct {
		cause         placement.YieldCause
		to, catchesUp placement.NodeID
		stop          string
		waits         bool
	}{
		{placement.YieldOperator, "b", "b", "primary 20 [b c] to b", false},
		{placement.YieldOperator, "b", "c", "primary 20 [b c] to b", true},
		{placement.YieldBalance, "b", "c", "primary 20 [b c] to b", false},
		{placement.YieldLeaving, "", "c", "primary 20 [b c]", false},
		{placement.YieldLeaving, "", "", "primary 20 [b c]", true},
	} {
		r := serving(t)
		r.at.Offset, r.owner.Yielding, r.owner.To, r.own.Yield = 110, c.cause, c.to, true
		r.expect(time.Second, c.stop)
		if r.confirmed[c.catchesUp] = 110; c.waits {
			r.expect(time.Second - brief)
		}
		r.expect(2*brief, "sealed 20", "give back")
		if s := r.standing; s.Sealed != 20 || s.Position.Offset != 110 || s.Leads != 0 {
			t.Errorf("the standing is %+v, want a seal of token 20", s)
		}
	}
}

// Clients are locked out a quarter of a lease before it ends, and let in again after a renewal. A step that hangs then
// is cancelled. After the end, the copy is sealed.
func TestEndOfLease(t *testing.T) {
	r := serving(t)
	r.own.Until = r.now + lease/2
	r.expect(lease / 4)
	r.expect(brief, "primary 20 [b c]")
	r.own.Until = r.now + lease/2
	r.expect(brief, "primary 20 serve [b c]")
	r.hangs = func(s holder.Step) bool { return s.Serve }
	r.expect(lease/4, "cancel", "primary 20 [b c]")
	r.own = steps.Ownership{}
	r.expect(brief, "sealed 20")
}

// When leases become longer, the one that the node has is still short. Its clients must stay, and only those of a
// longer one are locked out earlier.
func TestLongerLeaseKeepsClients(t *testing.T) {
	r := serving(t)
	r.own.Until = r.now + lease/2
	r.ttl = 6 * lease
	r.expect(lease / 5)
	r.own.Until = r.now + r.ttl/2
	r.expect(r.ttl / 4)
	r.expect(brief, "primary 20 [b c]")
}

// A primary whose steps hang or fail stops counting as serving at once, and gives the chain back after three fifths of a
// lease: as soon as it has stopped, or else when a supervisor must have killed it.
func TestFailingPrimary(t *testing.T) {
	const gaveUp = "give back: no step has shown the copy to lead for 3s"
	r := serving(t)
	r.hangs = func(s holder.Step) bool { return s.Serve }
	if r.expect(2 * time.Second); r.serves() || r.standing.Error == "" {
		t.Errorf("it still serves: %+v", r.standing)
	}
	r.expect(time.Second, "cancel", "primary 20 [b c]", gaveUp, "sealed 20")

	r = serving(t)
	r.fails = broken
	if r.expect(time.Second); r.serves() || r.standing.Error != "broken" {
		t.Errorf("it still serves: %+v", r.standing)
	}
	r.expect(2*time.Second+lease, "primary 20 [b c]")
	r.expect(time.Second, gaveUp, "sealed 20")
}

// A lag is the time for which the primary has had the oldest write that a replica lacks, also after many writes.
func TestLags(t *testing.T) {
	r := serving(t)
	for range 200 {
		r.confirmed["b"] = r.at.Offset - 1
		r.at.Offset++
		r.run(steps.Tick)
	}
	b, c := r.standing.Lags[0], r.standing.Lags[1]
	if b.Offset != 2 || b.Time != steps.Tick || c.Offset != 200 || c.Time < 199*steps.Tick || c.Time > 200*steps.Tick {
		t.Errorf("the lags are %v and %v, want one tick and about 199", b, c)
	}
}

// R6: an adapter that has killed its server to lock clients out has not read the position. Only a later step can
// say that the data is lost.
func TestKilledPrimaryIsNotLost(t *testing.T) {
	r := serving(t)
	r.at = nil
	r.own = steps.Ownership{}
	r.owner = placement.Owner{}
	r.repl.Seal = 20
	r.expect(brief, "sealed 20")
	if s := r.standing; s.Sealed != 0 || !primaries.IsStarting(s) {
		t.Fatalf("after the lock-out, the standing is %+v", s)
	}
	r.run(steps.Tick)
	if s := r.standing; s.Sealed != 20 || s.Error != "" {
		t.Fatalf("after the next step, the standing is %+v", s)
	}
}
