package datadir

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func open(t *testing.T, path string) *Dir {
	t.Helper()
	d, err := Open(path, Options{})
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	t.Cleanup(func() { d.Close() })
	return d
}

func reopen(t *testing.T, d *Dir) *Dir {
	t.Helper()
	if err := d.Close(); err != nil {
		t.Fatalf("close: %v", err)
	}
	return open(t, d.Path())
}

// InUse must report whether a directory is open, and change nothing.
func TestInUse(t *testing.T) {
	path := filepath.Join(t.TempDir(), "n1")
	ask := func(want bool) {
		t.Helper()
		if used, err := InUse(path); err != nil || used != want {
			t.Errorf("got %t, %v; want %t", used, err, want)
		}
	}
	ask(false)
	if _, err := os.Stat(path); !os.IsNotExist(err) {
		t.Errorf("asking made the directory: %v", err)
	}
	d := open(t, path)
	ask(true)
	ask(true)
	d = reopen(t, d) // InUse must not keep the lock
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	ask(false)
}

// content returns all files below path, to check that a refusal changes nothing.
func content(t *testing.T, path string) map[string]string {
	t.Helper()
	files := map[string]string{}
	entries, err := os.ReadDir(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		data, err := os.ReadFile(filepath.Join(path, entry.Name()))
		if err != nil {
			t.Fatal(err)
		}
		files[entry.Name()] = string(data)
	}
	return files
}

// Everything stored must be there after the directory is reopened.
func TestFactsSurviveReopen(t *testing.T) {
	d := open(t, filepath.Join(t.TempDir(), "deep", "n1"))
	if info, err := os.Stat(d.Path()); err != nil || info.Mode().Perm() != 0o700 {
		t.Fatalf("mode of the directory: %v, %v", info.Mode(), err)
	}
	if !d.Fresh() {
		t.Fatal("a new directory is not fresh")
	}
	instance := d.Instance()
	for _, err := range []error{
		d.BindNode("n1"), d.BindName("blue"), d.SetClusterID("c-1"),
		d.SetPledge(json.RawMessage("{\"number\":\n \"x\"}")), d.SetWithdrawn([]string{"a", "b"}),
		d.SetHeartbeat(300 * time.Millisecond), d.Probe(),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	d = reopen(t, d)
	if d.Instance() != instance || d.NodeID() != "n1" || d.Fresh() {
		t.Fatalf("got instance %s, node %s, fresh %v", d.Instance(), d.NodeID(), d.Fresh())
	}
	if diff := cmp.Diff(Cluster{Name: "blue", ID: "c-1"}, d.Cluster()); diff != "" {
		t.Fatal(diff)
	}
	if record, ok, err := d.Pledge(); string(record) != `{"number":"x"}` || !ok || err != nil {
		t.Fatalf("pledge: %s, %v, %v", record, ok, err)
	}
	if numbers, err := d.Withdrawn(); !cmp.Equal(numbers, []string{"a", "b"}) || err != nil {
		t.Fatalf("withdrawn: %v, %v", numbers, err)
	}
	if heartbeat, err := d.Heartbeat(); heartbeat != 300*time.Millisecond || err != nil {
		t.Fatalf("heartbeat: %v, %v", heartbeat, err)
	}
	if err := d.ClearPledge(); err != nil {
		t.Fatal(err)
	}
	if _, ok, err := d.Pledge(); ok || err != nil {
		t.Fatalf("pledge after clear: %v, %v", ok, err)
	}
}

// A node that was refused because of its cluster name must be able to correct it, until it pledges.
func TestNameCanBeCorrected(t *testing.T) {
	d := open(t, t.TempDir())
	if err := errors.Join(d.BindNode("n1"), d.BindName("bleu"), d.BindName("blue"), d.SetPledge([]byte(`{}`))); err != nil {
		t.Fatal(err)
	}
	if err := d.BindName("red"); err == nil || d.Cluster().Name != "blue" {
		t.Errorf("after a pledge: %v, with the name %q", err, d.Cluster().Name)
	}
}

// A directory must refuse another node id, cluster name or cluster id.
func TestForeignIsRefused(t *testing.T) {
	d := open(t, t.TempDir())
	for _, err := range []error{d.BindNode("n1"), d.BindName("blue"), d.SetClusterID("c-1")} {
		if err != nil {
			t.Fatal(err)
		}
	}
	before := content(t, d.Path())
	for _, tc := range []struct {
		err  error
		want string
	}{
		{d.BindNode("n2"), `belongs to node "n1", not to "n2"`},
		{d.BindName("red"), `belongs to cluster "blue", not to "red"`},
		{d.SetClusterID("c-2"), "belongs to cluster id c-1, not to c-2"},
	} {
		if tc.err == nil || !strings.Contains(tc.err.Error(), tc.want) {
			t.Errorf("got %v, want %q", tc.err, tc.want)
		}
	}
	if diff := cmp.Diff(before, content(t, d.Path())); diff != "" {
		t.Errorf("the directory changed: %s", diff)
	}
}

// A second Open must fail while the directory is open. The lock must also end when the
// process is killed, which a child process shows.
func TestLock(t *testing.T) {
	if path := os.Getenv("HOLD_LOCK"); path != "" {
		open(t, path)
		os.Stdout.WriteString("locked\n")
		<-time.After(time.Hour) // without a timer, Go would report a deadlock and exit
	}
	path := t.TempDir()
	d := open(t, path)
	if _, err := Open(path, Options{}); !errors.Is(err, ErrInUse) || !strings.Contains(err.Error(), path+" is in use by another process") {
		t.Fatalf("second open: %v", err)
	}
	d.Close()

	child := exec.Command(os.Args[0], "-test.run=^TestLock$")
	child.Env = append(os.Environ(), "HOLD_LOCK="+path)
	out, err := child.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := out.Read(make([]byte, 16)); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(path, Options{}); !errors.Is(err, ErrInUse) {
		t.Fatalf("open while the child lives: %v", err)
	}
	child.Process.Kill()
	child.Wait()
	open(t, path)
}

// A damaged or foreign directory or one with a newer format must be refused with the
// cause, and must not change. Each file is damaged in turn.
func TestRefusedUnchanged(t *testing.T) {
	cases := []struct{ file, data, want string }{
		{
			"format", string(addChecksum(formatPrefix + "2")),
			"has format 2, but this version of holdfast only knows formats up to 1",
		},
		{"format", "rubbish", "format is damaged"},
		{"format", string(addChecksum("rubbish")), "format is damaged: invalid format"},
		{"instance", "", "instance is damaged"},
		{"instance", string(addChecksum("x")), "instance is damaged: no instance id"},
		{"node-id", "n1\n", "node-id is damaged: the checksum"},
		{"cluster", string(addChecksum("{")), "cluster is damaged"},
		{"pledge", "{}\ncrc32c 00000000\n", "pledge is damaged"},
		{"withdrawn", string(addChecksum("{}")), "withdrawn is damaged"},
		{"heartbeat", string(addChecksum("fast")), "heartbeat is damaged"},
	}
	for _, tc := range cases {
		d := open(t, t.TempDir())
		if err := d.BindNode("n1"); err != nil {
			t.Fatal(err)
		}
		d.Close()
		if err := os.WriteFile(filepath.Join(d.Path(), tc.file), []byte(tc.data), 0o600); err != nil {
			t.Fatal(err)
		}
		before := content(t, d.Path())
		_, err := Open(d.Path(), Options{})
		if err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s %q: got %v, want %q", tc.file, tc.data, err, tc.want)
		}
		if diff := cmp.Diff(before, content(t, d.Path())); diff != "" {
			t.Errorf("%s: the directory changed: %s", tc.file, diff)
		}
	}
}

// A missing instance file is damage, not a new node, and a directory with other files
// must be refused.
func TestMissingFiles(t *testing.T) {
	d := open(t, t.TempDir())
	d.Close()
	os.Remove(filepath.Join(d.Path(), "instance"))
	var damage *DamageError
	if _, err := Open(d.Path(), Options{}); !errors.As(err, &damage) {
		t.Errorf("without instance: %v", err)
	}

	other := t.TempDir()
	os.WriteFile(filepath.Join(other, "photo.jpg"), nil, 0o600)
	if _, err := Open(other, Options{}); err == nil || !strings.Contains(err.Error(), `it has a file "photo.jpg"`) {
		t.Errorf("foreign directory: %v", err)
	}
	if files := content(t, other); len(files) != 1 {
		t.Errorf("the foreign directory changed: %v", files)
	}
}

// After a crash during its creation, a directory must still open. The creation fails at
// each write in turn.
func TestInterruptedMaking(t *testing.T) {
	for _, step := range []string{instanceFile, formatFile} {
		path := t.TempDir()
		broken := errors.New("power lost")
		_, err := Open(path, Options{Gate: func(what string) error {
			if what == step {
				return broken
			}
			return nil
		}})
		if !errors.Is(err, broken) {
			t.Fatalf("%s: %v", step, err)
		}
		if d := open(t, path); d.Instance() == "" || !d.Fresh() {
			t.Errorf("%s: opened as %q", step, d.Instance())
		}
	}
}

// A failed write must keep the old content, and Probe must detect a broken disk.
func TestBrokenDisk(t *testing.T) {
	var broken error
	d, err := Open(t.TempDir(), Options{Gate: func(string) error { return broken }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	if err := d.SetWithdrawn([]string{"a"}); err != nil {
		t.Fatal(err)
	}
	broken = errors.New("input/output error")
	if err := d.SetWithdrawn([]string{"a", "b"}); !errors.Is(err, broken) {
		t.Errorf("write: %v", err)
	}
	if err := d.Probe(); !errors.Is(err, broken) {
		t.Errorf("probe: %v", err)
	}
	if err := d.BindNode("n1"); !errors.Is(err, broken) || d.NodeID() != "" {
		t.Errorf("bind: %v, node id %q", err, d.NodeID())
	}
	if numbers, _ := d.Withdrawn(); !cmp.Equal(numbers, []string{"a"}) {
		t.Errorf("withdrawn: %v", numbers)
	}
	broken = nil
	os.RemoveAll(d.Path())
	if err := d.Probe(); err == nil {
		t.Error("probe of a removed directory succeeded")
	}
}
