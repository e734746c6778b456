package fsm

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// replacing returns a cluster in which a keeps an unsaved copy of x, and pulls a new one. It also returns both
// copies as items of a report.
func replacing(t *testing.T, ending Ending) (r *rig, old, fresh placement.ReportItem) {
	r = leaving(t, "a", "b")
	old = placement.ReportItem{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportReady}
	r.releases(ending)
	r.ready("x", "b")
	r.do(NewPutChain("x", placement.Spec{Desired: 2, Owned: true}))
	r.pass(time.Second)
	r.do(r.assign("x", "a"))
	fresh = placement.ReportItem{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportReady}
	return r, old, fresh
}

// replacement checks whether a is told to delete its old copy of x, and the phase of its new one.
func (r *rig) replacement(old placement.ReportItem, discards bool, phase placement.Phase) {
	r.Helper()
	if err := r.m.Restore(bytes.NewReader(r.bytes())); err != nil {
		r.Fatal(err)
	}
	orders := r.m.View().Tasks("a").Discard
	if slices.Contains(orders, placement.Discard{Chain: "x", Epoch: old.Epoch}) != discards {
		r.Errorf("the discards are %v; want one for the old copy: %t", orders, discards)
	}
	if got := r.holder("x", "a").Phase; got != phase {
		r.Errorf("the new copy is %v, want %v", got, phase)
	}
}

// An unsaved copy stays until the one that replaces it is complete. That one counts once the old one is gone.
func TestS38ReplacedCopyIsDeletedFirst(t *testing.T) {
	for _, ending := range []Ending{EndingInterrupted, EndingAborted} {
		for _, inventory := range []bool{false, true} {
			r, old, fresh := replacing(t, ending)
			r.inventory("a", old)
			r.replacement(old, false, placement.Pulling)

			for range 2 { // reports may be repeated
				if inventory {
					r.inventory("a", old, fresh)
				} else {
					r.report("a", false, fresh)
				}
				r.replacement(old, true, placement.Pulling)
			}

			r.report("a", false, placement.ReportItem{Chain: "x", Epoch: old.Epoch, Phase: placement.ReportDropped})
			r.report("a", false, fresh)
			r.replacement(old, false, placement.Ready)
			if c := r.is("x"); r.m.View().HasUnlisted("a", "x") || len(c.Foreign)+len(c.LastResort) != 0 {
				t.Errorf("%s: the replaced copy is still listed: %+v", ending, c)
			}
		}
	}
}

// At feature level 14, the new copy counts at once, as it does on the servers of that level.
func TestS38ReplacementBeforeLevel15(t *testing.T) {
	r := newRigAt(t, feature.Unsaved, "a", "b")
	r.serves("a", "run-1", 0)
	r.serves("b", "run-1", 0)
	r.owned("x", "a")
	r.grants("a", "x")
	r.do(r.move(placement.CauseBalance, "x", "a", "b"))
	old := placement.ReportItem{Chain: "x", Epoch: r.holder("x", "a").Epoch}
	r.releases(EndingAborted)
	r.ready("x", "b")
	r.keeps(true)
	r.do(NewPutChain("x", placement.Spec{Desired: 2, Owned: true}))
	r.pass(time.Second)
	r.do(r.assign("x", "a"))
	r.ready("x", "a")
	r.replacement(old, false, placement.Ready)
}

// A runner may write the new copy over the old one. If its inventory shows that, nothing is left to wait for.
func TestS38CopyIsReplacedInPlace(t *testing.T) {
	r, old, fresh := replacing(t, EndingInterrupted)
	r.inventory("a", fresh)
	r.replacement(old, false, placement.Ready)
}

// A pull that fails leaves the unsaved copy as it was.
func TestS38FailedReplacementDeletesNothing(t *testing.T) {
	r, _, fresh := replacing(t, EndingInterrupted)
	fresh.Phase = placement.ReportFailed
	r.report("a", false, fresh)
	r.keeps(true)
}

// If its move is called off while a complete copy waits, the state does not forget that copy. It asks for an
// inventory, and then discards the copy, or adopts it if the chain needs it.
func TestS38WaitingCopyIsCalledOff(t *testing.T) {
	for _, inventory := range []bool{false, true} {
		for desired, want := range map[int]CopyVerdict{1: CopyDiscard, 2: CopyAdopt} {
			r, old, fresh := replacing(t, EndingInterrupted)
			r.report("a", false, fresh)
			if inventory {
				r.inventory("a", old, fresh)
			}
			r.report("a", false, placement.ReportItem{Chain: "x", Epoch: old.Epoch, Phase: placement.ReportDropped})
			r.do(NewPutChain("x", placement.Spec{Desired: desired, Owned: true}))
			r.do(r.callOff("x", "a"))

			if !r.m.View().Tasks("a").WantInventory {
				t.Errorf("%d copies: nothing asks a for its complete copy", desired)
			}
			if got := r.inventory("a", fresh).Copies; len(got) != 1 || got[0].Verdict != want {
				t.Errorf("%d copies: the verdicts are %v, want %s", desired, got, want)
			}
		}
	}
}

// A complete copy gets a new deadline, and so does a pull that is queued behind it. Its discard may be queued behind
// that pull in turn, whose progress then extends both deadlines.
func TestS38WaitingCopyDoesNotTimeOut(t *testing.T) {
	r, _, fresh := replacing(t, EndingInterrupted)
	r.owned("y", "b")
	r.do(r.move(placement.CauseBalance, "y", "b", "a"))
	var done int64
	progresses := func(id placement.ChainID) {
		done++
		epoch := r.holder(id, "a").Epoch
		r.report("a", false, placement.ReportItem{Chain: id, Epoch: epoch, Phase: placement.ReportPulling, BytesDone: done})
	}
	progresses("x")
	fresh.SizeBytes = 100 // a copy without bytes would count as not begun
	limit := r.m.View().Config.MoveDeadline
	for _, step := range []func(){func() { r.report("a", false, fresh) }, func() { progresses("y") }} {
		r.pass(limit * 2 / 3)
		step()
		for _, id := range []placement.ChainID{"x", "y"} {
			if left := r.is(id).Moves[0].Deadline.Sub(r.m.View().Now); left != limit {
				t.Errorf("%v are left until the deadline of %s, want %v", left, id, limit)
			}
		}
	}
}
