package fsm

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// zoned returns a cluster of the nodes a1, a2, b1 and c1 in the zones a, b and c. a1, b1 and c1
// have the chain x.
func zoned(t *testing.T) *rig {
	r := newRig(t, "a1", "a2", "b1", "c1")
	for _, n := range []placement.NodeID{"a1", "a2", "b1", "c1"} {
		r.zone(n, string(n[:1]))
	}
	r.chain("x", spec(3), "a1", "b1", "c1")
	return r
}

func stop(n placement.NodeID) *StartMaintenance {
	return &StartMaintenance{n, 15 * time.Minute, []placement.NodeID{"a1", "b1", "c1"}}
}

func (r *rig) absent(n placement.NodeID, want bool) {
	r.Helper()
	if got := r.m.View().Node(n).Absent(); got != want {
		r.Errorf("node %s is in maintenance: %t, want %t", n, got, want)
	}
}

// The copies of a node in maintenance stay: they are not lost however long the node is away,
// nothing replaces them, and nothing new is placed on the node. Maintenance ends when the node
// is back and has confirmed its copies.
func TestS26CopiesStay(t *testing.T) {
	r := zoned(t)
	r.do(stop("b1"))
	r.chain("y", spec(2), "a1")
	r.refuses(placement.IneligibleTarget, r.assign("y", "b1"))
	r.pass(time.Second)
	r.absent("b1", true)
	r.observe("b1", placement.NodeSuspect)
	r.loses("b1")
	r.pass(10 * time.Minute)
	r.do(&MarkCopiesLost{"b1", r.m.View().Node("b1").Incarnation})
	if h := r.holder("x", "b1"); h.Lost {
		t.Errorf("the copy on b1 is lost during its maintenance: %+v", h)
	}
	r.refuses(placement.OverReplicated, r.assign("x", "a2"))

	r.start("b1", "disk-b1", "run-2")
	r.pass(time.Second)
	r.absent("b1", true) // its copies are unconfirmed
	r.inventory("b1")
	r.pass(time.Second)
	r.absent("b1", false)
	if n := r.m.View().Node("b1"); len(n.Falls) > 0 {
		t.Errorf("the restart counts as a failure: %v", n.Falls)
	}
}

// A node that stays away for longer than announced counts as one that has just failed, and one
// that never went away leaves maintenance at its time.
func TestS26TimeIsOver(t *testing.T) {
	r := zoned(t)
	r.do(stop("b1"))
	r.observe("b1", placement.NodeDead)
	r.pass(15 * time.Minute)
	r.absent("b1", false)
	lose := &MarkCopiesLost{"b1", r.m.View().Node("b1").Incarnation}
	r.do(lose)
	if r.holder("x", "b1").Lost {
		t.Error("the copy is lost without a repair delay")
	}
	r.pass(r.m.View().Config.RepairDelay)
	r.do(lose)
	if !r.holder("x", "b1").Lost {
		t.Error("the copy is not lost after the repair delay")
	}

	r = zoned(t)
	r.do(stop("b1"))
	r.pass(15*time.Minute - time.Second)
	r.absent("b1", true)
	r.pass(time.Second)
	r.absent("b1", false)
}

// If two operators want to stop a node each, only one of them may, unless the nodes are in one
// zone. Every chain must keep its floor, and a majority of the voters must be left.
func TestS26OnlyWhatMayStop(t *testing.T) {
	r := zoned(t)
	r.do(stop("a1"))
	r.refuses(placement.CannotStop, stop("b1"))
	r.do(stop("a2"))
	r.do(&EndMaintenance{"a1"})
	r.do(&EndMaintenance{"a2"})

	r.observe("c1", placement.NodeSuspect)
	r.refuses(placement.CannotStop, stop("a1")) // x would have one live copy, and one voter would be left
	r.do(NewPutChain("x", placement.Spec{Desired: 3, MinReady: 1}))
	r.refuses(placement.CannotStop, stop("a1")) // one voter would be left
	only := stop("a1")
	only.Voters = []placement.NodeID{"b1"}
	r.do(only)
	r.refuses(placement.Invalid, &StartMaintenance{Node: "a1", For: time.Minute})
	r.refuses(placement.Invalid, &StartMaintenance{Node: "a1", Voters: only.Voters})
	r.refuses(placement.UnknownNode, stop("nobody"))
}

// A voluntary drop must not count on the copies of a node in maintenance, which may stop at
// any moment.
func TestS26DropsDoNotCountAbsentCopies(t *testing.T) {
	r := zoned(t)
	r.chain("y", placement.Spec{Desired: 3, MinReady: 1}, "a1", "b1")
	r.do(NewPutChain("y", placement.Spec{Desired: 3, MinReady: 1, Require: []string{"zone!=b"}}))
	r.do(stop("a1"))
	r.refuses(placement.LastCopy, r.evict(placement.CauseConstraint, "y", "b1", "c1"))
	r.do(&EndMaintenance{"a1"})
	r.do(r.evict(placement.CauseConstraint, "y", "b1", "c1"))
}

// Nodes in maintenance do not cause a repair pause when they stop. If they are all still away
// when the time is over, they do.
func TestS26RepairPause(t *testing.T) {
	r := zoned(t)
	r.do(NewPutChain("x", placement.Spec{Desired: 3, MinReady: 1}))
	r.do(stop("a1"))
	r.do(stop("a2"))
	r.observe("a1", placement.NodeDead)
	r.observe("a2", placement.NodeDead)
	r.observe("b1", placement.NodeSuspect) // it alone is no reason
	if p := r.m.View().RepairPause; p != nil {
		t.Errorf("repair is paused for nodes in maintenance: %+v", p)
	}
	r.observe("b1", placement.NodeAlive)
	r.pass(15 * time.Minute)
	if r.m.View().RepairPause == nil {
		t.Error("repair is not paused, although a whole zone is away")
	}
}

// A node that is pulling when it stops may go on when it is back.
func TestS26PullsWait(t *testing.T) {
	r := zoned(t)
	r.chain("y", spec(2), "a1")
	r.do(r.assign("y", "b1"))
	r.refuses(placement.CannotStop, stop("a1")) // it has the only live copy
	r.do(NewPutChain("y", spec(3)))
	r.do(r.assign("y", "c1"))
	r.ready("y", "c1")
	r.refuses(placement.CannotStop, stop("a1"))
	r.do(stop("b1"))
	r.pass(14 * time.Minute)
	r.refuses(placement.StaleDecision, r.ends(placement.KindCallOff, "y", placement.ReasonDeadline))
	r.pass(time.Minute)
	if m := r.is("y").Moves[0]; m.Deadline <= r.m.View().Now {
		t.Errorf("the move to b1 is overdue as soon as its maintenance is over: %+v", m)
	}
}

// Content is accepted only if enough disks have it without the nodes in maintenance, which may
// stop at any moment.
func TestS26ContentDoesNotCountAbsentCopies(t *testing.T) {
	r := zoned(t)
	r.do(stop("a1"))
	r.refuses(placement.TooFewHolders, r.stored("x", 1, "a1", "b1"))
	r.do(r.stored("x", 1, "a1", "b1", "c1"))
	r.do(NewPutChain("x", placement.Spec{Desired: 3, MinReady: 1}))
	r.do(r.stored("x", 2, "a1", "b1"))
}
