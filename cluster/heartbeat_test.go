package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/placement"
)

// slowDisk delays each write below a data directory.
type slowDisk struct{ takes atomic.Int64 }

func (d *slowDisk) set(takes time.Duration) { d.takes.Store(int64(takes)) }

// on is an option for start.
func (d *slowDisk) on(c *Config) {
	c.Gate = func(string) error {
		if takes := time.Duration(d.takes.Load()); takes > 0 {
			wait.Sleep(context.Background(), takes)
		}
		return nil
	}
}

// allRun returns a condition: all running nodes use the given heartbeat and see it as the
// cluster's.
func (w *world) allRun(heartbeat time.Duration) func() bool {
	return func() bool {
		for _, m := range w.members {
			if m.running() && (m.node.consensus.Heartbeat() != heartbeat || m.node.View().Heartbeat.Timeout != heartbeat) {
				return false
			}
		}
		return true
	}
}

// writes creates some chains and returns their ids.
func (w *world) writes(prefix string) (names []placement.ChainID) {
	w.t.Helper()
	for i := range 10 {
		id := placement.ChainID(fmt.Sprintf("%s-%d", prefix, i))
		w.write(id)
		names = append(names, id)
	}
	return names
}

func (w *world) haveAll(names []placement.ChainID) func() bool {
	return func() bool {
		for _, m := range w.members {
			for _, id := range names {
				if m.running() && m.node.View().Chain(id) == nil {
					return false
				}
			}
		}
		return true
	}
}

// When the disks of a majority become slow, all voters must switch at once to a heartbeat that it
// can sustain; the leader comes last, after it has transferred leadership. No write may be lost.
// Once the disks are fast again, the heartbeat must fall after ten minutes. Two disks take 52 ms per
// write, then none.
func TestHeartbeatFollowsDisk(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disk := new(slowDisk)
		w.start(1, 3)
		w.start(2, 3, disk.on)
		w.start(3, 3, disk.on)
		w.settle(3)
		w.until("all run with the shortest heartbeat", time.Minute, w.allRun(tuning.Shortest))
		w.makeLeader(w.members["n1"])
		old := w.leader()
		names := w.writes("before")
		disk.set(52 * time.Millisecond)
		names = append(names, w.writes("slow")...)
		w.until("the followers run with 600 ms", time.Minute, func() bool {
			if old.node.consensus.Heartbeat() == 600*time.Millisecond && (w.members["n2"].node.consensus.Heartbeat() != old.node.consensus.Heartbeat() || w.members["n3"].node.consensus.Heartbeat() != old.node.consensus.Heartbeat()) {
				t.Error("the leader was not the last")
			}
			return w.members["n2"].node.consensus.Heartbeat() == 600*time.Millisecond && w.members["n3"].node.consensus.Heartbeat() == 600*time.Millisecond
		})
		w.until("all run with 600 ms", time.Minute, w.allRun(600*time.Millisecond))
		names = append(names, w.writes("after")...)
		if why := w.lead().node.View().Heartbeat.Reason; !strings.HasSuffix(why, ": its slowest synced writes took 52ms") {
			t.Errorf("the reason is %q", why)
		}
		if w.leader() == old {
			t.Error("the leader did not hand over before its own raft was replaced")
		}
		raised := time.Now()
		disk.set(0)
		w.until("it falls", time.Hour, w.allRun(tuning.Shortest))
		if took := time.Since(raised); took < tuning.LowerAfter {
			t.Errorf("lowered after %v", took)
		}
		w.until("every write is everywhere", time.Minute, w.haveAll(names))
		w.settle(3)
	})
}

// A heartbeat that makes leases longer must end within a minute after the disks have recovered, also
// while a voter is down, and without a failed election. All disks are slow for a few writes.
func TestLongLeaseEndsSoon(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disk := new(slowDisk)
		w.startAll(5, 5, disk.on)
		w.settle(5)
		disk.set(300 * time.Millisecond)
		names := w.writes("slow")
		w.until("all run with the longest heartbeat", time.Minute, w.allRun(tuning.Longest))
		disk.set(0)
		w.follower(w.lead()).kill()
		term := w.lead().node.Status().Term
		w.until("all run with the shortest again", time.Minute, w.allRun(tuning.Shortest))
		if now := w.lead().node.Status().Term; now != term+1 {
			t.Errorf("term %d, was %d: want one hand-over", now, term)
		}
		w.until("every write is everywhere", time.Minute, w.haveAll(names))
	})
}

// A voter whose disk was slow a while ago must not raise the heartbeat when it is needed for a majority.
func TestPastSlownessRaisesNothing(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disk := new(slowDisk)
		w.start(1, 3)
		w.start(2, 3, disk.on)
		w.start(3, 3)
		w.settle(3)
		w.makeLeader(w.members["n1"])
		disk.set(300 * time.Millisecond)
		for range 3 {
			w.writes(time.Now().Format("c-05"))
			advance(time.Second)
		}
		disk.set(0)
		advance(8 * time.Second)
		w.members["n3"].kill()
		advance(5 * time.Second)
		if got := w.lead().node.View().Heartbeat; got.Timeout != tuning.Shortest {
			t.Errorf("the heartbeat is %v", got)
		}
	})
}

// The heartbeat must follow the round trip to the most distant voter, as measured by
// raft's own heartbeats, whoever leads.
func TestHeartbeatFollowsDistance(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.start(1, 3)
		w.start(2, 3)
		w.start(3, 3)
		w.settle(3)
		w.makeLeader(w.members["n1"])
		w.until("all run with the shortest heartbeat", time.Minute, w.allRun(tuning.Shortest))
		w.net.Delay("n1", "n3", 14*time.Millisecond)
		w.until("all run with 300 ms", time.Minute, w.allRun(300*time.Millisecond))
		if why := w.lead().node.View().Heartbeat.Reason; !strings.HasPrefix(why, "n1: a round trip to n3 takes 28") {
			t.Errorf("the reason is %q", why)
		}
	})
}

// A standby must follow the change to a longer heartbeat like a voter. With its old one,
// it would lose its leader between two heartbeats. The voters' disks become slow, and the test
// checks the standby repeatedly.
func TestStandbyKeepsItsLeader(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disk := new(slowDisk)
		w.startAll(3, 3, disk.on)
		w.settle(3)
		standby := w.start(4, 0)
		w.until("the fourth is a standby", time.Minute, func() bool { return len(standby.node.Status().Servers) == 4 && len(w.voters(standby)) == 3 })
		disk.set(300 * time.Millisecond)
		w.writes("slow")
		w.until("all run with the longest heartbeat", time.Minute, w.allRun(tuning.Longest))
		w.until("the standby has a leader", time.Minute, func() bool { return standby.node.consensus.Leader() != nil })
		for looks := range 1000 {
			if advance(10 * time.Millisecond); standby.node.consensus.Leader() == nil {
				t.Fatalf("the standby has no leader at look %d, with a heartbeat of %v", looks, standby.node.consensus.Heartbeat())
			}
		}
	})
}

// The others must not wait for a voter that is down, and must update its heartbeat when
// it returns. After a restart, a node must use the last heartbeat before there is a
// leader. One node is killed, then a disk becomes slow, then all are killed.
func TestHeartbeatOfAbsentVoter(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disk := new(slowDisk)
		w.start(1, 3, disk.on)
		w.start(2, 3)
		w.start(3, 3)
		w.settle(3)
		w.members["n3"].kill()
		disk.set(90 * time.Millisecond)
		w.writes("slow")
		w.until("the two run with 1 s", time.Minute, w.allRun(time.Second))
		w.start(3, 3)
		w.until("the third does, too", time.Minute, w.allRun(time.Second))
		w.settle(3)
		for _, m := range w.members {
			m.kill()
		}
		w.start(1, 3, disk.on)
		w.start(2, 3)
		m := w.start(3, 3)
		w.until("raft runs", time.Minute, func() bool { return m.node.consensus.Raft() != nil })
		if got := m.node.consensus.Heartbeat(); got != time.Second {
			t.Errorf("after a restart raft runs with %v", got)
		}
		w.settle(3)
	})
}

// Nodes with slow disks must bootstrap a cluster and elect a leader: they measure their
// disks and start with the heartbeat that the slowest one needs. The same must work for a
// cluster whose disks became slow while it was stopped, so that its old heartbeat is too
// short for any election. A node that joins must use the cluster's heartbeat.
func TestSlowDisksElect(t *testing.T) {
	for takes, want := range map[time.Duration]time.Duration{
		30 * time.Millisecond: 300 * time.Millisecond, 50 * time.Millisecond: 600 * time.Millisecond, 300 * time.Millisecond: 5 * time.Second,
	} {
		inBubble(t, func(t *testing.T, w *world) {
			disk := new(slowDisk)
			disk.set(takes)
			w.startAll(3, 3, disk.on)
			w.settle(3)
			w.write("x")
			w.until(fmt.Sprintf("all run with %v or more", want), time.Minute, func() bool { return w.lead().node.consensus.Heartbeat() >= want })
			m := w.start(4, 0, disk.on)
			w.settle(4)
			if got := m.node.consensus.Heartbeat(); got < want {
				t.Errorf("the node that joined runs with %v", got)
			}
		})
		inBubble(t, func(t *testing.T, w *world) {
			disk := new(slowDisk)
			w.startAll(3, 3, disk.on)
			w.settle(3)
			w.until("all run with the shortest heartbeat", time.Minute, w.allRun(tuning.Shortest))
			for _, m := range w.members {
				m.kill()
			}
			disk.set(takes)
			w.startAll(3, 3, disk.on)
			w.settle(3)
			w.write("x")
			w.until("all run with a heartbeat that they can sustain", 5*time.Minute, func() bool { return w.lead().node.consensus.Heartbeat() >= want })
		})
	}
}

// A single voter must raise its own heartbeat and keep its state.
func TestHeartbeatOfSingle(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disk := new(slowDisk)
		w.start(1, 1, disk.on)
		w.settle(1)
		names := w.writes("before")
		disk.set(200 * time.Millisecond)
		names = append(names, w.writes("slow")...)
		w.until("it runs with 2.5 s", time.Minute, w.allRun(2500*time.Millisecond))
		advance(2 * time.Minute)
		if !w.allRun(2500 * time.Millisecond)() {
			t.Error("the heartbeat has fallen, although the disk is only idle")
		}
		w.write("after")
		w.until("every write is there", time.Minute, w.haveAll(names))
	})
}

// A fixed profile must determine the heartbeat that a voter requests; the longest one
// applies to all.
func TestHeartbeatOfProfiles(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.start(1, 3)
		w.start(2, 3, func(c *Config) { c.Profile = ProfileWAN })
		w.start(3, 3, func(c *Config) { c.Profile = ProfileLocal })
		w.settle(3)
		w.until("all run with that of wan", time.Minute, w.allRun(2500*time.Millisecond))
		if why := w.lead().node.View().Heartbeat.Reason; !strings.Contains(why, "n2: its profile is wan") && !strings.Contains(why, "elected") {
			t.Errorf("the reason is %q", why)
		}
	})
}

// A probe must wait for another write to the data directory, such as that of a new heartbeat.
// Otherwise a healthy node fails it, and is quarantined after five times.
func TestDiskCheckWaitsForOtherWrites(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disk := new(slowDisk)
		w.start(1, 1, disk.on)
		w.settle(1)
		disk.set(10 * time.Millisecond)
		node, checked := w.lead().node, make(chan error, 2)
		for range cap(checked) {
			go func() { checked <- node.CheckDisk(t.Context()) }()
		}
		for range cap(checked) {
			if err := <-checked; err != nil {
				t.Error(err)
			}
		}
	})
}
