package fsm

import (
	"bytes"
	"slices"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// replaceCopy lets the node of a copy of x die, and repairs the chain on another. It returns the copy, which the state
// has forgotten.
func (r *rig) replaceCopy(on, with placement.NodeID) placement.ReportItem {
	r.Helper()
	item := r.hashlessCopyOn(on)
	r.loses(on)
	r.do(r.assign("x", with))
	r.ready("x", with)
	r.do(r.drop("x", on))
	return item
}

func (r *rig) giveUp(nodes ...placement.NodeID) {
	r.Helper()
	for _, node := range nodes {
		r.observe(node, placement.NodeDead)
		r.do(&RemoveNode{Node: node, AllowDataLoss: true})
	}
}

// newGivenUpRig returns a cluster in which the data of x was given up. It also returns the copy on the dead node a.
func newGivenUpRig(t *testing.T, level int) (*rig, placement.ReportItem) {
	t.Helper()
	r := newRigAt(t, level, "a", "b", "c", "d", "e", "f")
	r.chain("x", spec(2), "a", "b")
	old := r.replaceCopy("a", "c")
	r.giveUp("b", "c")
	return r, old
}

// The chain has begun empty. The old copy is no replica of the new data, and no surplus either.
func TestS38GivenUpDataIsKept(t *testing.T) {
	for _, test := range []struct {
		level   int
		holders []placement.NodeID
		want    CopyVerdict
	}{
		{Level, []placement.NodeID{"d"}, CopyWait},
		{Level, []placement.NodeID{"d", "e"}, CopyWait},
		{feature.GivenUp - 1, []placement.NodeID{"d"}, CopyAdopt}, // an old log must replay as before
		{feature.GivenUp - 1, []placement.NodeID{"d", "e"}, CopyDiscard},
	} {
		r, old := newGivenUpRig(t, test.level)
		r.chain("x", spec(2), test.holders...)
		if err := r.m.Restore(bytes.NewReader(r.bytes())); err != nil {
			t.Fatal(err)
		}
		r.wantVerdictOnReturn("a", old, test.want)
	}
}

// The old copy does not stand in for the new data, when the last copy of that is in danger.
func TestS38GivenUpDataIsNotCurrent(t *testing.T) {
	r, old := newGivenUpRig(t, Level)
	r.chain("x", spec(1), "d")
	current := r.hashlessCopyOn("d")
	r.wantVerdictOnReturn("a", old, CopyWait)
	r.observe("d", placement.NodeDead)
	r.refuses(placement.LastCopy, &RemoveNode{Node: "d"})

	r.observe("d", placement.NodeAlive)
	r.report("d", true) // one inventory misses the copy
	r.wantVerdictOnReturn("a", old, CopyWait)
	r.wantVerdictOnReturn("d", current, CopyAdopt)
}

// A copy of the new data that returns is surplus, as in any chain.
func TestS38CopyAfterGivenUpDataIsSurplus(t *testing.T) {
	r, _ := newGivenUpRig(t, Level)
	r.chain("x", spec(2), "d", "e")
	r.wantVerdictOnReturn("d", r.replaceCopy("d", "f"), CopyDiscard)
}

// The old copy returns before the chain has begun empty. It is the chain's data again, even after the state has
// forgotten the adoption.
func TestS38GivenUpDataIsTakenBack(t *testing.T) {
	r, old := newGivenUpRig(t, Level)
	r.wantVerdictOnReturn("a", old, CopyAdopt)
	r.report("a", true) // one inventory misses the copy
	r.loses("a")
	r.wantVerdictOnReturn("a", old, CopyAdopt)
}

// A deletion covers the old copy, too.
func TestS38GivenUpDataOfDeletedChain(t *testing.T) {
	r, old := newGivenUpRig(t, Level)
	r.chain("x", spec(1), "d")
	r.do(&PurgeChain{Chain: "x"})
	r.wantVerdictOnReturn("a", old, CopyDiscard)
}

// A chain with the same id was deleted before. Its copy is not the data that was given up.
func TestS38GivenUpDataOfChainCreatedAgain(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d", "e")
	r.chain("x", spec(2), "a", "b")
	deleted := r.replaceCopy("a", "c")
	r.do(&PurgeChain{Chain: "x"})
	r.chain("x", spec(1), "d")
	r.giveUp("d")
	r.chain("x", spec(1), "e")
	r.wantVerdictOnReturn("a", deleted, CopyDiscard)
}

// A surplus copy is still on its disk when all others are lost. The order to discard it does not stand, and no new copy
// may overwrite it.
func TestS38SurplusCopyOutlivesGivenUpData(t *testing.T) {
	for begunEmpty, want := range map[bool]CopyVerdict{false: CopyAdopt, true: CopyWait} {
		r := newRig(t, "a", "b", "c", "d")
		r.chain("x", spec(2), "a", "b")
		surplus := r.replaceCopy("a", "c")
		r.wantVerdictOnReturn("a", surplus, CopyDiscard)
		r.observe("a", placement.NodeDead)
		r.giveUp("b", "c")
		if begunEmpty {
			r.chain("x", spec(1), "d")
		}
		r.observe("a", placement.NodeAlive)
		if orders := r.m.View().Tasks("a").Discard; len(orders) > 0 {
			t.Errorf("node a must discard %v", orders)
		}
		if r.try(r.assign("x", "a")).OK() {
			t.Error("node a gets a new copy")
		}
		r.wantVerdictOnReturn("a", surplus, want)
	}
}

// The new data is given up as well. The node with the old copy is asked for it, but a purge stands.
func TestS38DataIsGivenUpAgain(t *testing.T) {
	for purged, want := range map[bool]CopyVerdict{false: CopyAdopt, true: CopyDiscard} {
		r, old := newGivenUpRig(t, Level)
		r.chain("x", spec(1), "d")
		r.wantVerdictOnReturn("a", old, CopyWait)
		if purged {
			r.do(&PurgeOrphan{Node: "a", Chain: "x"})
		}
		r.giveUp("d")
		if !r.m.View().Tasks("a").WantInventory {
			t.Error("node a is not asked for its inventory")
		}
		r.wantVerdictOnReturn("a", old, want)
	}
}

// A snapshot from before the loss brings back a chain whose data is not given up.
func TestS38RestoreUndoesGivingUp(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.chain("x", spec(2), "a", "b")
	old := r.replaceCopy("a", "c")
	saved := r.bytes()
	r.giveUp("b", "c")
	r.restoreFrom(saved)
	if (UnlistedCopy{Node: "a", Chain: "x", Epoch: old.Epoch}).isGivenUp(r.is("x")) {
		t.Error("the old copy counts as given up")
	}
}

// A runner may list a copy without its hash, if it has no task for the chain. And a chain may lose its last copy in a
// built-in store, while a runner has the data.
func TestS38GivenUpDataOfOtherKinds(t *testing.T) {
	for name, prepare := range map[string]func(*rig){
		"content with a hash": func(r *rig) { r.do(r.stored("x", 1, "b", "c")) },
		"built-in store":      func(r *rig) { r.emptyReady("c") },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "a", "b", "c", "d")
			r.chain("x", spec(2), "a", "b")
			old := r.replaceCopy("a", "c")
			prepare(r)
			r.giveUp("b", "c")
			r.chain("x", spec(1), "d")
			r.wantVerdictOnReturn("a", old, CopyWait)
		})
	}
}

// A dead node had a surplus copy, which it may have erased. The chain does not adopt it, and it does not stand in the
// way of a copy that another node lists.
func TestS38GivenUpDataOnDeadNode(t *testing.T) {
	for isListed, want := range map[bool]string{false: "", true: "e:pulling repair(→e pulling)"} {
		r := newRig(t, "a", "b", "c", "e")
		r.chain("x", spec(2), "a", "b")
		onA := r.replaceCopy("a", "e")
		onE := r.replaceCopy("e", "c")
		r.wantVerdictOnReturn("a", onA, CopyDiscard)
		r.wantVerdictOnReturn("e", onE, CopyDiscard)
		r.observe("a", placement.NodeDead)
		r.giveUp("b", "c")
		if isListed {
			r.report("e", true, onE)
		} else {
			r.report("e", true)
		}
		r.wants("x", want)
	}
}

// Giving data up changes nothing for a known copy whose hash or data ID tells what it has.
func TestS38GivingUpSparesOtherCopies(t *testing.T) {
	for _, other := range []placement.ReportItem{{SHA256: sha(7)}, {Data: "db"}} {
		r := newRig(t, "a", "b", "c")
		r.chain("x", spec(2), "a", "b")
		item := r.replaceCopy("a", "c")
		item.SHA256 = other.SHA256
		item.Data = other.Data
		r.observe("a", placement.NodeAlive)
		r.report("a", true, item)
		before := r.m.View().unlisted.onNode("a", "x")
		r.giveUp("b", "c")
		if after := r.m.View().unlisted.onNode("a", "x"); len(before) != 1 || !slices.Equal(before, after) {
			t.Errorf("the state had %+v, and has %+v", before, after)
		}
	}
}

// Two copies from before the loss may differ. The chain adopts the first that is listed, and keeps the other.
func TestS38GivenUpDataOnTwoNodes(t *testing.T) {
	r := newRig(t, "a", "b", "c", "e")
	r.chain("x", spec(2), "a", "b")
	older := r.replaceCopy("a", "e")
	newer := r.replaceCopy("e", "c")
	r.giveUp("b", "c")
	r.wantVerdictOnReturn("a", older, CopyAdopt)
	r.ready("x", "a")
	r.wantVerdictOnReturn("e", newer, CopyWait)
}

// The node whose copy the chain has taken back gets no such trust after the next loss.
func TestS38TakenBackDataIsGivenUpAgain(t *testing.T) {
	r, old := newGivenUpRig(t, Level)
	r.wantVerdictOnReturn("a", old, CopyAdopt)
	r.ready("x", "a")
	r.do(r.assign("x", "d"))
	r.ready("x", "d")
	old = r.replaceCopy("a", "e")
	r.giveUp("d", "e")
	r.chain("x", spec(1), "f")
	r.wantVerdictOnReturn("a", old, CopyWait)
}

// An older build's restore may have left the record of a copy on a removed node, which cannot be asked.
func TestS38GivenUpDataOnRemovedNode(t *testing.T) {
	r := newRig(t, "a", "b")
	r.chain("x", spec(1), "a")
	stateOf(r.m).unlisted.set(UnlistedCopy{Node: "removed", Chain: "x", Epoch: 1, Verdict: CopyDiscard})
	r.giveUp("a")
	r.chain("x", spec(1), "b")
	r.wants("x", "b:ready")
}

// The last copy is given up while a runner still has the order to drop another. That one is no source, so it must not
// keep the chain from beginning again.
func TestS30GivenUpBesideDroppingCopy(t *testing.T) {
	for _, test := range []struct {
		level           int
		pulling, begins bool
	}{
		{Level, false, true},
		{Level, true, true},
		{feature.GivenUp - 1, false, false}, // an old log must replay as before
	} {
		r := newRigAt(t, test.level, "a", "b", "c", "d")
		r.chain("x", spec(1), "a")
		r.do(r.move(placement.CauseBalance, "x", "a", "b"))
		r.ready("x", "b")
		if test.pulling {
			r.do(NewPutChain("x", spec(2)))
			r.do(r.assign("x", "d"))
		}
		r.giveUp("b")
		if h := r.holder("x", "a"); h.Phase != placement.Dropping {
			t.Errorf("%+v: the copy on a is %+v", test, h)
		}
		r.dropped("x", "a")
		if begins := r.try(r.assign("x", "c")).OK(); begins != test.begins {
			t.Errorf("%+v: the chain begins empty: %t", test, begins)
		}
	}
}

// The last ready copy is given up while an owner whose copy is being dropped has not released the chain. That copy may
// have the last writes, so the chain must not begin empty beside it.
func TestS38GivenUpBesideDroppingOwner(t *testing.T) {
	r := serving(t, "a", "b", "c")
	r.owned("x", "a")
	r.do(r.move(placement.CauseBalance, "x", "a", "b"))
	r.ready("x", "b")
	r.grants("b", "x")
	kept := placement.ReportItem{Chain: "x", Epoch: r.holder("x", "a").Epoch, Phase: placement.ReportKept, Successor: "b"}
	r.report("a", false, kept)
	r.wants("x", "a:ready b:dropping")

	r.giveUp("a")
	r.releases(EndingAborted)
	if orphans := r.m.View().OrphanCount(); orphans != 1 {
		t.Errorf("%d copies are kept, want that of the owner", orphans)
	}
	if r.try(r.assign("x", "c")).OK() {
		t.Error("the chain begins empty")
	}
}
