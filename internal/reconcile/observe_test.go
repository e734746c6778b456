package reconcile

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A node's state must follow from probes and gossip: one failed probe makes it suspect;
// without gossip, three failures over 2 s make it dead; with gossip, failures over
// sick_after make it sick. A sick node must need three successful probes.
func TestVerdict(t *testing.T) {
	failing := func(times int, span time.Duration) Probed {
		return Probed{Seen: true, Failures: times, firstFailed: 1, lastFailed: 1 + placement.Time(span), Why: "x"}
	}
	good := func(times int) Probed { return Probed{Seen: true, Successes: times} }
	const alive, suspect, sick, dead, left = placement.NodeAlive, placement.NodeSuspect, placement.NodeSick, placement.NodeDead, placement.NodeLeft
	for _, c := range []struct {
		name    string
		is      placement.NodeState
		seen    Probed
		gossips bool
		want    placement.NodeState
	}{
		{"never probed", dead, Probed{}, true, dead},
		{"one failure", alive, failing(1, 0), true, suspect},
		{"one failure, gossip gone", alive, failing(1, 0), false, suspect},
		{"three failures too close", suspect, failing(3, time.Second), false, suspect},
		{"two failures far apart", suspect, failing(2, time.Minute), false, suspect},
		{"both kinds", suspect, failing(3, 2*time.Second), false, dead},
		{"both kinds at once", alive, failing(3, 2*time.Second), false, dead},
		{"gossip holds", suspect, failing(5, 9*time.Second), true, suspect},
		{"gossip holds for long", suspect, failing(10, 10*time.Second), true, sick},
		{"sick and then gone", sick, failing(10, 10*time.Second), false, dead},
		{"dead stays dead", dead, failing(10, time.Minute), true, dead},
		{"back", dead, good(1), true, alive},
		{"suspect answers", suspect, good(1), true, alive},
		{"answers without gossip", dead, good(1), false, alive},
		{"sick answers twice", sick, good(2), true, sick},
		{"sick answers three times", sick, good(3), true, alive},
		{"left", left, failing(10, time.Minute), false, left},
		{"left and answering", left, good(9), true, left},
	} {
		if got := nextState(&placement.Node{State: c.is}, c.seen, c.gossips, 10*time.Second); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

// Evidence must not count for another incarnation, nor after the clock has discarded
// time: what the leader observed before it was paused does not show that a node was
// unreachable.
func TestEvidenceIsForgotten(t *testing.T) {
	r := newLeaseRig()
	for range 3 {
		r.pass(time.Second)
		r.failProbe()
	}
	if seen := r.Probes.Of(r.node); !seen.isUnreachable() {
		t.Errorf("three failures over 2 s are not conclusive: %+v", seen)
	}
	began := r.at
	r.pause()
	if r.Probes.Of(r.node).isUnreachable() {
		t.Error("failures from before a pause convince")
	}
	if r.Probes.Failed(r.node, began, "down", true) {
		t.Error("a probe that began before a pause counts")
	}
	r.failProbe()
	if seen := r.Probes.Of(r.node); seen.Failures != 1 || seen.isUnreachable() {
		t.Errorf("after a pause the count goes on: %+v", seen)
	}
	if seen := r.Probes.Of(&placement.Node{ID: "a", Incarnation: process + 1}); seen.Seen || seen.Failures != 0 {
		t.Errorf("evidence counts for the next process: %+v", seen)
	}
	r.Probes.Succeeded(r.node, Progress{Index: 5})
	if seen := r.Probes.Of(r.node); seen.Failures != 0 || seen.Index != 5 {
		t.Errorf("a good probe leaves %+v", seen)
	}
}

// The copies on a dead node must be marked as lost after the repair delay, but the leader must not
// search all of them after each probe of any node.
func TestCopiesAreSearchedRarely(t *testing.T) {
	r := newLeaseRig()
	r.node.State, r.node.Unreachable = placement.NodeDead, seconds(100)
	c := &placement.Chain{ID: "c", Spec: new(placement.Spec), Holders: []placement.Holder{{Node: "a", Phase: placement.Ready}}}
	v := &r.view
	v.Chains = placement.TableOf(map[placement.ChainID]*placement.Chain{"c": c})
	v.Usages = placement.TableOf(map[placement.NodeID]placement.Usage{})
	v.Held = placement.TableOf(map[placement.NodeID]placement.ChainSet{"a": placement.TableOf(map[placement.ChainID]struct{}{"c": {}})})
	lost := func() bool {
		r.failProbe()
		return r.observe(v, r.at) != nil
	}
	for range 3 {
		r.pass(lostCopySearchInterval)
		if lost() {
			t.Error("lost before the repair delay")
		}
	}
	r.pass(v.Config.RepairDelay)
	if !lost() {
		t.Error("not lost after the repair delay")
	}
	r.pass(lostCopySearchInterval / 2)
	if lost() {
		t.Errorf("searched again %v later", lostCopySearchInterval/2)
	}
}
