package fsm

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/pulls"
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

// overwrites lets a write its new copy of x over the old one, report it, and send the inventory that is then wanted.
func (r *rig) overwrites() {
	r.Helper()
	r.ready("x", "a")
	r.wantsInventory(true)
	r.inventory("a", placement.ReportItem{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportReady})
}

// wantsInventory checks whether a is asked for an inventory.
func (r *rig) wantsInventory(want bool) {
	r.Helper()
	if got := r.m.View().Tasks("a").WantInventory; got != want {
		r.Errorf("an inventory is wanted: %t, want %t", got, want)
	}
}

// An unsaved copy stays until an inventory lists it beside the complete one that replaces it. That one counts once an
// inventory lists it alone.
func TestS38ReplacedCopyIsDeletedFirst(t *testing.T) {
	for _, ending := range []Ending{EndingInterrupted, EndingAborted} {
		for _, reports := range []int{0, 1, 2} { // a report may be lost or repeated
			r, old, fresh := replacing(t, ending)
			r.inventory("a", old)
			r.replacement(old, false, placement.Pulling)
			for range reports {
				r.report("a", false, fresh)
				r.replacement(old, false, placement.Pulling)
				r.wantsInventory(true)
			}
			for range 2 {
				r.inventory("a", old, fresh)
				r.replacement(old, true, placement.Pulling)
				r.wantsInventory(false)
			}

			r.report("a", false, placement.ReportItem{Chain: "x", Epoch: old.Epoch, Phase: placement.ReportDropped})
			r.replacement(old, false, placement.Pulling) // the runner may have deleted both copies
			r.wantsInventory(true)
			r.inventory("a", fresh)
			r.replacement(old, false, placement.Ready)
			if c := r.is("x"); r.m.View().HasUnlisted("a", "x") || len(c.Foreign)+len(c.LastResort) != 0 {
				t.Errorf("%s: the replaced copy is still listed: %+v", ending, c)
			}
		}
	}
}

// replacingAtLevel14 is [replacing] after a failed hand-over, at the feature level of 0.5.0.
func replacingAtLevel14(t *testing.T) (r *rig, old, fresh placement.ReportItem) {
	r = newRigAt(t, feature.Unsaved, "a", "b")
	r.serves("a", "run-1", 0)
	r.serves("b", "run-1", 0)
	r.owned("x", "a")
	r.grants("a", "x")
	r.do(r.move(placement.CauseBalance, "x", "a", "b"))
	old = placement.ReportItem{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportReady}
	r.releases(EndingAborted)
	r.ready("x", "b")
	r.keeps(true)
	r.do(NewPutChain("x", placement.Spec{Desired: 2, Owned: true}))
	r.pass(time.Second)
	r.do(r.assign("x", "a"))
	fresh = placement.ReportItem{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportReady}
	return r, old, fresh
}

// At feature level 14, the new copy counts at once, as it does on the servers of that level. It still counts after
// the level has risen.
func TestS38ReplacementBeforeLevel15(t *testing.T) {
	r, old, fresh := replacingAtLevel14(t)
	r.report("a", false, fresh)
	r.replacement(old, false, placement.Ready)

	r.do(&RaiseLevel{feature.GiveWay})
	r.inventory("a", old, fresh)
	r.replacement(old, false, placement.Ready)
}

// A pull that began at feature level 14 and ends at level 15 waits for the deletion of the old copy.
func TestS38LevelRisesDuringReplacement(t *testing.T) {
	r, old, fresh := replacingAtLevel14(t)
	r.do(&RaiseLevel{feature.GiveWay})
	r.report("a", false, old, fresh)
	r.replacement(old, true, placement.Pulling)

	old.Phase = placement.ReportDropped
	r.report("a", false, old, fresh)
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

// A runner that sends no inventory gets its copy counted by a late report, unless it is known to keep both copies.
func TestS38NoInventoryComes(t *testing.T) {
	for keepsBoth, want := range map[bool]placement.Phase{false: placement.Ready, true: placement.Pulling} {
		r, old, fresh := replacing(t, EndingInterrupted)
		r.report("a", false, fresh)
		if keepsBoth {
			r.inventory("a", old, fresh)
		}
		r.pass(pulls.AnswerWait)
		r.report("a", false, fresh)
		r.replacement(old, keepsBoth, want)
	}
}

// An inventory that was taken before a copy was complete does not make the state forget that copy. The node is asked
// for a later one, also if it is working on an earlier request.
func TestS38WaitingCopyAndLateInventory(t *testing.T) {
	r, old, fresh := replacing(t, EndingInterrupted)
	v := r.m.View()
	r.report("a", false, fresh)
	r.do(&Report{
		Node: "a", Lineage: v.Lineage, Incarnation: v.Node("a").Incarnation, Revision: v.Revision,
		Inventory: true, Items: []placement.ReportItem{old},
	})
	r.wantsInventory(true)
	if from := r.m.View().Tasks("a").InventoryFrom; from <= v.Revision {
		t.Errorf("an inventory of revision %d would do, but the copy was complete only after %d", from, v.Revision)
	}
}

// Inventories that keep listing both copies restart the wait for the next one, but do not extend the deadline.
func TestS38DiscardNeverComes(t *testing.T) {
	r, old, fresh := replacing(t, EndingInterrupted)
	r.inventory("a", old, fresh)
	deadline := r.is("x").Moves[0].Deadline
	r.pass(time.Minute)
	r.inventory("a", old, fresh)
	if got, since := r.is("x").Moves[0].Deadline, r.holder("x", "a").Since; got != deadline || since != r.m.View().Now {
		t.Errorf("the deadline is %v, want %v; the wait began at %v, want %v", got, deadline, since, r.m.View().Now)
	}
}

// timesOut lets the move of x to a reach its deadline.
func (r *rig) timesOut() {
	r.Helper()
	r.pass(r.m.View().Config.MoveDeadline)
	timeout := r.callOff("x", "a")
	timeout.Decision.Reason.Name = placement.ReasonDeadline
	r.do(timeout)
	if !r.is("x").BackedOff("a", r.now) {
		r.Fatal("the move has not timed out")
	}
}

// A late discard ends the back-off from a node whose copy was complete, but not from one whose pull was stuck.
func TestS38DiscardEndsBackoff(t *testing.T) {
	for _, complete := range []bool{true, false} {
		r, old, fresh := replacing(t, EndingInterrupted)
		if complete {
			r.inventory("a", old, fresh)
		}
		r.timesOut()
		r.report("a", false, placement.ReportItem{Chain: "x", Epoch: old.Epoch, Phase: placement.ReportDropped})
		if backsOff := r.is("x").BackedOff("a", r.now); backsOff == complete {
			t.Errorf("the copy is complete: %t; the chain backs off: %t", complete, backsOff)
		}
	}
}

// A node that times out after the discard is at fault. The drop of some other copy does not end that back-off.
func TestS38OtherDropKeepsBackoff(t *testing.T) {
	r, old, fresh := replacing(t, EndingInterrupted)
	r.inventory("a", old, fresh)
	r.report("a", false, placement.ReportItem{Chain: "x", Epoch: old.Epoch, Phase: placement.ReportDropped})
	r.timesOut()
	other := placement.ReportItem{Chain: "x", Epoch: fresh.Epoch - 1, Phase: placement.ReportReady}
	r.inventory("a", other, fresh)
	other.Phase = placement.ReportDropped
	r.report("a", false, other)
	if !r.is("x").BackedOff("a", r.now) {
		t.Error("the back-off has ended")
	}
}

// A complete copy uses no move budget while it waits, so that a slow or failing discard delays no other chain.
func TestS38WaitingCopyUsesNoBudget(t *testing.T) {
	r, _, fresh := replacing(t, EndingInterrupted)
	if !Booked(&r.is("x").Moves[0]) {
		t.Fatal("the pull uses no budget")
	}
	r.report("a", false, fresh)
	if Booked(&r.is("x").Moves[0]) {
		t.Error("the complete copy still uses the budget")
	}
}

// A runner that polls rarely may repeat a report, with a new size, before it has seen the request for an inventory.
func TestS38RequestIsNotSeenYet(t *testing.T) {
	r, old, fresh := replacing(t, EndingInterrupted)
	v := r.m.View()
	r.report("a", false, fresh)
	r.pass(pulls.AnswerWait)
	r.do(&Report{
		Node: "a", Lineage: v.Lineage, Incarnation: v.Node("a").Incarnation, Revision: v.Revision,
		Items: []placement.ReportItem{fresh},
	})
	r.replacement(old, false, placement.Pulling)
}

// A chain adopts the new copy after its move was called off. The old one is discarded then, because an external
// runner is not told which to adopt. Without a new copy beside it, the old one stays.
func TestS38AdoptionDiscardsReplacedCopy(t *testing.T) {
	for _, ending := range []Ending{EndingInterrupted, EndingAborted} {
		r, old, fresh := replacing(t, ending)
		r.do(r.callOff("x", "a"))
		r.inventory("a", old)
		r.keeps(true)

		r.inventory("a", fresh, old)
		r.replacement(old, true, placement.Pulling)
		if v := r.m.View(); !v.Adopts("a", "x") || len(v.ReplacedCopies("a", "x")) != 1 {
			t.Errorf("%s: want an adoption that waits for the old copy: %+v", ending, v.Tasks("a"))
		}
	}
}

// An upload that was never committed may share the epoch of the unsaved copy. It is kept, so no discard can be sent for
// that epoch, and the new copy does not wait for one.
func TestS38ReplacedCopySharesItsEpoch(t *testing.T) {
	type copies struct{ old, upload, fresh placement.ReportItem }
	for name, steps := range map[string]func(*rig, copies){
		"the upload is listed before the pull ends": func(r *rig, c copies) {
			r.inventory("a", c.old, c.upload)
			r.report("a", false, c.fresh)
		},
		"the upload is listed with the new copy": func(r *rig, c copies) {
			r.report("a", false, c.fresh)
			r.inventory("a", c.old, c.upload, c.fresh)
			r.wantsInventory(true)
			r.inventory("a", c.old, c.upload, c.fresh)
		},
		"the upload is listed after the discard": func(r *rig, c copies) {
			r.report("a", false, c.old, c.fresh)
			r.inventory("a", c.old, c.upload, c.fresh)
			r.report("a", false, c.old, c.fresh)
		},
		"the new copy is adopted": func(r *rig, c copies) {
			r.do(r.callOff("x", "a"))
			r.inventory("a", c.old, c.upload, c.fresh)
			r.ready("x", "a")
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, ending := range []Ending{EndingInterrupted, EndingAborted} {
				r, old, fresh := replacing(t, ending)
				upload := old
				upload.SHA256 = strings.Repeat("b", 64)
				upload.Staged = true
				steps(r, copies{old, upload, fresh})
				r.replacement(old, false, placement.Ready)
				kept := placement.Kept{Chain: "x", Epoch: old.Epoch, SHA256: upload.SHA256}
				if got := r.m.View().Tasks("a").Keep; !slices.Equal(got, []placement.Kept{kept}) {
					t.Errorf("%s: a must keep %+v, want only the upload", ending, got)
				}
			}
		})
	}
}

// A kept copy with an epoch of its own does not stop the discard of the unsaved one, so the new copy waits.
func TestS38ReplacedCopyBesideAnotherEpoch(t *testing.T) {
	r, old, fresh := replacing(t, EndingInterrupted)
	other := old
	other.Epoch--
	other.SHA256 = strings.Repeat("b", 64)
	for range 2 {
		r.inventory("a", other, old, fresh)
		r.replacement(old, true, placement.Pulling)
	}
}

// No inventory is needed if the report of a complete copy also tells of the old one.
func TestS38OneReportTellsOfBothCopies(t *testing.T) {
	as := func(item placement.ReportItem, phase placement.ReportPhase) placement.ReportItem {
		item.Phase = phase
		return item
	}
	t.Run("side by side", func(t *testing.T) {
		r, old, fresh := replacing(t, EndingInterrupted)
		r.report("a", false, old, fresh)
		r.replacement(old, true, placement.Pulling)
		r.wantsInventory(false)
		r.report("a", false, as(old, placement.ReportDropped), fresh)
		r.replacement(old, false, placement.Ready)
		r.wantsInventory(false)
	})
	t.Run("in place", func(t *testing.T) {
		r, old, fresh := replacing(t, EndingInterrupted)
		r.report("a", false, as(old, placement.ReportLost), fresh)
		r.replacement(old, false, placement.Ready)
		if r.m.View().HasUnlisted("a", "x") {
			t.Error("the replaced copy is still listed")
		}
	})
	t.Run("deleted unasked", func(t *testing.T) {
		r, old, fresh := replacing(t, EndingInterrupted)
		r.report("a", false, fresh, as(old, placement.ReportDropped))
		r.replacement(old, false, placement.Ready)
		r.wantsInventory(false)
	})
	t.Run("discarded after the pull", func(t *testing.T) {
		r, old, fresh := replacing(t, EndingInterrupted)
		r.report("a", false, old, fresh)
		r.report("a", false, fresh, as(old, placement.ReportDropped))
		r.replacement(old, false, placement.Pulling) // the runner may have deleted both copies
		r.wantsInventory(true)
	})
	t.Run("sizes before a slow inventory", func(t *testing.T) {
		r, old, fresh := replacing(t, EndingInterrupted)
		r.report("a", false, fresh)
		r.pass(pulls.AnswerWait)
		before := r.m.View().Revision
		r.report("a", false, old, fresh)
		if listed := r.m.View().Node("a").Listed; listed <= before {
			t.Errorf("an inventory of revision %d would do, but the discard came after %d", listed, before)
		}
		r.replacement(old, true, placement.Pulling)

		deadline := r.is("x").Moves[0].Deadline
		r.pass(time.Minute)
		r.report("a", false, old, fresh)
		r.replacement(old, true, placement.Pulling)
		if got := r.is("x").Moves[0].Deadline; got != deadline {
			t.Errorf("a repeated report has moved the deadline from %v to %v", deadline, got)
		}
	})
	t.Run("the new copy has failed", func(t *testing.T) {
		r, old, fresh := replacing(t, EndingInterrupted)
		r.report("a", false, old, as(fresh, placement.ReportFailed))
		r.keeps(true)
	})
	t.Run("of other copies", func(t *testing.T) {
		for _, phase := range []placement.ReportPhase{placement.ReportReady, placement.ReportLost} {
			r, old, fresh := replacing(t, EndingInterrupted)
			otherChain := placement.ReportItem{Chain: "y", Epoch: old.Epoch, Phase: phase}
			otherEpoch := placement.ReportItem{Chain: "x", Epoch: fresh.Epoch + 1, Phase: phase}
			r.report("a", false, otherChain, otherEpoch, fresh)
			r.replacement(old, false, placement.Pulling)
			r.wantsInventory(true)
		}
	})
}

// The revision changes once when the answer about a waiting copy is overdue, but not for a pull that takes as long.
func TestS38OverdueAnswerIsNews(t *testing.T) {
	for complete, want := range map[bool]int{true: 1, false: 0} {
		r, _, fresh := replacing(t, EndingInterrupted)
		if complete {
			r.report("a", false, fresh)
		}
		before, due := r.m.View().Revision, r.now.Add(pulls.AnswerWait)
		for range 50 {
			r.pass(300 * time.Millisecond)
			if r.now < due && r.m.View().Revision != before {
				t.Fatalf("the revision has changed %v early", due.Sub(r.now))
			}
		}
		var got []Change
		r.m.View().ChangedSince(before, func(c Change) bool {
			got = append(got, c)
			return true
		})
		if len(got) != want || (want > 0 && got[0].ID != "a") {
			t.Errorf("the copy is complete: %t; the changes are %+v, want %d of node a", complete, got, want)
		}
	}
}

// An evict-first move has lost its victim, so it keeps its budget until the new copy counts.
func TestS38WaitingEvictionKeepsBudget(t *testing.T) {
	r := leaving(t, "a", "b", "c")
	r.releases(EndingInterrupted)
	r.ready("x", "b")
	r.do(NewPutChain("x", placement.Spec{Desired: 2, Owned: true}))
	r.do(r.assign("x", "c"))
	r.ready("x", "c")
	r.pass(time.Hour) // the cooldown ends
	r.do(r.evict(placement.CauseBalance, "x", "c", "a"))
	r.report("c", false, placement.ReportItem{Chain: "x", Epoch: r.holder("x", "c").Epoch, Phase: placement.ReportDropped})
	target := r.assign("x", "a")
	target.Decision.Move = r.is("x").Moves[0].ID
	r.do(target)
	r.ready("x", "a")
	if m := &r.is("x").Moves[0]; m.Phase != placement.MovePulling || !Booked(m) {
		t.Errorf("want a move that waits, and uses the budget: %+v", m)
	}
}

// A restore or recovery ends the move of a waiting copy. Neither copy counts then, and both stay as orphans.
func TestS38RestoreWhileCopyWaits(t *testing.T) {
	for _, recovers := range []bool{false, true} {
		r, old, fresh := replacing(t, EndingInterrupted)
		r.report("a", false, fresh)
		r.restores(r.bytes(), recovers)
		r.inventory("b")
		r.inventory("a", old, fresh)
		r.wants("x", "b:ready")
		if v := r.m.View(); v.OrphanCount() != 2 || len(v.Tasks("a").Discard) != 0 {
			t.Errorf("want two orphans and no discard: %+v", v.unlisted.all())
		}
	}
}
