package fsm

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

func (r *rig) relief(id placement.ChainID, from, to placement.NodeID) *Decide {
	d := r.decision(placement.KindOpenMove, placement.CauseBalance, id, from, to)
	d.Relief = true
	return NewDecide(d)
}

// S36: no leader can take more copies off an overloaded node than its round allows. The wait begins when the last
// move has ended, and the next round is twice as large. A snapshot keeps all that.
func TestS36Rounds(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	for i := range 5 {
		r.chain(placement.ChainID(fmt.Sprint("x", i)), spec(1), "a")
	}
	r.do(r.relief("x0", "a", "b"))
	r.pass(5 * time.Minute)
	r.refuses(placement.Cooling, r.relief("x1", "a", "c"))
	r.ready("x0", "b")
	r.pass(time.Minute)
	r.refuses(placement.Cooling, r.relief("x1", "a", "c"))
	saved, err := ReadSnapshot(bytes.NewReader(r.bytes()))
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range []placement.NodeID{"a", "b"} {
		if diff := cmp.Diff(r.m.View().Node(id), saved.Node(id)); diff != "" {
			t.Errorf("node %s (-before +after a snapshot):\n%s", id, diff)
		}
	}
	r.pass(time.Minute)
	r.do(r.relief("x1", "a", "c"))
	r.do(r.relief("x2", "a", "b"))
	r.refuses(placement.Cooling, r.relief("x3", "a", "c"))
	r.do(r.move(placement.CauseBalance, "x3", "a", "c")) // other reasons do not wait
}

// What level 13 has added must not get into an older state.
func TestSteadyNeedsItsLevel(t *testing.T) {
	r := newRigAt(t, feature.Steady-1, "a", "b")
	r.chain("x", spec(1), "a")
	r.refuses(placement.Unsupported, r.relief("x", "a", "b"))
	r.refuses(placement.Unsupported, &SetAverages{[]placement.ChainID{"x"}, []int64{2}, []int64{1}, 50})
	run := r.m.View().Node("a").Incarnation
	r.refuses(placement.Invalid, &SetCondition{"a", run, placement.ConditionOverloaded, "why"})
}
