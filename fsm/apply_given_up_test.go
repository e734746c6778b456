package fsm

import (
	"bytes"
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

// A deletion covers the old copy, too, and leaves no record of the loss.
func TestS38GivenUpDataOfDeletedChain(t *testing.T) {
	r, old := newGivenUpRig(t, Level)
	r.chain("x", spec(1), "d")
	r.do(&PurgeChain{Chain: "x"})
	r.wantVerdictOnReturn("a", old, CopyDiscard)
	if n := r.m.View().versions.byChain.Len(); n != 0 {
		t.Errorf("%d chains have a history", n)
	}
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

// A surplus copy is still on its disk when all others are lost. The order to discard it does not stand.
func TestS38SurplusCopyOutlivesGivenUpData(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.chain("x", spec(2), "a", "b")
	surplus := r.replaceCopy("a", "c")
	r.wantVerdictOnReturn("a", surplus, CopyDiscard)
	r.giveUp("b", "c")
	r.wantVerdictOnReturn("a", surplus, CopyAdopt)
}

// Epochs of two clusters cannot be compared, so the record of the loss ends when another cluster's state is restored.
func TestS38GivenUpDataOfAnotherOrigin(t *testing.T) {
	other := newRig(t, "a")
	other.chain("x", spec(1), "a")
	item := other.hashlessCopyOn("a")
	r, _ := newGivenUpRig(t, Level)
	d := &disks{rig: r}
	d.restoreOver(snapshotOf(other, "other"), r.m.View().ClusterID)
	if r.m.View().versions.isGivenUp(UnlistedCopy{Chain: "x", Epoch: item.Epoch}) {
		t.Error("the copy of the restored chain counts as given up")
	}
}

// Only a runner's data without a hash needs a record of its loss.
func TestS38NoRecordOfOtherLosses(t *testing.T) {
	for name, prepare := range map[string]func(*rig){
		"an empty chain in the built-in store": func(r *rig) { r.emptyReady("a") },
		"a runner's content with a hash":       func(r *rig) { r.do(r.stored("x", 1, "a")) },
	} {
		r := newRig(t, "a", "b")
		r.chain("x", spec(1), "a")
		prepare(r)
		r.giveUp("a")
		if epoch := r.m.View().versions.of("x").givenUpEpoch; epoch != 0 || r.is("x").EverReady {
			t.Errorf("%s: the recorded epoch is %d, and the chain is %+v", name, epoch, r.is("x"))
		}
	}
}
