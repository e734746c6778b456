package cluster

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// joinOnly is an option for start: the node joins a cluster and never bootstraps one.
func joinOnly(c *Config) { c.BootstrapExpect = 0 }

// A fourth node that knows one seed must join. After three voters it gets no vote,
// because an even number gains nothing; with a fifth node, both vote.
//
//race:sample
func TestJoin(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		w.settle(3)
		w.start(4, 0, func(c *Config) { c.Join = []string{"10.0.0.2:7400"} })
		leader := w.settle(4)
		advance(time.Minute)
		if got := w.voters(leader); len(got) != 3 {
			t.Errorf("voters of four servers: %v", got)
		}
		w.start(5, 0, joinOnly)
		w.start(6, 0, joinOnly)
		w.settle(6)
		w.until("five of six vote", 2*time.Minute, func() bool { return len(w.voters(w.lead())) == 5 })
		advance(time.Minute)
		if got := w.voters(w.lead()); len(got) != 5 {
			t.Errorf("voters of six servers: %v", got)
		}
	})
}

// A voter whose disk was wiped and that restarts with the same node id must not be
// admitted while its old instance may be alive. Its old vote must be removed first, and
// it must vote again only after it has caught up (docs/internals/rules.md#s14).
func TestWipedNodeRejoins(t *testing.T) {
	t.Run("same address", func(t *testing.T) { inBubble(t, wipedNodeRejoins()) })
	t.Run("another address", func(t *testing.T) {
		inBubble(t, wipedNodeRejoins(func(c *Config) { c.Listen = strings.Replace(c.Listen, ":7400", ":7999", 1) }))
	})
}

func wipedNodeRejoins(change ...func(*Config)) func(*testing.T, *world) {
	return func(t *testing.T, w *world) {
		w.startAll(3, 3)
		leader := w.settle(3)
		w.write("a")
		wiped := w.follower(leader)
		before := wiped.node.member.Instance()
		wiped.kill()
		if err := os.RemoveAll(wiped.cfg.DataDir); err != nil {
			t.Fatal(err)
		}
		wiped.runner.wipe()
		w.start(int(wiped.name[1]-'0'), 3, change...)
		w.until("the wiped node is let in", 2*time.Minute, func() bool { return wiped.node.member.ClusterID() != "" })
		for _, s := range w.lead().node.Status().Servers {
			if s.Instance == before {
				t.Fatal("the wiped node was let in before its old server was out")
			}
		}
		w.until("the new instance is in the state", time.Minute, func() bool {
			n := w.lead().nodeRecord(wiped.name)
			return n.Instance == wiped.node.member.Instance() && n.State == placement.NodeAlive
		})
		if wiped.node.member.Instance() == before {
			t.Fatal("the wiped node has its old instance")
		}
		w.settle(3)
		w.until("three vote again", time.Minute, func() bool { return len(w.voters(w.lead())) == 3 })
	}
}

// A wiped voter must not vote. While its old vote cannot be removed because there is no
// quorum, it must accept no raft stream, so that it cannot elect a leader that lacks an
// acknowledged write (docs/internals/rules.md#s14).
func TestWipedNodeDoesNotVote(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		leader := w.settle(3)
		b := w.follower(leader)
		c := w.other(leader, b)
		w.net.Partition([]string{c.name})
		w.write("acked") // only on leader and b
		leader.kill()
		b.kill()
		if err := os.RemoveAll(b.cfg.DataDir); err != nil {
			t.Fatal(err)
		}
		w.net.Heal()
		w.start(int(b.name[1]-'0'), 3)
		for began := time.Now(); time.Since(began) < 2*time.Minute; advance(50 * time.Millisecond) {
			if l := w.leader(); l != nil {
				t.Fatalf("%s leads, elected by a wiped voter; it lacks the acknowledged write: %v", l.name, l.node.View().Chain("acked") == nil)
			}
		}
	})
}

// A second data directory with the id of a live node must be refused with a reason,
// without affecting the first one.
func TestDuplicateNodeID(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		leader := w.settle(3)
		first := w.follower(leader)
		index := first.nodeRecord(first.name).Incarnation
		w.start(4, 0, joinOnly, func(c *Config) { c.Node = placement.NodeID(first.name) })
		advance(2 * time.Minute)
		if got := w.members["n4"].node.member.ClusterID(); got != "" {
			t.Errorf("the second %s was admitted to cluster %s", first.name, got)
		}
		if n := w.lead().nodeRecord(first.name); n.Instance != first.node.member.Instance() || n.Incarnation != index || n.State != placement.NodeAlive {
			t.Errorf("the first %s was disturbed: %+v", first.name, n)
		}
		for _, s := range w.lead().node.Status().Servers {
			if s.Instance == first.node.member.Instance() && !s.Voter || s.Instance == w.members["n4"].node.member.Instance() {
				t.Errorf("the raft configuration was changed: %+v", s)
			}
		}
		if len(w.voters(w.lead())) != 3 {
			t.Errorf("voters: %v", w.voters(w.lead()))
		}
		w.logs.mu.Lock()
		defer w.logs.mu.Unlock()
		if !strings.Contains(w.logs.text.String(), string(placement.NodeIDTaken)) {
			t.Error("the refused node does not say why")
		}
	})
}

// A voter must not leave while another one is down, because the last would have no majority.
func TestLeaveKeepsMajority(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		w.settle(3)
		w.makeLeader(w.members["n1"])
		w.members["n3"].kill()
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if err := w.members["n2"].node.Leave(ctx); err == nil || !strings.Contains(err.Error(), "majority") {
			t.Errorf("leave: %v", err)
		}
		w.write("after")
		w.start(3, 3)
		w.settle(3)
		if err := w.members["n2"].node.Leave(ctx); err != nil {
			t.Errorf("leave with all voters: %v", err)
		}
	})
}

// A node that leaves must be removed from raft, and its state must be "left". A leader
// must transfer leadership first.
//
//race:sample
func TestLeave(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		for range 2 {
			leaver := w.leaderOrWait()
			ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
			if err := leaver.node.Leave(ctx); err != nil {
				t.Fatal(err)
			}
			cancel()
			leaver.stop()
			w.until("the leaver is out", time.Minute, func() bool {
				l := w.leader()
				if l == nil {
					return false
				}
				for _, s := range l.node.Status().Servers {
					if s.Instance == leaver.node.member.Instance() {
						return false
					}
				}
				return l.nodeRecord(leaver.name).State == placement.NodeLeft
			})
			w.write("after-" + placement.ChainID(leaver.name))
		}
	})
}

// A node that an operator removes must also be removed from raft.
func TestRemovedNodeLeavesRaft(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		leader := w.settle(3)
		gone := w.follower(leader)
		gone.kill()
		w.until("it is dead", time.Minute, func() bool { return w.lead().nodeRecord(gone.name).State == placement.NodeDead })
		results, err := w.lead().node.Propose(t.Context(), fsm.Op{Actor: "test", Reason: "test", Body: &fsm.RemoveNode{Node: placement.NodeID(gone.name)}})
		if err != nil || !results[0].OK() {
			t.Fatal(results, err)
		}
		w.until("two servers are left", time.Minute, func() bool { return len(w.lead().node.Status().Servers) == 2 })
		w.write("after")
		w.start(int(gone.name[1]-'0'), 3) // it asks to join again
		w.settle(3)
		w.until("three vote again", time.Minute, func() bool { return len(w.voters(w.lead())) == 3 })
	})
}

// A node that restarts at another address without seeds must be reachable there, although
// no leader can announce the address: electing one needs its vote. Then the raft
// configuration must be updated.
func TestAddressChange(t *testing.T) {
	sweep.ChangesAddresses(t)
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		leader := w.settle(3)
		moved := w.follower(leader)
		moved.kill()
		w.write("a")
		leader.kill()
		w.start(int(moved.name[1]-'0'), 3, func(c *Config) {
			c.Listen, c.Join = strings.Replace(c.Listen, ":7400", ":7999", 1), []string{c.Listen}
		})
		w.write("b")
		w.until("the configuration has the new address", time.Minute, func() bool {
			l := w.leader()
			if l == nil {
				return false
			}
			for _, s := range l.node.Status().Servers {
				if s.Address == moved.cfg.Listen && s.Voter {
					return true
				}
			}
			return false
		})
		w.until("it has caught up", time.Minute, func() bool { return moved.node.View().Chain("b") != nil })
	})
}

// follower returns a running node that is not the leader.
func (w *world) follower(leader *member) *member { return w.other(leader, leader) }

func (w *world) other(a, b *member) *member {
	for _, name := range []string{"n1", "n2", "n3"} {
		if m := w.members[name]; m != a && m != b {
			return m
		}
	}
	w.t.Fatal("no third node")
	return nil
}

func (w *world) leaderOrWait() *member {
	w.until("a leader that everybody knows", time.Minute, func() bool {
		l := w.leader()
		return l != nil && w.alive(l) > 1
	})
	return w.leader()
}
