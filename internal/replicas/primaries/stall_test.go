package primaries_test

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// starved returns a world whose primary n1 has no replica connected. n3 is further than n2.
func starved(t *testing.T, copies, acks int) *world {
	t.Helper()
	w := serving(t, copies, acks)
	w.said["c"]["n1"].Lags = nil
	if s := w.said["c"]["n3"]; s != nil {
		s.Position = &placement.Position{Token: s.Position.Token, Offset: 110}
	}
	return w
}

// successorAfter returns to whom the primary has been asked to yield after a time.
func (w *world) successorAfter(d time.Duration) nodeID {
	w.plan()
	w.pass(d)
	w.plan()
	return w.view().Owner("c").To
}

// R5: a primary that reaches none of its replicas yields, and does not win again with its higher position.
func TestStalledPrimaryIsReplaced(t *testing.T) {
	w := starved(t, 3, 1)
	if to := w.successorAfter(w.view().LeaseTTL() - 1); to != "" {
		t.Fatalf("it yields to %s before a lease has passed", to)
	}
	if to := w.successorAfter(1); to != "n3" {
		t.Fatalf("it yields to %q, want n3", to)
	}
	w.said["c"]["n1"].Serving = false
	w.plan()
	w.release("c", false)
	w.seal(120, "n1")
	w.seal(110, "n3")
	w.expectPrimary("") // n2 may have a write that n3 lacks
	w.seal(100, "n2")
	w.expectPrimary("n3")
}

// A new primary that gets no replica is replaced too, but later, and each one in a row later still: its
// replicas may be in a full sync.
func TestNewPrimariesGetEverMoreTime(t *testing.T) {
	w := serving(t, 3, 1)
	for _, leases := range []int{3, 6, 12} {
		o := w.view().Owner("c")
		w.seal(100, "n1", "n2", "n3")
		w.say("c", o.Node, placement.Standing{Position: &placement.Position{Token: o.Token}, Leads: o.Token})
		if to := w.successorAfter(time.Duration(leases)*w.view().LeaseTTL() - 1); to != "" {
			t.Fatalf("it yields to %s before %d leases have passed", to, leases)
		}
		to := w.successorAfter(1)
		if to == "" {
			t.Fatalf("it stays for more than %d leases", leases)
		}
		w.release("c", false)
		w.seal(100, "n1", "n2", "n3")
		w.seal(120, o.Node)
		w.expectPrimary(to)
	}
	w.follow("c", nil)
	w.plan()
	w.said["c"][w.view().Owner("c").Node].Lags = nil
	if w.successorAfter(w.view().LeaseTTL()) == "" {
		t.Error("the time stays long after a primary has confirmed writes")
	}
}

// If the replicas do not seal, a primary that has stalled is better than none.
func TestStalledPrimaryIsLastResort(t *testing.T) {
	w := starved(t, 3, 1)
	w.successorAfter(time.Minute)
	w.release("c", false)
	w.seal(120, "n1")
	w.expectWait(2 * time.Second)
	w.expectPrimary("n1")
}

// A primary stays if it confirms writes, or if another would do no better.
func TestNoStall(t *testing.T) {
	for name, c := range map[string]struct {
		copies, acks int
		change       func(*world)
	}{
		"no acks":              {3, 0, func(*world) {}},
		"one replica":          {2, 1, func(*world) {}},
		"too few for two acks": {3, 2, func(*world) {}},
		"a replica confirms":   {3, 1, func(w *world) { w.follow("c", map[nodeID]time.Duration{"n2": time.Hour}) }},
		"a replica is silent":  {3, 1, func(w *world) { w.silent["n2"] = w.Clock }},
		"a replica fails":      {3, 1, func(w *world) { w.said["c"]["n2"].Error = "hangs" }},
		"a replica is empty":   {3, 1, func(w *world) { w.lose("n2") }},
	} {
		t.Run(name, func(t *testing.T) {
			w := starved(t, c.copies, c.acks)
			c.change(w)
			if to := w.successorAfter(time.Minute); to != "" {
				t.Errorf("the primary yields to %s", to)
			}
		})
	}
}

// Replicas that lag but get on, as under a bulk load, are no reason for a hand-over.
func TestSlowReplicasAreNoStall(t *testing.T) {
	w := serving(t, 3, 1)
	w.follow("c", map[nodeID]time.Duration{"n2": time.Minute, "n3": time.Minute})
	for range 10 {
		at := *w.said["c"]["n2"].Position
		at.Offset++
		w.said["c"]["n2"].Position = &at
		if to := w.successorAfter(w.view().LeaseTTL() - 1); to != "" {
			t.Fatalf("the primary yields to %s", to)
		}
	}
	if w.successorAfter(1) != "n2" {
		t.Error("the primary stays, although its replicas have stopped")
	}
}
