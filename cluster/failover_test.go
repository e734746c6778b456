package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// When the leader is killed, another node must lead in a higher term, have all
// acknowledged writes and accept new ones. The killed node must return with a new
// incarnation.
//
//race:sample
func TestLeaderKilled(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		old := w.settle(3)
		w.write("before")
		term, incarnation := old.node.Status().Term, old.nodeRecord(old.name).Incarnation
		old.kill()
		w.until("a new leader", 10*time.Second, func() bool { l := w.leader(); return l != nil && l.node.Status().Term > term })
		w.write("after")
		leader := w.leader()
		for _, id := range []placement.ChainID{"before", "after"} {
			if leader.node.View().Chain(id) == nil {
				t.Errorf("chain %s is not in the new leader's state", id)
			}
		}
		w.until("the killed node is dead", 30*time.Second, func() bool { return leader.nodeRecord(old.name).State == placement.NodeDead })
		w.start(int(old.name[1]-'0'), 3)
		w.settle(3)
		if got := w.lead().nodeRecord(old.name).Incarnation; got <= incarnation {
			t.Errorf("incarnation after a restart: got %d, want above %d", got, incarnation)
		}
	})
}

// A node that is stopped during startup must stop cleanly, without an error.
func TestStoppedAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		m := w.start(1, 1)
		m.stop()
		if m.err != nil {
			t.Errorf("Run returned %v", m.err)
		}
	})
}

// A leader that is stopped must transfer leadership: another node accepts writes within a
// tenth of the heartbeat timeout, and cluster time does not go back.
//
//race:sample
func TestGracefulStop(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		old := w.settle(3)
		w.write("before")
		advance(900 * time.Millisecond)
		reached := old.node.DecideInput(old.node.View()).Now
		began := time.Now()
		go old.cancel()
		w.until("another node takes a write", time.Second, func() bool {
			for _, m := range w.members {
				if m != old && m.node.consensus.IsLeader() && w.writeBy(m, "after") == nil {
					return true
				}
			}
			return false
		})
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("the hand-over took %v", took)
		}
		<-old.done
		if old.err != nil {
			t.Errorf("Run returned %v after a clean shutdown", old.err)
		}
		if now := w.lead().node.View().Now; now < reached {
			t.Errorf("cluster time went back from %v to %v", reached, now)
		}
	})
}

// After a crash of all nodes, the cluster must continue with all acknowledged writes.
//
//race:sample
func TestAllRestart(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		leader := w.settle(3)
		for i := range 20 {
			w.write(placement.ChainID(fmt.Sprintf("c%d", i)))
		}
		id, lineage := leader.node.Status().ClusterID, leader.node.View().Lineage
		for _, m := range w.members {
			m.kill()
		}
		w.startAll(3, 3)
		leader = w.settle(3)
		if got := leader.node.View().Chains.Len(); got != 20 {
			t.Errorf("%d of 20 chains survived", got)
		}
		if got := leader.node.Status().ClusterID; got != id || leader.node.View().Lineage != lineage {
			t.Errorf("cluster id %s, lineage %s: want %s, %s", got, leader.node.View().Lineage, id, lineage)
		}
	})
}

// A leader in a minority partition must step down, acknowledge nothing that it cannot
// commit, and follow after the partition heals. No other node may lead in the same term.
//
//race:sample
func TestLeaderPartitioned(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		old := w.settle(3)
		term := old.node.Status().Term
		w.net.Partition([]string{old.name})
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		_, err := old.node.Propose(ctx, fsm.Op{Actor: "test", Reason: "test", Body: fsm.NewPutChain("lost", placement.Spec{Desired: 1})})
		if !errors.Is(err, ErrOutcomeUnknown) {
			t.Errorf("a write of a leader without quorum: got %v, want an unknown outcome", err)
		}
		w.until("the old leader steps down", 10*time.Second, func() bool { return !old.node.Status().IsLeader })
		w.until("another leads", 10*time.Second, func() bool {
			l := w.leader()
			return l != nil && l != old && l.node.Status().Term > term
		})
		_, err = old.node.Propose(ctx, fsm.Op{Actor: "test", Reason: "test", Body: &fsm.Thaw{}})
		if _, ok := errors.AsType[*NotLeaderError](err); !ok {
			t.Errorf("a write of a deposed leader: got %v, want that it does not lead", err)
		}
		w.write("kept")
		w.until("the cut-off node is dead", time.Minute, func() bool { return w.lead().nodeRecord(old.name).State == placement.NodeDead })
		w.net.Heal()
		w.settle(3)
		w.until("everybody has the new write and not the lost one", 30*time.Second, func() bool {
			for _, m := range w.members {
				if m.node.View().Chain("kept") == nil || m.node.View().Chain("lost") != nil {
					return false
				}
			}
			return true
		})
	})
}

// A batch from another term must be refused when it is applied, so that the scheduler of
// a deposed leader has no effect (docs/internals/rules.md#s11).
func TestStaleTermRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(1, 1)
		leader := w.settle(1)
		term := leader.node.consensus.Term()
		stale := term.Fence(leader.node.View())
		stale.Term--
		results, err := term.Propose(t.Context(), stale, fsm.Op{Actor: "test", Reason: "test", Body: fsm.NewPutChain("x", placement.Spec{Desired: 1})})
		if err != nil || results[0].Code != placement.StaleTerm {
			t.Errorf("got %v, %v; want stale-term", results, err)
		}
		if leader.node.View().Chain("x") != nil {
			t.Error("the stale batch changed the state")
		}
	})
}

// A plan that does not get into the log must be made again, although nothing in the state
// has changed. An entry's write hangs, from before the new chain is visible until the
// leader has given up its plan for it.
func TestLostPlanIsRetried(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var armed, provoked atomic.Bool
		hangs, release := make(chan struct{}), make(chan struct{})
		var m *member
		m = w.start(1, 1, func(c *Config) {
			c.Profile = ProfileLocal // with auto, the slow write would change the heartbeat and end the term
			c.Gate = func(what string) error {
				if strings.Contains(what, "append") && armed.CompareAndSwap(true, false) {
					close(hangs)
					<-release
				}
				return nil
			}
			c.OnApply = func(_, _ uint64, data []byte) {
				if !bytes.Contains(data, []byte("the-chain")) || !provoked.CompareAndSwap(false, true) {
					return
				}
				armed.Store(true)
				tick, err := fsm.EncodeBatch(fsm.Batch{Level: 1})
				if err != nil {
					t.Error(err)
				}
				go m.node.consensus.Raft().Apply(tick, time.Second)
				<-hangs
				time.AfterFunc(3*time.Second, func() { close(release) })
			}
		})
		w.settle(1)
		advance(time.Minute) // so that no other entry of the new leader wakes it
		w.write("the-chain")
		w.until("the chain has its copy", time.Minute, func() bool {
			v := m.node.View()
			return v.LiveCount(v.Chain("the-chain")) == 1
		})
		if w.said("a proposal of the leader failed") == 0 {
			t.Error("no plan was lost")
		}
	})
}

// A linearizable read must see every acknowledged write. On a leader that has lost its
// quorum, it must fail instead of returning stale data.
//
//race:sample
func TestLinearizableRead(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		leader := w.settle(3)
		for i := range 20 {
			id := placement.ChainID(fmt.Sprintf("c%d", i))
			w.write(id)
			view, err := w.lead().node.Read(t.Context(), Linearizable)
			if err != nil || view.Chain(id) == nil {
				t.Fatalf("read after write %d: %v", i, err)
			}
		}
		for _, m := range w.members {
			if m == leader {
				continue
			}
			_, err := m.node.Read(t.Context(), Linearizable)
			not, ok := errors.AsType[*NotLeaderError](err)
			if !ok || not.Leader == nil || not.Leader.Node != placement.NodeID(leader.name) || not.Leader.HTTP != leader.cfg.HTTP {
				t.Errorf("read on a follower: got %v, want a pointer to %s", err, leader.name)
			}
		}
		w.net.Partition([]string{leader.name})
		advance(5 * time.Millisecond) // so that answers already in flight have arrived
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if _, err := leader.node.Read(ctx, Linearizable); err == nil {
			t.Error("a leader without quorum answered a linearizable read")
		}
	})
}
