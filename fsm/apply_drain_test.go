package fsm

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// The state must remember what a node had when its drain began: through a new deadline, a
// restart of the node, and until the drain is cancelled. A level 2 state must not have it.
func TestDrainBegan(t *testing.T) {
	for _, level := range []int{2, 3} {
		r := newRigAt(t, level, "a", "b")
		r.chain("x", spec(1), "a")
		r.do(&SetEligibility{"a", placement.Draining, time.Hour})
		want := placement.Drain{}
		if level >= 3 {
			want = placement.Drain{Began: r.now, Copies: 1}
		}
		r.pass(time.Minute)
		r.do(&SetEligibility{"a", placement.Draining, 2 * time.Hour})
		r.start("a", "disk-a", "run-2")
		n := r.m.View().Node("a")
		if n.Drain != want || n.Eligibility != placement.Draining || n.DrainDeadline != r.now.Add(2*time.Hour) {
			t.Errorf("level %d: after a restart the node has %+v, %s until %v; want %+v", level, n.Drain, n.Eligibility, n.DrainDeadline, want)
		}
		r.do(&SetEligibility{"a", placement.Cordoned, 0})
		if n := r.m.View().Node("a"); n.Drain != (placement.Drain{}) {
			t.Errorf("level %d: a cancelled drain left %+v", level, n.Drain)
		}
	}
}

// From feature level 3 on, a drain must also end as drained if the last copies leave without a report of
// the node: after the deadline, or because the node is dead and its lost copies have been replaced.
func TestDrainEndsLate(t *testing.T) {
	for level, want := range map[int][2]placement.Eligibility{
		2: {placement.DrainFailed, placement.Draining},
		3: {placement.Drained, placement.Drained},
	} {
		r := newRigAt(t, level, "a", "b", "c")
		r.chain("x", spec(1), "a")
		r.do(&SetEligibility{"a", placement.Draining, time.Minute})
		r.do(r.move(placement.CauseDrain, "x", "a", "b"))
		r.pass(time.Minute)
		r.ready("x", "b")
		r.dropped("x", "a")
		if got := r.m.View().Node("a").Eligibility; got != want[0] {
			t.Errorf("level %d: after the deadline, an empty node is %s, want %s", level, got, want[0])
		}
		r = newRigAt(t, level, "a", "b", "c")
		r.chain("x", spec(2), "a", "b")
		r.do(&SetEligibility{"a", placement.Draining, 0})
		r.loses("a")
		r.do(r.assign("x", "c"))
		r.ready("x", "c")
		r.do(r.drop("x", "a"))
		if got := r.m.View().Node("a").Eligibility; got != want[1] {
			t.Errorf("level %d: a dead node without copies is %s, want %s", level, got, want[1])
		}
	}
}

// A drain must copy first, and must leave as many live copies as desired even if min_ready
// allows fewer. Before level 3, it need not.
func TestDrainKeepsDesiredCopies(t *testing.T) {
	for _, level := range []int{2, 3} {
		r := newRigAt(t, level, "a", "b", "c", "d")
		r.chain("x", placement.Spec{Desired: 3, MinReady: 1}, "a", "b", "c")
		r.do(&SetEligibility{"a", placement.Draining, 0})
		if level >= 3 {
			r.refuses(placement.BelowMinReady, r.evict(placement.CauseDrain, "x", "a", "d"))
		}
		r.do(r.move(placement.CauseDrain, "x", "a", "d"))
		r.observe("c", placement.NodeSuspect)
		r.ready("x", "d")
		if level < 3 {
			r.wants("x", "a:dropping b:ready c:ready d:ready drain(a→d dropping)")
			continue
		}
		r.wants("x", "a:ready b:ready c:ready d:ready drain(a→d waiting)")
		r.refuses(placement.BelowMinReady, r.ends(placement.KindComplete, "x", placement.ReasonTargetReady))
		r.observe("c", placement.NodeAlive)
		r.do(r.ends(placement.KindComplete, "x", placement.ReasonTargetReady))
	}
}

// From feature level 3 on, balance moves into a node must not keep a drain waiting: it may open one more.
func TestDrainBesideBalance(t *testing.T) {
	for _, level := range []int{2, 3} {
		r := newRigAt(t, level, "a", "b", "c")
		r.configure(func(c *placement.Config) { c.NodeMovesInMax = 1 })
		r.chain("x", spec(1), "a")
		r.chain("y", spec(1), "b")
		r.chain("z", spec(1), "b")
		r.pass(time.Hour)
		r.do(r.move(placement.CauseBalance, "x", "a", "c"))
		r.do(&SetEligibility{"b", placement.Draining, 0})
		if level < 3 {
			r.refuses(placement.BudgetNode, r.move(placement.CauseDrain, "y", "b", "c"))
			continue
		}
		r.do(r.move(placement.CauseDrain, "y", "b", "c"))
		r.refuses(placement.BudgetNode, r.move(placement.CauseDrain, "z", "b", "c"))
	}
}
