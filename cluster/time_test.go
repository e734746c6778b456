package cluster

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// All nodes are paused together for 10 min while one is down. The leader must resume as
// leader, cluster time may advance by only 2 s for the pause, and no copy may count as
// lost before it has been unreachable for the repair delay (docs/internals/rules.md#s13).
func TestPauseMakesTimersLonger(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		paused := new(pausedClock)
		w.startAll(3, 3, paused.on)
		leader := w.settle(3)
		results, err := leader.node.Propose(t.Context(), fsm.Op{Actor: "test", Reason: "test", Body: fsm.NewPutChain("a", placement.Spec{Desired: 3, Weight: 1e6, Policy: placement.PolicyEager})})
		if err != nil || !results[0].OK() {
			t.Fatal(results, err)
		}
		w.until("three live copies", time.Minute, func() bool { v := leader.node.View(); return v.LiveCount(v.Chain("a")) == 3 })
		gone := w.follower(leader)
		gone.kill()
		w.until("it is dead", time.Minute, func() bool { return leader.nodeRecord(gone.name).State == placement.NodeDead })
		before := leader.node.View().Now
		paused.add(10 * time.Minute)
		advance(5 * time.Second)
		if moved := leader.node.View().Now.Sub(before); moved < 2*time.Second || moved > 8*time.Second {
			t.Errorf("cluster time moved on by %v in a pause of 10 min and 5 s more", moved)
		}
		lost := func() bool { return leader.node.View().Chain("a").Holder(placement.NodeID(gone.name)).Lost }
		if lost() {
			t.Error("a copy is lost because the leader was paused")
		}
		w.until("the copy is lost after the repair delay", 2*time.Minute, lost)
		n := leader.nodeRecord(gone.name)
		if waited := leader.node.View().Now.Sub(n.Unreachable); waited < time.Minute {
			t.Errorf("the copy was lost after %v", waited)
		}
	})
}

// While a timer runs, cluster time must advance although every leader lives only for 4 s
// (docs/internals/rules.md#s13).
func TestTimeGoesOnThroughElections(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		leader := w.settle(3)
		// After a configuration change, chains may wait for a cooldown.
		cfg := placement.DefaultConfig()
		cfg.Cooldown *= 2
		results, err := leader.node.Propose(t.Context(), fsm.Op{Actor: "test", Reason: "test", Body: fsm.NewPutConfig(cfg)})
		if err != nil || !results[0].OK() {
			t.Fatal(results, err)
		}
		before, began := w.lead().node.View().Now, time.Now()
		for range 10 {
			advance(4 * time.Second)
			leader := w.leaderOrWait()
			leader.kill()
			w.start(int(leader.name[1]-'0'), 3)
			w.leaderOrWait()
		}
		passed, moved := time.Since(began), w.lead().node.View().Now.Sub(before)
		if moved < passed/2 {
			t.Errorf("cluster time moved on by %v in %v", moved, passed)
		}
	})
}
