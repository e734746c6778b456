package fsm

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/placement"
)

func (r *rig) condition(n placement.NodeID, kind placement.ConditionKind, why string) *SetCondition {
	return &SetCondition{Node: n, Incarnation: r.m.View().Node(n).Incarnation, Kind: kind, Why: why}
}

// A condition must keep its beginning when its cause changes, and outlast a restart and a snapshot. The cause
// of a state must end with that state.
func TestConditions(t *testing.T) {
	r := newRigAt(t, placement.ConditionsLevel, "a", "b")
	r.do(r.condition("a", placement.ConditionSlowLink, "first"))
	began := r.m.View().Now
	r.pass(time.Second)
	r.do(r.condition("a", placement.ConditionSlowLink, "second"))
	want := []placement.Condition{{Kind: placement.ConditionSlowLink, Why: "second", Since: began}}
	for _, recovers := range []func(){func() { r.observe("a", placement.NodeAlive) }, func() { r.start("a", "disk-a", "run-2") }} {
		r.do(r.condition("a", placement.ConditionFailing, "read-only"))
		r.observe("a", placement.NodeSick)
		if n := r.m.View().Node("a"); n.Condition(placement.ConditionFailing) == nil || !n.Slow() {
			t.Errorf("the sick node has %v", n.Conditions)
		}
		recovers()
		if diff := cmp.Diff(want, r.m.View().Node("a").Conditions); diff != "" {
			t.Errorf("after it has recovered (-want +got):\n%s", diff)
		}
	}
	standby := r.announce("c", "disk-c", "run-1")
	standby.NonVoter, standby.FeatureLevel = true, placement.ConditionsLevel
	r.do(standby)
	back, err := ReadSnapshot(bytes.NewReader(golden(t, "snapshot-8", r.bytes())))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, back.Node("a").Conditions); diff != "" || !back.Node("c").NonVoter {
		t.Errorf("restored: non-voter %t, conditions (-want +got):\n%s", back.Node("c").NonVoter, diff)
	}
	r.do(r.condition("a", placement.ConditionSlowLink, ""))
	if left := r.m.View().Node("a").Conditions; left != nil {
		t.Errorf("it has ended, but the node has %v", left)
	}
}

// A condition that is invalid, stale or too new for the cluster must be refused. Any text can be made valid.
func TestConditionsRefused(t *testing.T) {
	r := newRigAt(t, placement.ConditionsLevel, "a")
	r.refuses(placement.Invalid, r.condition("a", "tired", "why"))
	r.refuses(placement.UnknownNode, &SetCondition{Node: "b", Kind: placement.ConditionName})
	r.refuses(placement.StaleEpoch, &SetCondition{Node: "a", Kind: placement.ConditionName})
	for _, why := range []string{"two\nlines", "\xff", strings.Repeat("é", placement.WhyMax)} {
		r.refuses(placement.Invalid, r.condition("a", placement.ConditionName, why))
		r.do(r.condition("a", placement.ConditionName, placement.CleanWhy(why)))
	}
	old := newRigAt(t, placement.ConditionsLevel-1, "a")
	old.refuses(placement.Unsupported, old.condition("a", placement.ConditionName, "why"))
}

// The conditions of channels must be refused as earlier builds refuse them, until all servers know them.
func TestChannelConditionsNeedTheirLevel(t *testing.T) {
	for _, kind := range []placement.ConditionKind{"gossip", "raft", "calls"} {
		r := newRigAt(t, 11, "a")
		r.refuses(placement.Invalid, r.condition("a", kind, "why"))
		r = newRigAt(t, 12, "a")
		r.do(r.condition("a", kind, "why"))
	}
}
