//go:build e2e && linux && (amd64 || arm64)

package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
	"github.com/holdfast-cluster/holdfast/internal/testing/powercut"
)

func TestMain(m *testing.M) {
	powercut.Enter()
	enterService()
	os.Exit(m.Run())
}

// disk controls the syncs of one process.
type disk struct {
	fault   atomic.Pointer[syscall.Errno]
	hanging atomic.Bool
}

func (d *disk) watch(p *powercut.Program, c powercut.Call) error {
	if c.File == nil {
		return nil
	}
	if d.hanging.Load() {
		<-p.Ended()
	}
	if errno := d.fault.Load(); errno != nil {
		return *errno
	}
	return nil
}

func (d *disk) fail(errno syscall.Errno) { d.fault.Store(&errno) }

// restartOn restarts node i on a disk that the test controls.
func (m *machines) restartOn(i int, d *disk) {
	m.t.Helper()
	m.kill(i)
	cmd := m.command(i)
	m.startAs(i, procs.Spec{Cmd: cmd, Launch: func() error {
		_, err := powercut.Start(cmd, d.watch)
		if errors.Is(err, powercut.ErrUnsupported) {
			m.t.Skipf("cannot trace system calls: %v", err)
		}
		return err
	}})
	m.eventually(time.Minute, fmt.Sprintf("n%d is ready again", i), func() error { return m.client(i).Ready(m.t.Context(), true) })
}

// ended waits until node i has stopped itself. Its exit code must not be 0, and the last
// line of its log must contain the texts.
func (m *machines) ended(i int, limit time.Duration, texts ...string) {
	m.t.Helper()
	if err := m.process(i).Wait(limit); err == nil {
		m.t.Errorf("n%d ended with exit code 0", i)
	}
	log := m.ends(i)
	lines := strings.Split(strings.TrimSpace(log), "\n")
	last := lines[len(lines)-1]
	m.t.Logf("n%d: %s", i, last)
	for _, text := range texts {
		if !strings.Contains(last, text) {
			m.t.Errorf("n%d ended with %q, want %q in it", i, last, text)
		}
	}
	if strings.Contains(log, "goroutine ") {
		m.t.Errorf("n%d panicked", i)
	}
}

// write creates a chain through one of the nodes.
func (m *machines) write(nodes []int, id string) error {
	ctx, cancel := context.WithTimeout(m.t.Context(), 2*time.Second)
	defer cancel()
	_, err := m.clients(nodes...).PutChain(ctx, id, api.Spec{})
	return err
}

// The syncs of the leader's disk hang. Another node accepts writes after the write timeout
// and an election. The old leader stops and logs the reason. Restarted with a working disk,
// it has all acknowledged writes.
func TestLeaderWithHangingDisk(t *testing.T) {
	m := boot(t, 3)
	d := new(disk)
	m.restartOn(1, d)
	m.lead(1)
	if err := m.write([]int{1}, "before"); err != nil {
		t.Fatal(err)
	}
	d.hanging.Store(true)
	began := time.Now()
	lost := m.write([]int{1}, "in-between") // makes sure that a write is waiting for the disk
	if lost == nil {
		t.Error("a write that is not on disk was acknowledged")
	}
	m.eventually(time.Minute, "another node accepts writes", func() error { return m.write(m.others(1), "after") })
	t.Logf("a write was accepted %v after the leader's disk began to hang", time.Since(began))
	m.ended(1, time.Minute, "raft log", "no answer from the disk for 10s", "check the disk")
	m.start(1)
	m.eventually(time.Minute, "n1 is back", func() error { return m.client(1).Ready(t.Context(), true) })
	for _, id := range []string{"before", "after"} {
		if _, err := m.client(1).Chain(t.Context(), id); err != nil {
			t.Errorf("acknowledged chain %s: %v", id, err)
		}
	}
}

// A leader stops at once and logs the reason if the disk with its log fails, becomes
// read-only or is full. Another node takes over, and no acknowledged write is lost.
func TestLeaderWithBrokenDisk(t *testing.T) {
	for _, errno := range []syscall.Errno{syscall.EIO, syscall.EROFS, syscall.ENOSPC} {
		t.Run(errno.Error(), func(t *testing.T) {
			m := boot(t, 3)
			d := new(disk)
			m.restartOn(1, d)
			m.lead(1)
			if err := m.write([]int{1}, "before"); err != nil {
				t.Fatal(err)
			}
			d.fail(errno)
			m.eventually(time.Minute, "another node accepts writes", func() error { return m.write(m.others(1), "after") })
			m.ended(1, time.Minute, "raft log", m.data(1), errno.Error(), "check the disk")
			m.start(1)
			m.eventually(time.Minute, "n1 is back", func() error { return m.client(1).Ready(t.Context(), true) })
			for _, id := range []string{"before", "after"} {
				if _, err := m.client(1).Chain(t.Context(), id); err != nil {
					t.Errorf("acknowledged chain %s: %v", id, err)
				}
			}
		})
	}
}

// A node stops if its disk is too full to write the log, whether it leads or not. The
// others continue. When there is space again, the node returns and has all writes. A
// ballast file fills the small file system of its data directory.
func TestFullDiskUnderTheLog(t *testing.T) {
	for name, leads := range map[string]bool{"follower": false, "leader": true} {
		t.Run(name, func(t *testing.T) { fullDiskUnderTheLog(t, leads) })
	}
}

func fullDiskUnderTheLog(t *testing.T, leads bool) {
	t.Helper()
	m := &machines{t: t, dir: t.TempDir()}
	mount(t, m.data(2), "64m")
	m = bootIn(t, m.dir, 3)
	victim := 2
	if leads {
		m.lead(victim)
	} else {
		m.lead(1)
	}
	ballast := filepath.Join(m.data(victim), "ballast")
	fill(t, ballast)
	began := time.Now()
	var acked []string
	m.eventually(time.Minute, "the node with the full disk stops", func() error {
		id := fmt.Sprintf("chain-%03d", len(acked))
		if err := m.write(m.others(victim), id); err != nil {
			return err
		}
		acked = append(acked, id)
		if !m.hasLogged(victim, "node stopped") {
			return errors.New("it is still running")
		}
		return nil
	})
	m.ended(victim, time.Minute, "raft log", m.data(victim), "no space left on device")
	t.Logf("%d writes were acknowledged in the %v until the node had stopped", len(acked), time.Since(began))
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	m.start(victim)
	m.eventually(time.Minute, "the node is back", func() error { return m.client(victim).Ready(t.Context(), true) })
	for _, id := range acked {
		if _, err := m.client(victim).Chain(t.Context(), id); err != nil {
			t.Errorf("acknowledged chain %s: %v", id, err)
		}
	}
}

// hasLogged reports whether node i has logged the text.
func (m *machines) hasLogged(i int, text string) bool {
	log, err := os.ReadFile(m.log(i))
	return err == nil && bytes.Contains(log, []byte(text))
}

// Content that would use the disk reserve is refused with no-space. The nodes continue to
// serve, vote and accept other writes. When there is space again, content is accepted.
func TestFullDiskUnderContent(t *testing.T) {
	m := boot(t, 3, "--disk-reserve", "4MiB")
	for i := 1; i <= 3; i++ {
		m.kill(i)
		moveToVolume(t, filepath.Join(m.data(i), "content"), "16m")
		m.start(i)
		m.eventually(time.Minute, "the node is ready", func() error { return m.client(i).Ready(t.Context(), true) })
	}
	var kept []file
	refused := file{}
	for n := range 8 {
		f := newFile(fmt.Sprintf("file-%d", n), 3<<20, uint64(n+1))
		desired := 3
		if _, err := m.any().PutChain(t.Context(), f.id, api.Spec{Desired: &desired}); err != nil {
			t.Fatal(err)
		}
		_, err := m.any().PutContent(t.Context(), f.id, bytes.NewReader(f.data), int64(len(f.data)))
		if err != nil {
			if !strings.Contains(err.Error(), string(api.NoSpace)) {
				t.Errorf("the upload failed with %v, want %s", err, api.NoSpace)
			}
			t.Logf("after %d files: %v", n, err)
			refused = f
			break
		}
		kept = append(kept, f)
	}
	if refused.id == "" || len(kept) == 0 {
		t.Fatalf("%d files of 3 MiB were accepted on 12 MiB, refused was %q", len(kept), refused.id)
	}
	for i := 1; i <= 3; i++ {
		var volume syscall.Statfs_t
		if err := syscall.Statfs(filepath.Join(m.data(i), "content"), &volume); err != nil {
			t.Fatal(err)
		}
		if free := int64(volume.Bavail) * volume.Bsize; free < 4<<20 {
			t.Errorf("only %d bytes are free on n%d, the reserve is 4 MiB", free, i)
		}
	}
	if err := m.write(m.alive(), "another"); err != nil {
		t.Errorf("a write without content: %v", err)
	}
	for _, i := range m.alive() {
		if err := m.client(i).Ready(t.Context(), true); err != nil {
			t.Errorf("n%d: %v", i, err)
		}
		for _, f := range kept {
			m.eventually(time.Minute, "accepted content is served", func() error { return m.readable(i, f) })
		}
	}
	if _, err := m.any().DeleteChain(t.Context(), kept[0].id, "free some space"); err != nil {
		t.Fatal(err)
	}
	m.eventually(time.Minute, "content is accepted again", func() error {
		_, err := m.any().PutContent(t.Context(), refused.id, bytes.NewReader(refused.data), int64(len(refused.data)))
		return err
	})
	for _, i := range m.alive() {
		m.eventually(time.Minute, "the content is served", func() error { return m.readable(i, refused) })
	}
}

// If the disks become full during an upload, it is refused with no-space and leaves no
// files. The nodes continue, and accept the same content when there is space again. Ballast
// files fill all three volumes in the middle of the upload.
func TestDiskFillsUnderContent(t *testing.T) {
	m := boot(t, 3, "--disk-reserve", "64KiB")
	content := func(i int) string { return filepath.Join(m.data(i), "content") }
	for i := 1; i <= 3; i++ {
		m.kill(i)
		moveToVolume(t, content(i), "32m")
		m.start(i)
		m.eventually(time.Minute, "the node is ready", func() error { return m.client(i).Ready(t.Context(), true) })
	}
	f := newFile("file", 16<<20, 1)
	desired := 3
	if _, err := m.any().PutChain(t.Context(), f.id, api.Spec{Desired: &desired}); err != nil {
		t.Fatal(err)
	}
	ballast := func(i int) string { return filepath.Join(content(i), "ballast") }
	half := len(f.data) / 2
	filled := false
	full := readerFunc(func([]byte) (int, error) {
		if !filled {
			filled = true
			for i := 1; i <= 3; i++ {
				fill(t, ballast(i))
			}
		}
		return 0, io.EOF
	})
	body := io.MultiReader(bytes.NewReader(f.data[:half]), full, bytes.NewReader(f.data[half:]))
	_, err := m.any().PutContent(t.Context(), f.id, body, int64(len(f.data)))
	if err == nil || !strings.Contains(err.Error(), string(api.NoSpace)) || !filled {
		t.Fatalf("got %v, want %s; the disks were filled: %t", err, api.NoSpace, filled)
	}
	t.Log(err)
	m.eventually(time.Minute, "no partial files are left", func() error {
		for i := 1; i <= 3; i++ {
			for _, ending := range []string{"*.tmp", "*.part", "*.blob"} {
				if left, err := filepath.Glob(filepath.Join(content(i), "chains", "*", ending)); err != nil || len(left) > 0 {
					return fmt.Errorf("%v: %w", left, err)
				}
			}
		}
		return nil
	})
	if err := m.write(m.alive(), "another"); err != nil {
		t.Errorf("a write without content: %v", err)
	}
	for i := 1; i <= 3; i++ {
		if err := os.Remove(ballast(i)); err != nil {
			t.Fatal(err)
		}
	}
	m.eventually(time.Minute, "content is accepted again", func() error {
		_, err := m.any().PutContent(t.Context(), f.id, bytes.NewReader(f.data), int64(len(f.data)))
		return err
	})
	for i := 1; i <= 3; i++ {
		m.eventually(time.Minute, "the content is served", func() error { return m.readable(i, f) })
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

// A node whose content volume becomes read-only continues to serve and vote. It counts as
// sick, and new content goes to the other nodes. It is alive again when the volume is
// writable. The test mounts a read-only file system over the directory.
func TestContentTurnsReadOnly(t *testing.T) {
	m := boot(t, 3)
	desired := 2
	put := func(f file) error {
		_, err := m.clients(2, 3).PutContent(t.Context(), f.id, bytes.NewReader(f.data), int64(len(f.data)))
		return err
	}
	create := func(f file) {
		t.Helper()
		if _, err := m.any().PutChain(t.Context(), f.id, api.Spec{Desired: &desired}); err != nil {
			t.Fatal(err)
		}
	}
	before, after := newFile("before", 1<<20, 1), newFile("after", 1<<20, 2)
	create(before)
	m.eventually(time.Minute, "content is accepted", func() error { return put(before) })

	dir := filepath.Join(m.data(1), "content")
	err := syscall.Mount(dir, dir, "", syscall.MS_BIND, "")
	if err == nil {
		t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
		err = syscall.Mount("", dir, "", syscall.MS_REMOUNT|syscall.MS_BIND|syscall.MS_RDONLY, "")
	}
	if err != nil {
		t.Skipf("cannot mount read-only: %v", err)
	}
	is := func(want string) func() error {
		return func() error {
			n, err := m.client(2).Node(t.Context(), "n1")
			if err == nil && n.State != want {
				err = fmt.Errorf("it is %s", n.State)
			}
			return err
		}
	}
	m.eventually(time.Minute, "n1 is sick", is("sick"))
	create(after)
	took := m.eventually(time.Minute, "the other nodes accept content", func() error { return put(after) })
	t.Logf("content was accepted %v after its chain was created", took)
	for i := 1; i <= 3; i++ {
		if err := m.client(i).Ready(t.Context(), true); err != nil {
			t.Errorf("n%d: %v", i, err)
		}
		for _, f := range []file{before, after} {
			m.eventually(time.Minute, "the content is served", func() error { return m.readable(i, f) })
		}
	}
	if err := syscall.Unmount(dir, 0); err != nil {
		t.Fatal(err)
	}
	m.eventually(time.Minute, "n1 is alive", is("alive"))
}

// A node whose data directory is on a read-only file system does not start, and names the
// directory and the reason.
func TestReadOnlyDisk(t *testing.T) {
	m := &machines{t: t, dir: t.TempDir()}
	mount(t, m.data(1), "64m")
	m = bootIn(t, m.dir, 1)
	m.kill(1)
	if err := syscall.Mount("", m.data(1), "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""); err != nil {
		t.Skipf("cannot remount read-only: %v", err)
	}
	m.start(1)
	m.ended(1, time.Minute, m.data(1), "read-only file system", "mount it writable")
}

// A saved snapshot and a downloaded content survive a power cut once the command has
// succeeded. The commands run on a disk that loses everything that was not synced, and on
// one that loses only file contents.
func TestSavedFilesSurvivePowerCut(t *testing.T) {
	m := boot(t, 1)
	f := newFile("file", 100_000, 1)
	m.put(m.any(), f, 1)
	root := t.TempDir()
	disk, err := powercut.NewSyncedState(root)
	if err != nil {
		t.Fatal(err)
	}
	defer disk.Close()
	save := func(name string, args ...string) powercut.Cut {
		t.Helper()
		cmd := exec.Command(m.bin, append(args, filepath.Join(root, name))...)
		cmd.Env = append(os.Environ(), "HOLDFAST_ADDR=http://"+m.http(1))
		cut, err := powercut.Kill(cmd, disk, -1, t.TempDir())
		if errors.Is(err, powercut.ErrUnsupported) {
			t.Skipf("cannot trace system calls: %v", err)
		}
		if err != nil {
			t.Fatal(err)
		}
		return cut
	}
	cut := save("a.snap", "snapshot", "save")
	t.Log(m.must("snapshot", "inspect", filepath.Join(cut.Synced, "a.snap")))
	cut = save("file", "content", "get", f.id)
	for _, dir := range []string{cut.Synced, cut.Named} {
		if got, err := os.ReadFile(filepath.Join(dir, "file")); err != nil || !bytes.Equal(got, f.data) {
			t.Errorf("%d bytes of the content are left (%v), want all", len(got), err)
		}
	}
}
