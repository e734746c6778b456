package fsm

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// advances reports that the copy of a chain on a node has one more byte.
func (r *rig) advances(id placement.ChainID, n placement.NodeID) {
	h := r.holder(id, n)
	done := moveTo(r.is(id), n, h.Epoch).BytesDone + 1
	r.report(n, false, placement.ReportItem{Chain: id, Epoch: h.Epoch, Phase: placement.ReportPulling, BytesDone: done})
}

func (r *rig) overdue(id placement.ChainID) bool { return r.m.View().Overdue(&r.is(id).Moves[0]) }

// S35: a copy that has not begun waits for its turn as long as its node works on another. One that has begun and
// stopped is stuck, and so are all if the node does nothing. Older levels must not change.
func TestS35WaitingIsNoFailure(t *testing.T) {
	for _, level := range []int{feature.Steady - 1, feature.Steady} {
		r := newRigAt(t, level, "a", "b", "c")
		for _, id := range []placement.ChainID{"running", "waiting", "stopped", "elsewhere"} {
			r.chain(id, spec(2), "a")
		}
		r.do(r.assign("running", "b"))
		r.do(r.assign("waiting", "b"))
		r.do(r.assign("stopped", "b"))
		r.do(r.assign("elsewhere", "c"))
		r.advances("stopped", "b")
		for range 5 {
			r.pass(6 * time.Minute)
			r.advances("running", "b")
		}
		if r.overdue("waiting") != (level < feature.Steady) || !r.overdue("stopped") || !r.overdue("elsewhere") {
			t.Errorf("level %d: overdue are waiting %v, stopped %v, elsewhere %v",
				level, r.overdue("waiting"), r.overdue("stopped"), r.overdue("elsewhere"))
		}
		r.pass(10 * time.Minute)
		if !r.overdue("waiting") {
			t.Errorf("level %d: the copy still waits, although its node does nothing", level)
		}
	}
}

// S35: a copy that has begun waits if it has to give way to a more urgent one. A finished copy is progress, too.
func TestS35InterruptedCopyWaits(t *testing.T) {
	r := newRig(t, "a", "b")
	r.chain("stopped", spec(2), "a")
	r.chain("balance", spec(1), "a")
	r.chain("repair", spec(2), "a")
	r.do(r.assign("stopped", "b"))
	r.do(r.move(placement.CauseBalance, "balance", "a", "b"))
	r.advances("stopped", "b")
	r.advances("balance", "b")
	r.pass(11 * time.Minute)
	r.do(r.assign("repair", "b"))
	r.ready("repair", "b")
	if !r.overdue("stopped") || r.overdue("balance") {
		t.Errorf("overdue are the repair %v, the balance move %v", r.overdue("stopped"), r.overdue("balance"))
	}
}
