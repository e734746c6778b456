//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
)

// printed returns the first match of a pattern in the output of a process so far.
func printed(p *procs.Process, pattern string) ([]string, error) {
	text := p.Output()
	if m := regexp.MustCompile(pattern).FindStringSubmatch(text); m != nil {
		return m, nil
	}
	return nil, fmt.Errorf("no line matches %q in:\n%s", pattern, text)
}

// TestDev: `holdfast dev` starts three processes and prints how to kill and restart them,
// and how to join a node. The cluster survives the death of the leader, and the
// printed command restarts the node. Ctrl-C stops everything and leaves no files.
func TestDev(t *testing.T) {
	m := prepare(t, t.TempDir(), 3)
	tmp := t.TempDir()
	cmd := exec.Command(m.bin, "dev", "--nodes", "3", "--base-port", strconv.Itoa(m.base))
	cmd.Env = append(os.Environ(), "TMPDIR="+tmp)
	dev := procs.Start(t, procs.Spec{Cmd: cmd, EndSignal: syscall.SIGINT})

	m.eventually(time.Minute, "dev prints how to kill the leader", func() error {
		_, err := printed(dev, `kill -9 \d+\n`)
		return err
	})
	if _, err := printed(dev, fmt.Sprintf(`export HOLDFAST_ADDR=http://127\.0\.0\.1:%d,`, m.base+1)); err != nil {
		t.Error(err)
	}
	var pids []int
	for _, match := range regexp.MustCompile(`(?m)^n\d+\s+(\d+)\s`).FindAllStringSubmatch(dev.Output(), -1) {
		pid, _ := strconv.Atoi(match[1])
		pids = append(pids, pid)
	}
	if len(pids) != 3 {
		t.Fatalf("dev lists processes %v, want three:\n%s", pids, dev.Output())
	}
	m.eventually(time.Minute, "dev has printed everything", func() error {
		_, err := printed(dev, `Ctrl-C stops everything`)
		return err
	})
	join, err := printed(dev, `(?s)\n  (\S+ agent .*?) 2>n4\.log &\n`)
	if err != nil {
		t.Fatal(err)
	}
	kill, _ := printed(dev, `kill -9 \d+`)
	if out, err := exec.Command("sh", "-c", kill[0]).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", kill[0], err, out)
	}
	var restart []string
	m.eventually(30*time.Second, "dev prints how to restart the dead node", func() (err error) {
		restart, err = printed(dev, `(?m)in another terminal:\s*(\S+ agent --node-id n\d .*)\n`)
		return err
	})
	m.eventually(30*time.Second, "the remaining nodes accept a write", func() error {
		_, err := m.clients(1, 2, 3).PutChain(t.Context(), "after", chainSpec(3))
		return err
	})
	again := procs.Start(t, procs.Spec{Cmd: exec.Command("sh", "-c", "exec "+restart[1])})
	m.eventually(time.Minute, "the chain has three live copies again", func() error {
		c, err := m.clients(1, 2, 3).Chain(t.Context(), "after")
		if err == nil && c.Health != "healthy" {
			err = fmt.Errorf("chain after is %s", c.Health)
		}
		return err
	})
	fourth := exec.Command("sh", "-c", "exec "+join[1])
	fourth.Env = append(os.Environ(), "PATH="+filepath.Dir(m.bin))
	m.startAs(4, procs.Spec{Cmd: fourth})
	m.eventually(time.Minute, "the printed command joins a node that gets a copy", func() error {
		if _, err := m.clients(1, 2, 3).PutChain(t.Context(), "four", chainSpec(4)); err != nil {
			return err
		}
		c, err := m.clients(1, 2, 3).Chain(t.Context(), "four")
		if err == nil && c.Health != "healthy" {
			err = fmt.Errorf("chain four is %s", c.Health)
		}
		return err
	})
	m.kill(4)
	again.Kill()

	dev.Stop(syscall.SIGINT)
	for _, pid := range pids {
		if err := syscall.Kill(pid, 0); err == nil {
			t.Errorf("process %d is still running after dev has ended", pid)
		}
	}
	if left, _ := filepath.Glob(filepath.Join(tmp, "*")); len(left) > 0 {
		t.Errorf("dev left %v behind", left)
	}
}

// refused runs the binary. It must end soon, with that exit code and a last line on stderr
// that contains words.
func refused(t *testing.T, code int, words string, args ...string) {
	t.Helper()
	cmd := exec.Command(binary(t), args...)
	cmd.Stdout = io.Discard
	p := procs.Start(t, procs.Spec{Cmd: cmd})
	_ = p.Wait(20 * time.Second)
	last := strings.TrimSpace(p.Output())
	last = last[strings.LastIndexByte(last, '\n')+1:]
	if got := p.ExitCode(); got != code || !strings.Contains(last, words) {
		t.Errorf("%v: exit %d with %q, want exit %d and the words %q", args, got, last, code, words)
	}
}

// TestBadStarts: an agent that cannot start names the flag, port or file in one line.
func TestBadStarts(t *testing.T) {
	dir := t.TempDir()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	port := taken.Addr().String()
	free := fmt.Sprintf("127.0.0.1:%d", ports(1))

	refused(t, 2, "--bootstrap-expect", "agent", "--data-dir", filepath.Join(dir, "a"))
	refused(t, 2, "--data-dir", "agent", "--bootstrap-expect", "1")
	refused(t, 2, "--bootstrap-expect", "agent", "--data-dir", filepath.Join(dir, "a"), "--bootstrap-expect", "2")
	refused(t, 2, "--node-id", "agent", "--data-dir", filepath.Join(dir, "a"), "--bootstrap-expect", "1", "--node-id", "a/b")
	refused(t, 2, "--listen", "agent", "--data-dir", filepath.Join(dir, "a"), "--bootstrap-expect", "1", "--listen", "10.1.2.3:7400")
	refused(t, 2, "--role", "agent", "--data-dir", filepath.Join(dir, "a"), "--bootstrap-expect", "1", "--role", "client")
	refused(t, 1, port, "agent", "--node-id", "a", "--data-dir", filepath.Join(dir, "a"), "--bootstrap-expect", "1", "--listen", port, "--http", free)
	refused(t, 1, port, "agent", "--node-id", "a", "--data-dir", filepath.Join(dir, "b"), "--bootstrap-expect", "1", "--listen", free, "--http", port)
}

// TestDamagedDirectory: if a file in the data directory is damaged, the agent names it,
// does not start, and does not change it.
func TestDamagedDirectory(t *testing.T) {
	m := boot(t, 1)
	m.put(m.client(1), newFile("a", 1000, 1), 1)
	m.kill(1)
	for _, name := range []string{"instance", "cluster", "log.db"} {
		path := m.find(name)
		before, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		damaged := append([]byte("garbage"), before[min(7, len(before)):]...)
		if len(damaged) > 8192 {
			damaged = append(bytes.Repeat([]byte("garbage!"), 1024), before[8192:]...)
		}
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		refused(t, 1, path, "agent", "--node-id", "n1", "--data-dir", m.data(1), "--listen", m.node(1), "--http", m.http(1))
		if after, err := os.ReadFile(path); err != nil || !bytes.Equal(after, damaged) {
			t.Errorf("the damaged %s was changed (%v)", path, err)
		}
		if err := os.WriteFile(path, before, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	m.start(1)
	m.eventually(time.Minute, "the repaired directory serves again", func() error {
		return m.client(1).Ready(t.Context(), true)
	})
}

// find returns the path of the file of that name below node 1's directory.
func (m *machines) find(name string) string {
	m.t.Helper()
	var found string
	err := filepath.WalkDir(m.data(1), func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Name() == name && !d.IsDir() {
			found = path
		}
		return err
	})
	if err != nil || found == "" {
		m.t.Fatalf("no file %s below %s (%v)", name, m.data(1), err)
	}
	return found
}
