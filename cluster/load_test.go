package cluster

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/fsm"
)

// busyMachine makes timers appear to fire late, by moving the clock at each reading.
func busyMachine(late time.Duration) func(*Config) {
	return func(c *Config) {
		began, readings := time.Now(), new(atomic.Int64)
		c.Elapsed = func() time.Duration { return time.Since(began) + time.Duration(readings.Add(1))*late }
	}
}

// A node whose machine is busy must start with a heartbeat that suits its timers, and the
// cluster that it forms must run with that. The timers are 150 ms late.
func TestBusyMachineStartsSlower(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.start(1, 3)
		busy := w.start(2, 3, busyMachine(150*time.Millisecond))
		w.start(3, 3)
		w.until("raft runs", time.Second, func() bool { return busy.node.consensus.Raft() != nil })
		if got := busy.node.consensus.Heartbeat(); got != time.Second {
			t.Errorf("the busy node starts with %v", got)
		}
		w.settle(3)
		for name, m := range w.members {
			if got := m.node.consensus.Heartbeat(); got < time.Second {
				t.Errorf("%s runs with %v", name, got)
			}
		}
	})
}

// A leader that loses its lead before it has changed to a longer heartbeat must do so
// then. Otherwise it would start the next election before the others, win, and lose its
// lead again. It is cut off right after the change is committed.
func TestDeposedLeaderChangesHeartbeat(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		w.settle(3)
		w.until("all run with the usual heartbeat", time.Minute, w.allRun(tuning.Harmless))
		old := w.leader()
		op := fsm.Op{Actor: "test", Reason: "test", Body: &fsm.SetHeartbeat{Timeout: time.Second}}
		if _, err := old.node.Propose(t.Context(), op); err != nil {
			t.Fatal(err)
		}
		for name := range w.members {
			if name != old.name {
				w.net.Cut(old.name, name)
			}
		}
		w.until("the old leader runs with the new heartbeat", time.Minute, func() bool {
			return old.node.consensus.Heartbeat() == time.Second
		})
		w.net.Heal()
		w.until("all run with it", time.Minute, w.allRun(time.Second))
	})
}

// A leader keeps its short heartbeat, so a hiccup that the others would sit out ends its term. The cluster must not
// then wait for their long timeouts, also if it needs each voter that is left.
func TestDeposedLeaderStandsAgain(t *testing.T) {
	for _, oneDown := range []bool{false, true} {
		inBubble(t, func(t *testing.T, w *world) {
			w.startAll(3, 3)
			w.settle(3)
			w.until("all run with the usual heartbeat", time.Minute, w.allRun(tuning.Harmless))
			old := w.leader()
			op := fsm.Op{Actor: "test", Reason: "test", Body: &fsm.SetHeartbeat{Timeout: tuning.Longest}}
			if _, err := old.node.Propose(t.Context(), op); err != nil {
				t.Fatal(err)
			}
			w.until("the followers run with the longest heartbeat", 5*time.Second, func() bool {
				for _, m := range w.members {
					if m != old && m.node.consensus.Heartbeat() != tuning.Longest {
						return false
					}
				}
				return true
			})
			term := old.node.Status().Term
			if oneDown {
				w.follower(old).kill()
			}
			for name := range w.members {
				if name != old.name {
					w.net.Cut(old.name, name)
				}
			}
			w.until("the term has ended", time.Second, func() bool { return !old.node.Status().IsLeader })
			w.net.Heal()
			w.until("it leads again", 2*time.Second, func() bool { return old.node.Status().IsLeader })
			now, running := old.node.Status().Term, old.node.consensus.Heartbeat()
			if now != term+1 || running != tuning.Longest {
				t.Errorf("after term %d, it leads term %d with the heartbeat %v", term, now, running)
			}
		})
	}
}

// A leader that waits for its processors takes longer for all that it measures. That is no reason to hand over, but
// a disk that is much slower still is.
func TestBusyLeaderIsNotSlow(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disk := new(slowDisk)
		busy := w.start(1, 3, disk.on, func(c *Config) { // a timer of 200 ms seems to be 100 ms late
			began := time.Now()
			c.Elapsed = func() time.Duration { return time.Since(began) * 3 / 2 }
		})
		w.start(2, 3)
		w.start(3, 3)
		w.settle(3)
		w.makeLeader(busy)
		term := busy.node.Status().Term
		disk.set(130 * time.Millisecond)
		w.net.Delay("n1", "n2", 80*time.Millisecond)
		w.net.Delay("n1", "n3", 80*time.Millisecond)
		advance(20 * time.Second)
		w.onlyImpaired("")
		if now := w.lead().node.Status().Term; now != term {
			t.Fatalf("term %d, was %d", now, term)
		}
		disk.set(800 * time.Millisecond)
		w.until("another node leads", 15*time.Second, func() bool { return w.lead() != busy })
	})
}

// Disks that suddenly take longer than the leader's lease must slow writes down, and cause no election.
func TestStallingDisksKeepTheLeader(t *testing.T) {
	for _, voters := range []int{3, 5} {
		inBubble(t, func(t *testing.T, w *world) {
			disk := new(slowDisk)
			w.startAll(voters, voters, disk.on)
			term := w.settle(voters).node.Status().Term
			w.until("all run with the usual heartbeat", time.Minute, w.allRun(tuning.Harmless))
			disk.set(700 * time.Millisecond)
			names := w.writes("slow")
			disk.set(0)
			w.until("every write is everywhere", time.Minute, w.haveAll(names))
			if now := w.settle(voters).node.Status().Term; now != term {
				t.Errorf("with %d voters: term %d, was %d", voters, now, term)
			}
		})
	}
}
