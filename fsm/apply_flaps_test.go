package fsm

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// flap makes a node suspect, then alive again.
func (r *rig) flap(n placement.NodeID) {
	r.Helper()
	r.observe(n, placement.NodeSuspect)
	r.observe(n, placement.NodeAlive)
}

// eligibility checks a node's eligibility.
func (r *rig) eligibility(n placement.NodeID, want placement.Eligibility, when string) {
	r.Helper()
	if got := r.m.View().Node(n).Eligibility; got != want {
		r.Fatalf("node %s is %s %s, want %s", n, got, when, want)
	}
}

// A node that fails five times within ten minutes is quarantined (docs/internals/rules.md#s18). It
// keeps its copies but gets no new ones until it has been alive for ten minutes. A snapshot
// keeps this state.
func TestFlappingNodeIsQuarantined(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	r.chain("x", placement.Spec{Desired: 2}, "b")
	r.chain("y", placement.Spec{Desired: 1}, "a")
	for range 4 {
		r.flap("a")
		r.pass(2 * time.Minute)
	}
	r.pass(2 * time.Minute) // the first failure is ten minutes ago
	r.flap("a")
	r.eligibility("a", placement.Eligible, "after five falls in more than ten minutes")

	var saved bytes.Buffer
	if _, err := r.m.View().WriteTo(&saved); err != nil {
		t.Fatal(err)
	}
	if err := r.m.Restore(&saved); err != nil {
		t.Fatal(err)
	}
	r.flap("a")
	r.eligibility("a", placement.NodeQuarantined, "after five falls in ten minutes")
	r.eligibility("b", placement.Eligible, "though it never fell")
	r.refuses(placement.IneligibleTarget, r.assign("x", "a"))
	if h := r.holder("y", "a"); h.Phase != placement.Ready {
		t.Errorf("the copy that the quarantined node has is %s", h.Phase)
	}

	r.pass(9 * time.Minute)
	r.flap("a")
	r.pass(9 * time.Minute)
	r.eligibility("a", placement.NodeQuarantined, "nine minutes after its last fall")
	r.observe("a", placement.NodeDead)
	r.pass(time.Hour)
	r.eligibility("a", placement.NodeQuarantined, "while it is dead")
	r.start("a", "disk-a", "run-2")
	r.pass(9 * time.Minute)
	r.eligibility("a", placement.NodeQuarantined, "nine minutes after its return")
	r.pass(time.Minute)
	r.eligibility("a", placement.Eligible, "ten minutes after its return")
	if falls := r.m.View().Node("a").Falls; falls != nil {
		t.Errorf("%d falls are remembered after the quarantine", len(falls))
	}
}

// A process that crashes repeatedly, but returns before any probe fails, also flaps.
func TestCrashLoopIsQuarantined(t *testing.T) {
	r := newRig(t, "a", "b", "c")
	for i := range 5 {
		r.eligibility("a", placement.Eligible, fmt.Sprintf("after %d restarts", i))
		r.start("a", "disk-a", fmt.Sprintf("again-%d", i))
		r.pass(time.Second)
	}
	r.eligibility("a", placement.NodeQuarantined, "after five restarts in five seconds")
}

// Quarantine takes at most a third of the nodes, but at least one: if all flap, the network
// or the leader is the cause. An operator's command overrides and ends it, and clears
// earlier failures.
func TestQuarantineLimits(t *testing.T) {
	r := newRig(t, "a", "b", "c", "d", "e", "f", "g")
	r.do(&SetEligibility{Node: "a", Eligibility: placement.Maintenance})
	for range 2 * flapsMax {
		for _, n := range []placement.NodeID{"a", "b", "c", "d", "e", "f", "g"} {
			r.flap(n)
		}
	}
	r.eligibility("a", placement.Maintenance, "as an operator said")
	r.eligibility("b", placement.NodeQuarantined, "as the first that flapped")
	r.eligibility("c", placement.NodeQuarantined, "as the second of seven")
	r.eligibility("d", placement.Eligible, "as the third of seven")

	r.do(&SetEligibility{Node: "b", Eligibility: placement.Eligible})
	r.do(&SetEligibility{Node: "c", Eligibility: placement.Cordoned})
	r.do(&SetEligibility{Node: "c", Eligibility: placement.Eligible})
	for range flapsMax - 1 {
		r.flap("b")
		r.flap("c")
	}
	r.eligibility("b", placement.Eligible, "as an operator said")
	r.eligibility("c", placement.Eligible, "as an operator said")
	r.flap("c")
	r.eligibility("c", placement.NodeQuarantined, "after five new falls")

	r.do(&SetEligibility{Node: "e", Eligibility: placement.NodeQuarantined})
	r.pass(9 * time.Minute)
	r.eligibility("e", placement.NodeQuarantined, "nine minutes after an operator said so")
	r.pass(time.Minute)
	r.eligibility("e", placement.Eligible, "ten minutes after an operator said so")
}
