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

func (r *rig) scored(id placement.ChainID, from, to placement.NodeID) *Decide {
	d := r.decision(placement.KindOpenMove, placement.CauseBalance, id, from, to)
	d.ScoredBy = "scorer heat"
	return NewDecide(d)
}

// S36: with evict_share, no leader can take more from a node for a user's score than its share, or give another node
// more. Rounds do not grow, and a snapshot keeps them.
func TestS36Shares(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d")
	config := r.m.View().Config
	config.EvictShare = 0.25
	r.do(NewPutConfig(config))
	for i := range 8 {
		r.chain(placement.ChainID(fmt.Sprint("x", i)), spec(1), "a")
	}
	r.chain("y", spec(1), "d")
	r.do(r.scored("x0", "a", "b"))
	r.do(r.scored("x1", "a", "c"))
	r.refuses(placement.Cooling, r.scored("x2", "a", "b"))
	r.do(r.scored("y", "d", "b"))
	r.pass(5 * time.Minute)
	r.refuses(placement.Cooling, r.scored("x2", "a", "c")) // the moves have not ended
	for id, to := range map[placement.ChainID]placement.NodeID{"x0": "b", "x1": "c", "y": "b"} {
		r.ready(id, to)
	}
	saved, err := ReadSnapshot(bytes.NewReader(r.bytes()))
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range []placement.NodeID{"a", "b"} {
		if diff := cmp.Diff(r.m.View().Node(id), saved.Node(id)); diff != "" {
			t.Errorf("node %s (-before +after a snapshot):\n%s", id, diff)
		}
	}
	if flows := saved.Flows(saved.Now); len(flows) != 4 || flows[0].Lost != 2 || flows[0].Had != 8 || flows[1].Got != 2 {
		t.Errorf("the flows in a snapshot are %+v", flows)
	}
}

// What level 14 has added to decisions and the configuration must not get into an older state.
func TestPacedNeedsItsLevel(t *testing.T) {
	r := newRigAt(t, feature.Paced-1, "a", "b")
	r.chain("x", spec(1), "a")
	r.refuses(placement.Unsupported, r.scored("x", "a", "b"))
	config := r.m.View().Config
	config.EvictShare = 0.25
	r.do(NewPutConfig(config))
	if share := r.m.View().Config.EvictShare; share != 0 {
		t.Errorf("evict_share is %v", share)
	}
}
