package cluster

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A restored snapshot must become a new lineage on every node. Later writes must be gone,
// the guard must end once all nodes have reported their copies, the cluster must keep its
// id, and writes must continue.
//
//race:sample
func TestRestore(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		leader := w.settle(3)
		w.write("kept")
		w.until("it has a copy", time.Minute, func() bool { v := leader.node.View(); return v.LiveCount(v.Chain("kept")) == 1 })
		var saved bytes.Buffer
		if _, err := leader.node.View().WriteTo(&saved); err != nil {
			t.Fatal(err)
		}
		w.write("forgotten")
		before := leader.node.View()
		if err := w.follower(leader).node.Restore(t.Context(), bytes.NewReader(saved.Bytes()), RestoreOptions{}); !isNotLeader(err) {
			t.Errorf("a follower restores: %v", err)
		}
		if err := leader.node.Restore(t.Context(), bytes.NewReader(saved.Bytes()[:saved.Len()/2]), RestoreOptions{}); err == nil {
			t.Error("half a snapshot was restored")
		}
		slow, hold := io.Pipe()
		waiting := make(chan error, 1)
		go func() { waiting <- leader.node.Restore(context.Background(), slow, RestoreOptions{}) }()
		if _, err := hold.Write(saved.Bytes()[:1]); err != nil { // the first restore has started
			t.Fatal(err)
		}
		if err := leader.node.Restore(t.Context(), bytes.NewReader(saved.Bytes()), RestoreOptions{}); err == nil || !strings.Contains(err.Error(), "another snapshot is being restored") {
			t.Errorf("two restores at once: %v", err)
		}
		hold.CloseWithError(errors.New("the line broke"))
		if err := <-waiting; err == nil || !strings.Contains(err.Error(), "the line broke") {
			t.Errorf("a restore that broke off: %v", err)
		}
		w.until("it leads again", time.Minute, func() bool { return w.leader() == leader })
		if err := leader.node.Restore(t.Context(), bytes.NewReader(saved.Bytes()), RestoreOptions{}); err != nil {
			t.Fatal(err)
		}
		w.until("all nodes have the new lineage and no guard", time.Minute, func() bool {
			for _, m := range w.members {
				v := m.node.View()
				if v.Lineage == before.Lineage || v.RestoreGuard != nil || v.Chain("kept") == nil || v.Chain("forgotten") != nil {
					return false
				}
			}
			return true
		})
		after := w.settle(3).node.View()
		if after.ClusterID != before.ClusterID || after.Now < before.Now || after.Revision < before.Revision {
			t.Errorf("cluster id %s, time %v, revision %d: before %s, %v, %d", after.ClusterID, after.Now, after.Revision, before.ClusterID, before.Now, before.Revision)
		}
		w.write("next")
		w.until("the kept chain has its copy", time.Minute, func() bool { v := w.lead().node.View(); return v.LiveCount(v.Chain("kept")) == 1 })
	})
}

// A snapshot that takes long to store must not cost the leader its leadership, and the
// restore must report success. Every node takes three seconds to write it.
func TestRestoreTakesLong(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var slow atomic.Bool
		w.startAll(3, 3, func(c *Config) {
			c.Gate = func(what string) error {
				if slow.Load() && what == "end a snapshot" {
					wait.Sleep(context.Background(), 3*time.Second)
				}
				return nil
			}
		})
		leader := w.settle(3)
		w.write("kept")
		var saved bytes.Buffer
		if _, err := leader.node.View().WriteTo(&saved); err != nil {
			t.Fatal(err)
		}
		before := leader.node.Status()
		slow.Store(true)
		if err := leader.node.Restore(t.Context(), bytes.NewReader(saved.Bytes()), RestoreOptions{}); err != nil {
			t.Fatal(err)
		}
		w.until("all nodes have the new lineage and no guard", time.Minute, func() bool {
			for _, m := range w.members {
				v, heartbeat := m.node.View(), m.node.consensus.Heartbeat()
				if v.Lineage != leader.node.View().Lineage || v.RestoreGuard != nil || heartbeat != tuning.Harmless {
					return false
				}
			}
			return true
		})
		if after := leader.node.Status(); !after.IsLeader || after.Term != before.Term {
			t.Errorf("term %d, leads: %t; it led in term %d before", after.Term, after.IsLeader, before.Term)
		}
	})
}

// If a leader dies during a restore before a majority has the restored state, the restore
// has not happened. When the leader and followers that had already taken the state
// return, they must detect that it differs from the cluster's and end. After a rejoin,
// they must have the cluster's state. The test uses a cluster of three, and one of five
// with a follower whose log was behind and that would otherwise apply entries on top of
// the wrong state.
func TestLeaderDiesInRestore(t *testing.T) {
	for size, astray := range map[int][]string{3: {"n1"}, 5: {"n1", "n2"}} {
		inBubble(t, func(t *testing.T, w *world) {
			var broken atomic.Bool
			starts := func(i int) *member {
				return w.start(i, size, func(c *Config) {
					c.Gate = func(what string) error {
						if broken.Load() && i > len(astray) && what == "begin a snapshot" {
							return errors.New("no snapshots for now")
						}
						return nil
					}
				})
			}
			for i := range size {
				starts(i + 1)
			}
			w.settle(size)
			leader := w.members["n1"]
			w.makeLeader(leader)
			w.until("all vote", time.Minute, func() bool { return len(w.voters(leader)) == size })
			w.write("kept")
			var saved bytes.Buffer
			before := leader.node.View()
			if _, err := before.WriteTo(&saved); err != nil {
				t.Fatal(err)
			}
			for _, name := range astray[1:] {
				w.members[name].kill()
			}
			w.write("later")
			broken.Store(true)
			restored := make(chan error, 1)
			go func() { restored <- leader.node.Restore(context.Background(), &saved, RestoreOptions{}) }()
			w.until("the leader has the restored state", time.Minute, func() bool { return leader.node.View().Lineage != before.Lineage })
			for i := range astray[1:] {
				m := starts(i + 2)
				w.until("a follower has the restored state", time.Minute, func() bool { return m.node.View().Lineage == leader.node.View().Lineage })
			}
			for _, name := range astray {
				w.members[name].kill()
			}
			if err := <-restored; err == nil {
				t.Error("the restore reported success")
			}
			broken.Store(false)
			w.until("another leads", time.Minute, func() bool { return w.leader() != nil })
			w.write("after")
			for i, name := range astray {
				m := starts(i + 1)
				w.until("it has ended", time.Minute, func() bool { return !m.running() })
				if m.err == nil || !strings.Contains(m.err.Error(), "never committed") || !strings.Contains(m.err.Error(), "--rejoin") {
					t.Errorf("%s ended with: %v", name, m.err)
				}
				w.rejoin(name)
				starts(i + 1)
			}
			w.until("all have the same state, as if nothing had been restored", time.Minute, func() bool {
				states := map[string]bool{}
				for _, m := range w.members {
					var state bytes.Buffer
					if _, err := m.node.View().WriteTo(&state); err != nil {
						t.Fatal(err)
					}
					states[state.String()] = m.node.View().Lineage == before.Lineage
				}
				v := leader.node.View()
				return len(states) == 1 && v.Lineage == before.Lineage && v.Chain("later") != nil && v.Chain("after") != nil
			})
		})
	}
}

// Leadership can be transferred without stopping a node.
func TestTransfer(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		old := w.settle(3)
		if err := old.node.Transfer(t.Context(), "", "test"); err != nil {
			t.Fatal(err)
		}
		w.until("another leads", 5*time.Second, func() bool { l := w.leader(); return l != nil && l != old })
		leader, err := old.node.WaitLeader(t.Context())
		if err != nil || leader.Node == placement.NodeID(old.name) || leader.HTTP == "" {
			t.Errorf("the old leader knows %+v, %v", leader, err)
		}
	})
}

func isNotLeader(err error) bool {
	_, ok := errors.AsType[*NotLeaderError](err)
	return ok
}
