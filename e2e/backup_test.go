//go:build e2e

package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// confirmation returns the id that a dry run of a restore asks for.
func (m *machines) confirmation(dir string, args ...string) string {
	m.t.Helper()
	out, err := m.holdfast(append([]string{"backup", "restore", dir}, args...)...)
	_, id, asks := strings.Cut(out, "add --confirm ")
	if err == nil || !asks {
		m.t.Fatalf("a dry run must fail and ask for --confirm: %v\n%s", err, out)
	}
	return strings.TrimSpace(id)
}

// TestBackupOfOneChain: a chain is put back, and the command that is printed undoes that.
func TestBackupOfOneChain(t *testing.T) {
	m, dir := boot(t, 1), filepath.Join(t.TempDir(), "backup")
	saved, present := newFile("a", 1000, 1), newFile("a", 1000, 2)
	m.put(m.any(), saved, 1)
	m.must("backup", "save", dir)
	m.put(m.any(), present, 1)
	out := m.must("backup", "restore", dir, "--chain", "a", "--confirm", m.confirmation(dir, "--chain", "a"))
	if err := m.readable(1, saved); err != nil {
		t.Fatal(err)
	}
	_, undo, _ := strings.Cut(out, "holdfast chain revert ")
	t.Log(out, m.must(append([]string{"chain", "revert"}, strings.Fields(undo)...)...))
	m.eventually(time.Minute, "the replaced content is back", func() error { return m.readable(1, present) })
}

// TestBackupSurvives: a save that is killed, or whose disk takes no more, leaves the last backup
// whole. One that loses the only node that it was told of goes on with the others.
func TestBackupSurvives(t *testing.T) {
	m, dir := boot(t, 3), filepath.Join(t.TempDir(), "backup")
	m.put(m.any(), newFile("first", 1000, 0), 3)
	m.must("backup", "save", dir)
	m.put(m.any(), newFile("large", 4<<20, 1), 1)
	m.eventually(patience, "all chains are healthy", m.healthy)
	wantBackups := func(count int) {
		t.Helper()
		var out struct{ Backups []any }
		if text := m.must("backup", "verify", dir, "-o", "json"); json.Unmarshal([]byte(text), &out) != nil || len(out.Backups) != count {
			t.Fatalf("want %d backups: %s", count, text)
		}
	}
	large, err := m.any().Chain(t.Context(), "large")
	if err != nil {
		t.Fatal(err)
	}
	holder, _ := strconv.Atoi(strings.TrimPrefix(large.Holders[0].Node, "n"))
	asked := holder%3 + 1
	save := []string{m.bin, "backup", "save", dir, "--addr", m.http(asked), "--timeout", "30s"}

	limited := exec.Command("sh", append([]string{"-c", `ulimit -f 1024; exec "$@"`, "sh"}, save...)...)
	if out, err := limited.CombinedOutput(); err == nil || !strings.Contains(string(out), "earlier backups are unchanged") {
		t.Fatalf("with a limit of the size of files: %v\n%s", err, out)
	}
	wantBackups(1)

	// during causes a fault when the save has written its snapshot. It cannot end
	// before, because the only holder of a chain is paused.
	during := func(fault func(*procs.Process)) error {
		m.process(holder).Signal(syscall.SIGSTOP)
		began := time.Now()
		saving := procs.Start(t, procs.Spec{Cmd: exec.Command(save[0], save[1:]...)})
		m.eventually(time.Minute, "the save has written its snapshot", func() error {
			snapshots, _ := filepath.Glob(filepath.Join(dir, "backups", "*.snap"))
			for _, name := range snapshots {
				if info, err := os.Stat(name); err == nil && info.ModTime().After(began) {
					return nil
				}
			}
			return os.ErrNotExist
		})
		fault(saving)
		m.process(holder).Signal(syscall.SIGCONT)
		return saving.Wait(2 * time.Minute)
	}
	if during((*procs.Process).Kill) == nil {
		t.Fatal("the save has ended before it was killed")
	}
	wantBackups(1)
	if err := during(func(*procs.Process) { m.kill(asked) }); err != nil {
		t.Fatal(err)
	}
	wantBackups(2)
	if left, _ := os.ReadDir(filepath.Join(dir, "partial")); len(left) > 0 {
		t.Errorf("partial files are left: %v", left)
	}
}
