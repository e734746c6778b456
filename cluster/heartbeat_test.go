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
	"github.com/holdfast-cluster/holdfast/fsm"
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

// allRun returns a condition: all running nodes see the given heartbeat as the cluster's, and all
// but the leader use it.
func (w *world) allRun(heartbeat time.Duration) func() bool {
	return func() bool {
		for _, m := range w.members {
			uses := m.node.consensus.Heartbeat() == heartbeat || m.node.consensus.IsLeader()
			if m.running() && (!uses || m.node.View().Heartbeat.Timeout != heartbeat) {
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

// When the disks of a majority become slow, the followers must switch at once to a heartbeat that it can
// sustain, and back when they are fast again. The leader must stay, and no write may be lost. Two disks take
// 80 ms per write, then none.
//
//race:sample
func TestHeartbeatFollowsDisk(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disk := new(slowDisk)
		w.start(1, 3)
		w.start(2, 3, disk.on)
		w.start(3, 3, disk.on)
		w.settle(3)
		w.until("all run with the usual heartbeat", time.Minute, w.allRun(tuning.Harmless))
		w.makeLeader(w.members["n1"])
		term := w.lead().node.Status().Term
		names := w.writes("before")
		disk.set(80 * time.Millisecond)
		names = append(names, w.writes("slow")...)
		w.until("the followers run with 1 s", time.Minute, w.allRun(time.Second))
		names = append(names, w.writes("after")...)
		if why := w.lead().node.View().Heartbeat.Reason; !strings.HasSuffix(why, ": its slowest synced writes took 80ms") {
			t.Errorf("the reason is %q", why)
		}
		disk.set(0)
		w.until("it falls", time.Minute, w.allRun(tuning.Harmless))
		w.until("every write is everywhere", time.Minute, w.haveAll(names))
		if now := w.settle(3).node.Status().Term; now != term {
			t.Errorf("term %d, was %d", now, term)
		}
	})
}

// setLease sets lease_ttl.
func (w *world) setLease(ttl time.Duration) {
	w.t.Helper()
	node := w.lead().node
	config := node.View().Config
	config.LeaseTTL = ttl
	results, err := node.Propose(w.t.Context(), fsm.Op{Actor: "test", Body: fsm.NewPutConfig(config)})
	if err != nil || !results[0].OK() {
		w.t.Fatal(results, err)
	}
}

// A short lease_ttl must take effect at once, with a heartbeat that suits it. The leader must stay although it was
// elected with a much longer one, and its followers must hear it often enough.
func TestHeartbeatFollowsLease(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disk := new(slowDisk)
		disk.set(200 * time.Millisecond)
		w.startAll(3, 3, disk.on)
		leader := w.settle(3)
		disk.set(0)
		w.until("the followers run with the usual heartbeat", 2*time.Minute, w.allRun(tuning.Harmless))
		if got := leader.node.consensus.Heartbeat(); got < 2*time.Second {
			t.Fatalf("the leader was elected with %v", got)
		}
		term := leader.node.Status().Term
		w.setLease(time.Second)
		w.until("the lease is 1 s", 3*time.Second, func() bool { return leader.node.View().LeaseTTL() == time.Second })
		w.until("the followers run with the shortest heartbeat", 10*time.Second, w.allRun(tuning.Shortest))
		advance(2 * time.Second)
		for range 1000 {
			advance(10 * time.Millisecond)
			for _, m := range w.members {
				if s := m.node.Status(); s.Leader == nil || s.Term != term || s.LastContact > tuning.Shortest/2 {
					t.Fatalf("%s has last heard the leader %v ago:\n%s", m.name, s.LastContact, w.describe())
				}
			}
		}
	})
}

// A heartbeat timeout that is long enough to lengthen leases must be lowered within a minute after the
// disks have recovered, also while a voter is down, and without an election. All disks are slow for a few
// writes.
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
		w.until("all run with the usual one again", time.Minute, w.allRun(tuning.Harmless))
		if now := w.lead().node.Status().Term; now != term {
			t.Errorf("term %d, was %d", now, term)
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
		if got := w.lead().node.View().Heartbeat; got.Timeout != tuning.Harmless {
			t.Errorf("the heartbeat is %v", got)
		}
	})
}

// The heartbeat must follow the round trip to a majority, as measured by raft's own heartbeats.
func TestHeartbeatFollowsDistance(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.start(1, 3)
		w.start(2, 3)
		w.start(3, 3)
		w.settle(3)
		w.makeLeader(w.members["n1"])
		w.until("all run with the usual heartbeat", time.Minute, w.allRun(tuning.Harmless))
		w.net.Delay("n1", "n2", 45*time.Millisecond)
		w.net.Delay("n1", "n3", 45*time.Millisecond)
		w.net.Delay("n2", "n3", 45*time.Millisecond)
		w.until("all run with 1 s", time.Minute, w.allRun(time.Second))
		why := w.lead().node.View().Heartbeat.Reason
		if !strings.HasPrefix(why, "n1: a round trip to n") || !strings.HasSuffix(why, " takes 90ms") {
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
		w.settle(3)
		// A leader keeps its timeout, and n1 hands over because of its disk: n3 must follow.
		w.makeLeader(w.members["n2"])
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
		50 * time.Millisecond:  600 * time.Millisecond,
		80 * time.Millisecond:  time.Second,
		300 * time.Millisecond: 5 * time.Second,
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
			w.until("all run with the usual heartbeat", time.Minute, w.allRun(tuning.Harmless))
			for _, m := range w.members {
				m.kill()
			}
			disk.set(takes)
			w.startAll(3, 3, disk.on)
			w.settle(3)
			w.write("x")
			w.until("all run with a heartbeat that they can sustain", 5*time.Minute, func() bool {
				agreed := w.lead().node.View().Heartbeat.Timeout
				return agreed >= want && w.allRun(agreed)()
			})
		})
	}
}

// A single voter must raise the heartbeat of the cluster, from which its leases follow.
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
