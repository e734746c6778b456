//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// nobody is the id of a user without privileges.
const nobody = 65534

// openTempDir returns a temporary directory that every user can reach, with a short path.
func openTempDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "holdfast") //nolint:usetesting // only its owner can enter a t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

// unprivileged makes a command run as nobody if the test runs as root.
func unprivileged(cmd *exec.Cmd) *exec.Cmd {
	if os.Geteuid() == 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	cmd.Dir = "/"
	return cmd
}

// servedByNobody returns a stopped cluster of one node that runs as nobody and has a content, and a
// function that starts the node, waits until it serves the content, and kills it.
func servedByNobody(t *testing.T) (m *machines, serves func()) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root can run a node as another user")
	}
	m = prepare(t, openTempDir(t), 1)
	program, err := os.ReadFile(m.bin)
	m.bin = filepath.Join(m.dir, "holdfast")
	if err := errors.Join(err, os.WriteFile(m.bin, program, 0o755), os.Mkdir(m.data(1), 0o700), os.Chown(m.data(1), nobody, nobody)); err != nil {
		t.Fatal(err)
	}
	start := func() {
		t.Helper()
		m.startAs(1, procs.Spec{Cmd: unprivileged(m.command(1))})
		m.eventually(time.Minute, "the node is ready", func() error { return m.client(1).Ready(t.Context(), true) })
	}
	f := newFile("file", 100_000, 1)
	start()
	m.put(m.client(1), f, 1)
	m.kill(1)
	return m, func() {
		t.Helper()
		start()
		m.eventually(time.Minute, "the content is served", func() error { return m.readable(1, f) })
		m.kill(1)
	}
}

// listing returns the name, owner, size and time of change of everything below a directory.
func listing(t *testing.T, dir string) (lines []string) {
	t.Helper()
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && path != dir {
			lines = append(lines, fmt.Sprint(path, info.Sys().(*syscall.Stat_t).Uid, info.Size(), info.ModTime()))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return lines
}

// fails runs a command that must fail by itself, and returns its output.
func fails(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	p := procs.Start(t, procs.Spec{Cmd: cmd})
	if err := p.Wait(30 * time.Second); err == nil {
		t.Fatalf("%v has not failed", cmd.Args)
	}
	return p.Output()
}

// Whichever file the node needs but may not use, it must say how to give it back, and neither call
// it damaged nor set it aside.
func TestWrongOwnerIsNoDamage(t *testing.T) {
	m, serves := servedByNobody(t)
	id, err := os.ReadFile(filepath.Join(m.data(1), "cluster"))
	if err != nil {
		t.Fatal(err)
	}
	recovery := exec.Command(m.bin, "raft", "recover", "--data-dir", m.data(1), "--confirm", regexp.MustCompile(`[0-9a-f-]{36}`).FindString(string(id)))
	if out, err := unprivileged(recovery).CombinedOutput(); err != nil { // it writes a snapshot
		t.Fatalf("%v: %s", err, out)
	}
	alarming := regexp.MustCompile(`damage|empty|remove|delete|rejoin|replace-content-dir [0-9a-f]`)
	for _, pattern := range []string{
		"lock", "cluster", "raft", "raft/log.db", "raft/snapshots", "raft/snapshots/*", "raft/snapshots/*/meta.json", "raft/snapshots/*/meta.crc32c",
		"raft/snapshots/*/state.bin", "content", "content/label", "content/small.db", "content/chains", "content/chains/*/*.copy",
	} {
		paths, err := filepath.Glob(filepath.Join(m.data(1), pattern))
		if err != nil || len(paths) == 0 {
			t.Fatalf("%s: %v, %v", pattern, paths, err)
		}
		if err := errors.Join(os.Chown(paths[0], 0, 0), os.Chmod(paths[0], 0o700)); err != nil {
			t.Fatal(err)
		}
		said := fails(t, unprivileged(m.command(1)))
		said = said[strings.LastIndex(said, "\nholdfast: ")+1:]
		if !strings.Contains(said, "chown -R nobody "+m.data(1)) || alarming.MatchString(said) {
			t.Errorf("%s: %s", pattern, said)
		}
		if err := os.Chown(paths[0], nobody, nobody); err != nil {
			t.Fatal(err)
		}
	}
	serves()
}
