package cluster

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// compact gives a node a new snapshot and a log without its beginning. It returns the snapshot's directory.
func (w *world) compact(m *member, chain placement.ChainID) string {
	w.t.Helper()
	w.write(chain)
	advance(time.Second)
	before := m.snapshots()
	if err := m.node.consensus.Compact(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}
	for _, dir := range m.snapshots() {
		if len(before) == 0 || dir != before[0] {
			return dir
		}
	}
	w.t.Fatal("no new snapshot")
	return ""
}

func (m *member) snapshots() []string {
	dirs, _ := filepath.Glob(filepath.Join(m.cfg.DataDir, "raft", "snapshots", "*"))
	return dirs
}

func truncateState(dir string) error { return os.Truncate(filepath.Join(dir, "state.bin"), 10) }

// editMeta returns a function that replaces a text in the metadata of a snapshot.
func editMeta(old, to string) func(dir string) error {
	return func(dir string) error {
		path := filepath.Join(dir, "meta.json")
		data, err := os.ReadFile(path)
		return errors.Join(err, os.WriteFile(path, bytes.Replace(data, []byte(old), []byte(to), 1), 0o600))
	}
}

// A new node must catch up whatever has happened to the leader's snapshot, and without an election. The
// leader must write a snapshot only if it has to, and be able to restart afterwards.
func TestLeaderReplacesUnreadableSnapshot(t *testing.T) {
	for _, c := range []struct {
		name   string
		older  bool // a good snapshot exists, which the log does not reach
		damage func(dir string) error
	}{
		{"intact", true, nil},
		{"truncated", false, truncateState},
		{"deleted", false, os.RemoveAll},
		{"deleted with an older one", true, os.RemoveAll},
		{"all deleted", true, func(dir string) error { return os.RemoveAll(filepath.Dir(dir)) }},
		{"unreadable", false, func(dir string) error {
			state := filepath.Join(dir, "state.bin")
			return errors.Join(os.Remove(state), os.Mkdir(state, 0o700))
		}},
		{"metadata is no JSON", true, editMeta("{", "?")},
		{"metadata has a later index", false, editMeta(`"Index":`, `"Index":99`)},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				w.start(1, 1)
				leader := w.settle(1)
				if c.older {
					w.compact(leader, "older")
					w.write("between")
				}
				dir := w.compact(leader, "newer")
				term, want := leader.node.Status().Term, 0
				if c.damage != nil {
					want = 1
					if err := c.damage(dir); err != nil {
						t.Fatal(err)
					}
				}
				m := w.start(4, 0, joinOnly)
				w.until("n4 is ready", 4*time.Second, func() bool { return m.node.Status().Ready })
				if got := w.timesLogged("writing a new one"); got != want || leader.node.Status().Term != term {
					t.Errorf("%d new snapshots, want %d; term %d, was %d", got, want, leader.node.Status().Term, term)
				}
				leader.kill()
				w.start(1, 1)
				w.settle(2)
			})
		})
	}
}

// A leader must also replace its snapshot if it can commit nothing without the follower that needs it.
func TestSnapshotIsReplacedWithoutMajority(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		leader := w.leaderOn(new(brokenDisk))
		w.members["n3"].kill()
		w.write("missed")
		dir := w.compact(leader, "compacted")
		w.members["n2"].kill()
		advance(10 * time.Second)
		if err := truncateState(dir); err != nil {
			t.Fatal(err)
		}
		w.start(3, 3)
		w.write("again")
	})
}

// A leader that cannot write a new snapshot either must hand over, but not after a single failure.
func TestLeaderWithoutSnapshotYields(t *testing.T) {
	for name, lasts := range map[string]bool{"lasting fault": true, "one failure": false} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				disk := new(brokenDisk)
				leader := w.leaderOn(disk)
				if err := truncateState(w.compact(leader, "c")); err != nil {
					t.Fatal(err)
				}
				disk.set("a snapshot", syscall.EIO, nil)
				m := w.start(4, 0, joinOnly)
				w.until("a snapshot has failed", 5*time.Second, func() bool { return disk.matched.Load() > 0 })
				if !lasts {
					disk.set("", nil, nil)
				}
				w.until("n4 is ready", 15*time.Second, func() bool { return m.node.Status().Ready })
				if yielded := w.lead() != leader; yielded != lasts {
					t.Errorf("the leader has yielded: %v", yielded)
				}
			})
		})
	}
}

// If no voter has a snapshot to send, they must not keep electing each other, and the follower must name the
// cause instead of its link. It must catch up once the disks work.
func TestNoVoterHasASnapshot(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		disk := new(brokenDisk)
		w.startAll(3, 3, disk.on)
		w.settle(3)
		for _, m := range w.members {
			if err := truncateState(w.compact(m, placement.ChainID(m.name))); err != nil {
				t.Fatal(err)
			}
		}
		disk.set("begin a snapshot", syscall.EIO, nil)
		term := w.lead().node.Status().Term
		m := w.start(4, 0, joinOnly)
		advance(55 * time.Second)
		leader := w.lead()
		if elections := leader.node.Status().Term - term; elections > 3 {
			t.Errorf("%d elections", elections)
		}
		for _, at := range []*member{leader, m} {
			if all := at.node.CatchingUp(); len(all) != 1 || !all[0].NoSnapshot {
				t.Errorf("%s shows %+v", at.name, all)
			}
		}
		if w.timesLogged("no inbound raft entries") > 0 {
			t.Error("the follower has blamed its link")
		}
		disk.set("", nil, nil)
		w.until("n4 is ready", 15*time.Second, func() bool { return m.node.Status().Ready })
	})
}
