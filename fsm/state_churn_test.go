package fsm

import (
	"bytes"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// sized returns the spec of a chain with one copy of that size.
func sized(bytes int64) placement.Spec { return placement.Spec{Desired: 1, SizeBytes: bytes} }

func wantChurn(t testing.TB, v *View, now placement.Time, want Churn) {
	t.Helper()
	if got, ok := v.Churn(now); got != want || !ok {
		t.Errorf("the last hour has %+v (counted: %v), want %+v", got, ok, want)
	}
}

// A move counts once, when it completes, whatever its cause and mode. First copies and cancelled moves do
// not.
func TestChurnCountsCompletedMoves(t *testing.T) {
	r := newRig(t, "a", "b")
	r.chain("placed", sized(1), "a")
	r.chain("cancelled", sized(10), "a")
	r.chain("drained", sized(100), "a")
	r.chain("evicted", placement.Spec{Desired: 2, SizeBytes: 1000}, "a", "b")
	r.start("c", "disk-c", "run-1")
	r.inventory("c")

	r.do(r.move(placement.CauseBalance, "placed", "a", "b"))
	wantChurn(t, r.m.View(), r.now, Churn{Balance: 1})
	r.ready("placed", "b")
	r.dropped("placed", "a")
	wantChurn(t, r.m.View(), r.now, Churn{Moves: 1, Bytes: 1, Balance: 1})

	r.do(r.move(placement.CauseBalance, "cancelled", "a", "b"))
	r.do(r.ends(placement.KindCallOff, "cancelled", placement.ReasonTargetLost))
	wantChurn(t, r.m.View(), r.now, Churn{Moves: 1, Bytes: 1, Balance: 2})

	r.configure(func(c *placement.Config) { c.SwapMode = placement.EvictFirst })
	r.do(r.evict(placement.CauseBalance, "evicted", "a", "c"))
	r.dropped("evicted", "a")
	refill := r.decision(placement.KindAssign, placement.CauseBalance, "evicted", "", "c")
	refill.Move = r.is("evicted").Moves[0].ID
	r.do(NewDecide(refill))
	r.ready("evicted", "c")
	wantChurn(t, r.m.View(), r.now, Churn{Moves: 2, Bytes: 1001, Balance: 3})

	r.do(&SetEligibility{Node: "a", Eligibility: placement.Draining})
	r.do(r.move(placement.CauseDrain, "drained", "a", "b"))
	r.ready("drained", "b")
	wantChurn(t, r.m.View(), r.now, Churn{Moves: 3, Bytes: 1101, Balance: 3})
}

// A move is forgotten after 55 to 60 minutes, also if no time is committed, and the state keeps no more
// than an hour, however long the moves go on.
func TestChurnExpires(t *testing.T) {
	r := newRig(t, "a", "b")
	r.configure(func(c *placement.Config) { c.ReturnBanCooldowns = placement.NoReturnBan })
	r.chain("x", sized(7), "a")
	opened := r.now
	r.moves("x", "a", "b")
	wantChurn(t, r.m.View(), opened.Add(55*time.Minute), Churn{Moves: 1, Bytes: 7, Balance: 1})
	wantChurn(t, r.m.View(), opened.Add(time.Hour), Churn{})
	for range 20 {
		r.moves("x", "b", "a")
		r.moves("x", "a", "b")
	}
	if n := len(r.m.View().churn); n > 12 {
		t.Errorf("the state has %d buckets", n)
	}
}

// A second move of a copy is repeated, unless the first is long ago or something new explains it.
func TestChurnRepeated(t *testing.T) {
	for name, c := range map[string]struct {
		between  func(*rig)
		repeated int
	}{
		"at once":          {func(*rig) {}, 1},
		"five hours later": {func(r *rig) { r.pass(5 * time.Hour) }, 1},
		"six hours later":  {func(r *rig) { r.pass(6 * time.Hour) }, 0},
		"victim's weight":  {func(r *rig) { r.do(&SetWeight{Node: "b", Weight: 1}) }, 0},
		"target's weight":  {func(r *rig) { r.do(&SetWeight{Node: "c", Weight: placement.ScoreOne / 2}) }, 0},
		"another's weight": {func(r *rig) { r.do(&SetWeight{Node: "a", Weight: 1}) }, 1},
		"target is back": {func(r *rig) {
			r.observe("c", placement.NodeSuspect)
			r.observe("c", placement.NodeAlive)
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "a", "b", "c")
			r.chain("x", spec(1), "a")
			r.moves("x", "a", "b")
			c.between(r)
			r.do(r.move(placement.CauseBalance, "x", "b", "c"))
			got, _ := r.m.View().Churn(r.now)
			if got.Repeated != c.repeated || (got.Example == "x") != (c.repeated > 0) {
				t.Errorf("the last hour has %+v, want %d repeated", got, c.repeated)
			}
		})
	}
}

// The move of a chain's other copy repeats nothing.
func TestChurnOfAnotherCopy(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d")
	r.chain("x", spec(2), "a", "b")
	r.moves("x", "a", "c")
	r.moves("x", "b", "d")
	wantChurn(t, r.m.View(), r.now, Churn{Moves: 2, Balance: 2})
}

// Snapshots and forks have the counts, and later moves change neither a view nor its fork. Restoring an
// older snapshot keeps the present counts.
func TestChurnIsState(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.chain("x", sized(7), "a")
	r.chain("y", sized(7), "a")
	saved := r.bytes()
	r.moves("x", "a", "b")
	r.do(r.move(placement.CauseBalance, "x", "b", "c"))
	want := Churn{Moves: 1, Bytes: 7, Balance: 2, Repeated: 1, Example: "x"}
	v := r.m.View()
	wantChurn(t, restored(t, r.bytes()), r.now, want)

	var rewritten bytes.Buffer
	if err := Rewrite(bytes.NewReader(saved), v, "lineage-2", &rewritten); err != nil {
		t.Fatal(err)
	}
	wantChurn(t, restored(t, rewritten.Bytes()), r.now, want)

	fork := v.Fork()
	r.ready("x", "c")
	fork.Apply(Batch{Now: r.now, Ops: []Op{{Actor: "test", Body: r.move(placement.CauseBalance, "y", "a", "b")}}})
	wantChurn(t, v, r.now, want)
	want.Balance++
	wantChurn(t, fork.View(), r.now, want)
}

// Below its feature level nothing is counted, because older builds would have another state.
func TestChurnNeedsLevel(t *testing.T) {
	r := newRigAt(t, feature.Steady-1, "a", "b")
	r.chain("x", sized(7), "a")
	r.moves("x", "a", "b")
	if _, ok := r.m.View().Churn(r.now); ok || r.m.View().header().Churn != nil {
		t.Errorf("counted: %v, in the snapshot: %+v", ok, r.m.View().header().Churn)
	}
}
