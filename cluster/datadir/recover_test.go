package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// Reset must prepare a member's directory for a new join, with the same node id and
// everything except raft's files. If any write fails, the directory must not allow voting
// with the old log, and the next attempt must succeed.
func TestReset(t *testing.T) {
	for fails := range 4 {
		writes, watched := 0, false // do not count the writes that create the directory
		broken := errors.New("input/output error")
		d, err := Open(t.TempDir(), Options{Gate: func(string) error {
			if watched {
				writes++
			}
			if watched && writes == fails {
				return broken
			}
			return nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		raft, err := d.Sub("raft")
		if err == nil {
			err = errors.Join(d.BindNode("n1"), d.BindName("test"), d.SetClusterID("first"), d.ReplaceClusterID("second"),
				os.WriteFile(filepath.Join(raft, "log.db"), []byte("log"), 0o600), os.WriteFile(filepath.Join(d.Path(), "content"), nil, 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
		old := d.Instance()
		watched = true
		_, err = d.Reset()
		if (fails > 0 && fails < 3) != errors.Is(err, broken) {
			t.Errorf("write %d fails: %v", fails, err)
		}
		if _, left := os.Stat(filepath.Join(raft, "log.db")); left == nil {
			t.Errorf("write %d fails: the old log is in its place", fails)
		}
		if err != nil {
			if d.Fresh() {
				t.Errorf("write %d fails: the directory may join already", fails)
			}
			if _, err := d.Reset(); err != nil {
				t.Errorf("write %d failed: the next try: %v", fails, err)
			}
		}
		d.Close()
		again, err := Open(d.Path(), Options{MustExist: true})
		if err != nil {
			t.Fatal(err)
		}
		if !again.Fresh() || again.Instance() == old || again.NodeID() != "n1" || !slices.Equal(again.Cluster().Former, []string{"first", "second"}) {
			t.Errorf("write %d failed: node %q, instance %s was %s, %+v", fails, again.NodeID(), again.Instance(), old, again.Cluster())
		}
		if log, err := os.ReadFile(filepath.Join(d.Path(), "raft-of-"+old, "log.db")); err != nil || string(log) != "log" {
			t.Errorf("the old log: %q, %v", log, err)
		}
		again.Close()
	}
}

// An interrupted Reset can be repeated even after the node was started, which is refused
// but creates an empty raft directory. An old pledge must neither allow its servers to
// connect to the new instance nor prevent it from joining.
func TestResetAfterStart(t *testing.T) {
	d, err := Open(t.TempDir(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	raft, err := d.Sub("raft")
	if err == nil {
		err = errors.Join(d.BindNode("n1"), d.BindName("test"), d.SetPledge([]byte(`{"proposal":{}}`)), d.SetClusterID("first"),
			os.WriteFile(filepath.Join(raft, "log.db"), []byte("log"), 0o600))
	}
	if err == nil {
		err = os.Rename(raft, d.filePath("raft-of-"+d.Instance())) // as after an interrupted Reset
	}
	if err == nil {
		_, err = d.Sub("raft") // as after a start of the node
	}
	if err != nil {
		t.Fatal(err)
	}
	aside, err := d.Reset()
	if err != nil {
		t.Fatal(err)
	}
	if log, err := os.ReadFile(filepath.Join(aside, "log.db")); err != nil || string(log) != "log" {
		t.Errorf("the old log: %q, %v", log, err)
	}
	if _, pledged, err := d.Pledge(); pledged || err != nil {
		t.Errorf("pledged: %t, %v", pledged, err)
	}
}

// With MustExist, a missing directory must not be created.
func TestMustExist(t *testing.T) {
	for _, path := range []string{t.TempDir(), filepath.Join(t.TempDir(), "none")} {
		if _, err := Open(path, Options{MustExist: true}); err == nil {
			t.Errorf("%s was opened", path)
		}
		if left, _ := filepath.Glob(filepath.Join(path, "*")); len(left) > 0 {
			t.Errorf("made %v", left)
		}
	}
}
