package cluster

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// brokenDisk is a gate for a data directory. Writes whose name matches fail or hang; all
// others succeed.
type brokenDisk struct {
	mu   sync.Mutex
	what string
	err  error
	hang chan struct{}

	matched atomic.Int64 // matching operations that have ended
}

func (d *brokenDisk) on(c *Config) { c.Gate = d.gate }

func (d *brokenDisk) set(what string, err error, hang chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.what, d.err, d.hang = what, err, hang
}

func (d *brokenDisk) gate(what string) error {
	d.mu.Lock()
	matches, err, hang := d.what != "" && strings.Contains(what, d.what), d.err, d.hang
	d.mu.Unlock()
	if !matches {
		return nil
	}
	defer d.matched.Add(1)
	if hang != nil {
		<-hang
	}
	return err
}

// leaderOn starts three nodes, and returns the leader, whose data directory is on disk.
func (w *world) leaderOn(disk *brokenDisk, change ...func(*Config)) *member {
	w.t.Helper()
	w.start(1, 3, append(change, disk.on)...)
	w.start(2, 3)
	w.start(3, 3)
	w.settle(3)
	leader := w.members["n1"]
	w.makeLeader(leader)
	return leader
}

// If a leader cannot write its log, it must end with an error that says so, and the
// others must elect a new leader.
//
//race:sample
func TestLogFailureEndsNode(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disk := new(brokenDisk)
		leader := w.leaderOn(disk)
		disk.set("append", errors.New("input/output error"), nil)
		w.write("a") // through whichever node leads then
		w.until("the node with the broken disk has ended", 30*time.Second, func() bool { return !leader.running() })
		if leader.err == nil || !strings.Contains(leader.err.Error(), "input/output error") || !strings.Contains(leader.err.Error(), "raft log") {
			t.Errorf("Run returned %v", leader.err)
		}
	})
}

// If a leader's log hangs, the leader must end within the write limit. Otherwise it would
// stay leader forever, because heartbeats need no disk.
func TestLogHangEndsNode(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disk, release := new(brokenDisk), make(chan struct{})
		leader := w.leaderOn(disk)
		disk.set("append", nil, release)
		_ = w.writeBy(leader, "a") // the outcome is unknown
		w.until("the node with the hanging disk has ended", 30*time.Second, func() bool { return !leader.running() })
		w.write("b")
		close(release)
		if leader.err == nil || !strings.Contains(leader.err.Error(), "no answer from the disk") {
			t.Errorf("Run returned %v", leader.err)
		}
	})
}

// A leader must neither send an entry nor answer before it is on its own disk.
func TestWriteWaitsForLeadersDisk(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disk, hang := new(brokenDisk), make(chan struct{})
		release := sync.OnceFunc(func() { close(hang) })
		defer release()
		leader := w.leaderOn(disk)
		before := leader.node.consensus.Raft().LastIndex()
		has := func(name string) bool { return w.members[name].node.consensus.Raft().LastIndex() > before }
		disk.set("append", nil, hang)
		answered := make(chan error, 1)
		go func() { answered <- w.writeBy(leader, "a") }()
		advance(time.Second / 2)
		if has("n2") || has("n3") {
			t.Error("a follower has the entry")
		}
		select {
		case err := <-answered:
			t.Fatalf("answered while the entry was not on the leader's disk: %v", err)
		default:
		}
		for name, m := range w.members {
			if m.node.View().Chain("a") != nil {
				t.Errorf("%s has applied the entry", name)
			}
		}
		disk.set("", nil, nil)
		release()
		if err := <-answered; err != nil {
			t.Error(err)
		}
	})
}

// A leader whose disk hangs while it writes a snapshot must be replaced and log the
// reason at once, although it cannot end before the disk responds.
func TestSnapshotHangSaysWhy(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disk, hang := new(brokenDisk), make(chan struct{})
		release := sync.OnceFunc(func() { close(hang) })
		defer release()
		leader := w.leaderOn(disk, func(c *Config) { c.Snapshots = Snapshots{Entries: 1, Every: time.Second} })
		disk.set("n", nil, hang) // matches append, snapshot and others
		_ = w.writeBy(leader, "a")
		w.until("another leads", 30*time.Second, func() bool { l := w.leader(); return l != nil && l != leader })
		w.write("b")
		w.until("it says why it stops", 30*time.Second, func() bool {
			w.logs.mu.Lock()
			defer w.logs.mu.Unlock()
			return strings.Contains(w.logs.text.String(), "stopping: node failed")
		})
		release()
		w.until("it has ended", 30*time.Second, func() bool { return !leader.running() })
	})
}

// A leader whose disk hangs during a restore must be replaced, although it writes nothing
// to its log then.
func TestRestoreHangEndsLeadership(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disk, hang := new(brokenDisk), make(chan struct{})
		release := sync.OnceFunc(func() { close(hang) })
		defer release()
		leader := w.leaderOn(disk)
		w.until("a restore may begin", time.Minute, func() bool { return leader.node.consensus.IsLeader() })
		var saved bytes.Buffer
		if _, err := leader.node.View().WriteTo(&saved); err != nil {
			t.Fatal(err)
		}
		disk.set("n", nil, hang) // matches append, snapshot and others
		restored := make(chan error, 1)
		go func() { restored <- leader.node.Restore(context.Background(), &saved, RestoreOptions{}) }()
		w.until("another leads", time.Minute, func() bool { l := w.leader(); return l != nil && l != leader })
		w.write("b")
		release()
		w.until("it has ended", time.Minute, func() bool { return !leader.running() })
		if err := <-restored; err == nil {
			t.Error("the restore reported success")
		}
	})
}

// A node whose disk hangs while it joins or bootstraps a cluster must end within the
// write limit. The write of its pledge or of the cluster id hangs.
func TestHangWhileJoiningEndsNode(t *testing.T) {
	for _, file := range []string{"pledge", "cluster"} {
		t.Run(file, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				release := make(chan struct{})
				defer close(release)
				disk := new(brokenDisk)
				stuck := w.start(1, 3, disk.on)
				<-stuck.node.Bound()
				disk.set(file, nil, release)
				w.start(2, 3)
				w.start(3, 3)
				w.until("the node with the hanging disk has ended", 30*time.Second, func() bool { return !stuck.running() })
				if stuck.err == nil || !strings.Contains(stuck.err.Error(), "no answer from the disk") {
					t.Errorf("Run returned %v", stuck.err)
				}
			})
		})
	}
}

// A node that gossips but whose data directory hangs must be suspect at once and sick
// after sick_after. When the disk works again, it must take three successful probes until
// the node is alive (docs/internals/rules.md#s18).
//
//race:sample
func TestSickNode(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disks := map[string]*brokenDisk{}
		for i := 1; i <= 3; i++ {
			d := new(brokenDisk)
			disks[w.start(i, 3, d.on).name] = d
		}
		leader := w.settle(3)
		sick := w.follower(leader)
		state := func() placement.NodeState { return leader.nodeRecord(sick.name).State }
		release := make(chan struct{})
		began := time.Now()
		disks[sick.name].set("probe", nil, release)
		w.until("it is suspect", 5*time.Second, func() bool { return state() == placement.NodeSuspect })
		w.until("it is sick", 20*time.Second, func() bool { return state() == placement.NodeSick })
		if took := time.Since(began); took < leader.node.View().Config.SickAfter {
			t.Errorf("sick after %v already", took)
		}
		disks[sick.name].matched.Store(0)
		close(release)
		w.until("it is alive", 20*time.Second, func() bool { return state() == placement.NodeAlive })
		if probes := disks[sick.name].matched.Load(); probes < 3 {
			t.Errorf("alive again after %d probes, want 3", probes)
		}
		w.settle(3)
	})
}

// A content volume that hangs must make its node sick, but block nothing else: raft can
// still change its heartbeat, and the node can stop.
func TestContentVolumeHangBlocksNothing(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var hangs atomic.Bool
		hang := make(chan struct{})
		defer close(hang)
		w.start(1, 3, func(c *Config) {
			c.CheckContent = func() error {
				if hangs.Load() {
					<-hang
				}
				return nil
			}
		})
		w.start(2, 3)
		w.start(3, 3)
		w.settle(3)
		sick := w.members["n1"]
		hangs.Store(true)
		w.until("the others see it", 30*time.Second, func() bool {
			l := w.leader()
			return l != nil && l.nodeRecord("n1").State != placement.NodeAlive
		})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := sick.node.consensus.SetHeartbeat(ctx, 2*tuning.Shortest, "the test wants it"); err != nil {
			t.Errorf("change the heartbeat while the content volume hangs: %v", err)
		}
		sick.stop()
	})
}

// An entry that this build cannot decode must end the node before anything is applied
// after it.
func TestUnknownEntryEndsNode(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.audit.Allow("readable")
		w.startAll(1, 1)
		m := w.settle(1)
		w.write("a")
		r := m.node.consensus.Raft()
		tick, err := fsm.EncodeBatch(fsm.Batch{Level: 1})
		if err != nil {
			t.Fatal(err)
		}
		f := r.ApplyLog(raft.Log{Data: []byte{99, 1, 2, 3}}, time.Second)
		after := r.Apply(tick, time.Second)
		if err := f.Error(); err != nil {
			t.Fatal(err)
		}
		if err := after.Error(); err != nil && !errors.Is(err, raft.ErrLeadershipLost) && !errors.Is(err, raft.ErrRaftShutdown) {
			t.Fatal(err) // the node may end before this entry is committed
		}
		w.until("the node has ended", 10*time.Second, func() bool { return !m.running() })
		if m.err == nil || !strings.Contains(m.err.Error(), "feature level 99") {
			t.Errorf("Run returned %v", m.err)
		}
		before := m.node.View().Index
		if before >= f.Index() {
			t.Errorf("the state is at %d, the unknown entry was %d", before, f.Index())
		}
		w.start(1, 1)
		m = w.members["n1"]
		w.until("it ends again", 30*time.Second, func() bool { return !m.running() })
	})
}

// New or Run must refuse an invalid configuration or directory with an error that names
// the field or file, and leave nothing running.
func TestRefusedStarts(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.audit.Allow("one-cluster")
		for name, c := range map[string]struct {
			change func(*Config)
			want   string
		}{
			"no way in":        {func(c *Config) { c.BootstrapExpect, c.Join = 0, nil }, "join"},
			"other node id":    {func(c *Config) { c.DataDir = w.bound("n7", "n8") }, `"n7"`},
			"missing log":      {func(c *Config) { c.DataDir = w.memberWithout("raft/log.db") }, "missing"},
			"missing cluster":  {func(c *Config) { c.DataDir = w.memberWithout("cluster") }, "the file cluster is missing"},
			"missing node id":  {func(c *Config) { c.DataDir = w.memberWithout("node-id") }, "node-id is damaged: the file is missing"},
			"address in use":   {func(c *Config) { w.occupy(c) }, "in use"},
			"foreign datadir":  {func(c *Config) { c.DataDir = w.foreign() }, "not a data directory"},
			"exposed, no keys": {func(c *Config) { c.Insecure = false }, "listen:"},
			"even expect":      {func(c *Config) { c.BootstrapExpect = 2 }, "bootstrap-expect:"},
			"no node id":       {func(c *Config) { c.Node = "" }, "node-id:"},
			"expect, no seeds": {func(c *Config) { c.BootstrapExpect, c.Join = 3, nil }, "join:"},
		} {
			cfg := Config{
				Node: "n8", DataDir: filepath.Join(w.root, name), Cluster: "test", BootstrapExpect: 1,
				Network: w.net.Host("n8", "10.0.0.8"), Listen: "10.0.0.8:7400", Insecure: true,
			}
			c.change(&cfg)
			err := w.runOnce(cfg)
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: got %v, want something about %s", name, err, c.want)
			}
		}
	})
}

func (w *world) runOnce(cfg Config) error {
	n, err := newAudited(w.audit, cfg)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return n.Run(ctx)
}

// bound returns a data directory that belongs to the node owner.
func (w *world) bound(owner, host string) string {
	dir := filepath.Join(w.root, "of-"+owner)
	err := w.runOnce(Config{
		Node: placement.NodeID(owner), DataDir: dir, Cluster: "test", BootstrapExpect: 1,
		Network: w.net.Host(host, "10.0.0.8"), Listen: "10.0.0.8:7400", Insecure: true,
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return dir
}

// memberWithout returns the data directory of a member in which a file is missing.
func (w *world) memberWithout(file string) string {
	dir := w.bound("n8", "n8")
	if err := os.Rename(filepath.Join(dir, file), filepath.Join(w.root, "lost")); err != nil {
		w.t.Fatal(err)
	}
	lost := filepath.Join(w.root, "without-"+filepath.Base(file))
	if err := os.Rename(dir, lost); err != nil {
		w.t.Fatal(err)
	}
	return lost
}

func (w *world) occupy(c *Config) {
	l, err := c.Network.Listen("10.0.0.8:7999")
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { l.Close() })
	c.Listen = l.Addr().String()
}

func (w *world) foreign() string {
	dir := filepath.Join(w.root, "foreign")
	if err := os.MkdirAll(filepath.Join(dir, "precious"), 0o700); err != nil {
		w.t.Fatal(err)
	}
	return dir
}

// makeLeader transfers leadership until m is the leader.
func (w *world) makeLeader(m *member) {
	w.until(m.name+" leads", 2*time.Minute, func() bool {
		l := w.leader()
		if l == nil || l == m {
			return l == m
		}
		r := l.node.consensus.Raft()
		_ = r.LeadershipTransferToServer(raft.ServerID(m.node.member.Instance()), raft.ServerAddress(m.node.Address())).Error()
		return false
	})
}
