package fsm

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A running node can be removed once it is drained, but not at level 7, whose logs must replay as before.
func TestRunningNodeIsRemovedOnceDrained(t *testing.T) {
	r := newRigAt(t, placement.ConditionsLevel-1, "a", "b")
	r.chain("x", spec(1), "a")
	r.do(&SetEligibility{Node: "a", Eligibility: placement.Draining})
	r.do(&SetEligibility{Node: "b", Eligibility: placement.Draining})
	r.eligibility("b", placement.Drained, "without copies")
	r.refuses(placement.NodeNotEmpty, &RemoveNode{Node: "b"})
	r.do(&RaiseLevel{placement.ConditionsLevel})
	r.refuses(placement.NodeNotEmpty, &RemoveNode{Node: "a", AllowDataLoss: true})
	r.do(&RemoveNode{Node: "b"})
	if r.m.View().Node("b") != nil {
		t.Error("node b is still a member")
	}
}

// A node that was announced as a non-voter below feature level 8 must announce itself again when the level
// rises.
func TestNonVoterIsRecordedFromLevel8(t *testing.T) {
	r := newRigAt(t, placement.ConditionsLevel-1)
	a := r.announce("a", "disk-a", "run-1")
	a.NonVoter, a.FeatureLevel = true, Level
	recorded := func(want bool, when string) {
		t.Helper()
		if v := r.m.View(); a.AtLevel(v.FeatureLevel).RecordedIn(v.Node("a")) != want {
			t.Errorf("%s: recorded is %v", when, !want)
		}
	}
	r.do(a)
	recorded(true, "at level 7")
	r.do(&RaiseLevel{placement.ConditionsLevel})
	recorded(false, "after the level has risen")
	r.do(a)
	recorded(true, "after another announcement")
}
