package cluster

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// slowLink takes about a minute for the snapshot of [world.startLarge]. It is in bits per second.
const slowLink = 300_000

// shortLog keeps 7 s of the entries of [world.keepWriting].
func shortLog(c *Config) {
	c.Snapshots.Entries = 100
	c.Snapshots.Every = 10 * time.Second
	c.Snapshots.Trailing = 70
	c.Snapshots.LogBytes = 1 << 20
}

// putLarge writes a chain with about so many kB of labels.
func putLarge(id string, kB int) fsm.Op {
	var labels placement.Labels
	for i := range 4 * kB {
		value := fmt.Sprintf("%s-%0244d", id, i) // a snapshot has equal texts only once
		labels = append(labels, placement.Label{Key: fmt.Sprintf("k%02d", i), Value: value})
	}
	op := put(id)
	op.Body = fsm.NewPutChain(placement.ChainID(id), placement.Spec{
		Desired: 1, Weight: 1e6, Policy: placement.PolicyEager, Labels: labels,
	})
	return op
}

// startLarge starts so many nodes, of which n1 leads and the first three vote. The machine away misses
// a state of 2 MB, and gets a slow link to the leader.
func (w *world) startLarge(nodes, away int) (leader *member) {
	w.startAll(3, 3, shortLog)
	w.settle(3)
	for i := 4; i <= nodes; i++ {
		w.start(i, 0, joinOnly, shortLog)
	}
	w.settle(nodes)
	leader = w.members["n1"]
	w.makeLeader(leader)
	name := fmt.Sprint("n", away)
	if m := w.members[name]; m != nil {
		m.kill()
	}
	for i := range 200 {
		results, err := leader.node.Propose(w.t.Context(), putLarge(fmt.Sprint("c", i), 10))
		if err != nil || !results[0].OK() {
			w.t.Fatal(results, err)
		}
	}
	advance(20 * time.Second)
	w.net.Host(name, fmt.Sprint("10.0.0.", away))
	w.net.Throttle("n1", name, slowLink)
	return leader
}

// keepWriting writes ten entries a second, each of so many kB, until stop is called.
func (w *world) keepWriting(leader *member, kB int) (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for wait.Sleep(ctx, 100*time.Millisecond) {
			if _, err := leader.node.Propose(ctx, putLarge("busy", kB)); err != nil && ctx.Err() == nil {
				w.t.Error(err)
			}
		}
	})
	return func() {
		cancel()
		writer.Wait()
	}
}

func (w *world) awaitCaughtUp(m, leader *member) {
	w.t.Helper()
	// The slowest case needs about five minutes for two snapshots and the entries after them.
	w.until(m.name+" has caught up", 8*time.Minute, func() bool {
		s := m.node.Status()
		return s.Ready && s.Behind == "" && s.Index+5 >= leader.node.View().Index
	})
}

func (w *world) timesLogged(text string) int {
	w.logs.mu.Lock()
	defer w.logs.mu.Unlock()
	return strings.Count(w.logs.text.String(), text)
}

// A follower whose link can carry the writes must catch up with one snapshot, although the leader writes
// several others during the transfer. Every node must show the progress.
func TestFollowerCatchesUpWithOneSnapshot(t *testing.T) {
	sweep.Long(t)
	for _, c := range []struct {
		name        string
		nodes, away int
	}{{"voter", 3, 3}, {"standby", 4, 4}, {"new node", 3, 4}} {
		t.Run(c.name, func(t *testing.T) {
			if c.name != "voter" {
				sweep.Only(t)
			}
			inBubble(t, func(t *testing.T, w *world) {
				leader := w.startLarge(c.nodes, c.away)
				defer w.keepWriting(leader, 1)()
				m := w.start(c.away, 0, joinOnly, shortLog)
				advance(40 * time.Second)
				for _, at := range w.members {
					all := at.node.CatchingUp()
					if len(all) != 1 {
						t.Fatalf("%s shows %+v", at.name, all)
					}
					p := all[0]
					partly := p.SnapshotDone > 1e6 && p.SnapshotDone <= 40*slowLink/8 && p.SnapshotBytes > 2e6
					if string(p.Node) != m.name || !partly || p.Entries < 300 || p.TooSlow() {
						t.Errorf("%s shows %+v", at.name, p)
					}
				}
				if behind := m.node.Status().Behind; !strings.Contains(behind, "of a snapshot of") {
					t.Errorf("the follower says %q", behind)
				}
				w.awaitCaughtUp(m, leader)
				advance(20 * time.Second) // it fetches the history, and must not fall behind again
				if sent := w.timesLogged("sending a snapshot"); sent != 1 {
					t.Errorf("the leader has sent %d snapshots", sent)
				}
				for _, at := range w.members {
					if all := at.node.CatchingUp(); len(all) > 0 {
						t.Errorf("%s still shows %+v", at.name, all)
					}
				}
			})
		})
	}
}

// One snapshot must also do after a restore, which leaves no entry in the log at the snapshot's index.
func TestFollowerCatchesUpAfterRestore(t *testing.T) {
	sweep.Only(t)
	inBubble(t, func(t *testing.T, w *world) {
		leader := w.startLarge(3, 3)
		var saved bytes.Buffer
		if _, err := leader.node.View().WriteTo(&saved); err != nil {
			t.Fatal(err)
		}
		if err := leader.node.Restore(t.Context(), &saved, RestoreOptions{}); err != nil {
			t.Fatal(err)
		}
		w.write("restored")
		before := w.timesLogged("sending a snapshot")
		m := w.start(3, 3, shortLog)
		defer w.keepWriting(leader, 1)()
		w.awaitCaughtUp(m, leader)
		if sent := w.timesLogged("sending a snapshot") - before; sent != 1 {
			t.Errorf("the leader has sent %d snapshots", sent)
		}
	})
}

// A follower whose link cannot carry the writes must be named, and the leader must give up its entries at
// the bound. Once the writes end, one more snapshot must do, although the follower begins one of its own.
func TestFollowerCannotCatchUp(t *testing.T) {
	sweep.Only(t)
	inBubble(t, func(t *testing.T, w *world) {
		leader := w.startLarge(3, 3)
		w.net.Throttle("n1", "n3", 2*slowLink/3)
		stop := w.keepWriting(leader, 10)
		defer stop()
		m := w.start(3, 3, shortLog)
		began := time.Now()
		w.until("another node knows that it is too slow", time.Minute, func() bool {
			all := w.members["n2"].node.CatchingUp()
			return len(all) == 1 && all[0].TooSlow() && all[0].LogDropped
		})
		// The bound is twice the snapshot, which is 41 s of these writes.
		if took := time.Since(began); took < 35*time.Second || took > 45*time.Second {
			t.Errorf("the entries were given up after %v", took)
		}
		w.until("it says so itself", time.Minute, func() bool {
			return strings.Contains(m.node.Status().Behind, "cannot catch up") && w.timesLogged("cannot catch up") >= 2
		})
		stop()
		w.awaitCaughtUp(m, leader)
		if sent := w.timesLogged("sending a snapshot"); sent != 2 {
			t.Errorf("the leader has sent %d snapshots", sent)
		}
	})
}

// A batch of entries that takes half a minute to arrive is no fault of the raft channel.
func TestLongBatchIsNoStall(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.startAll(3, 3)
		leader := w.settle(3)
		slow := w.follower(leader)
		w.net.Throttle(leader.name, slow.name, slowLink)
		for range 70 {
			if _, err := leader.node.Propose(t.Context(), putLarge("a", 8), putLarge("b", 8)); err != nil {
				t.Fatal(err)
			}
		}
		w.awaitCaughtUp(slow, leader)
		for _, line := range w.lines("channel=raft") {
			t.Errorf("it said: %s", line)
		}
	})
}
