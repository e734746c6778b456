//go:build e2e && linux

package e2e

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
)

// TestRollback: under load, all nodes of a release are replaced by this build with --feature-level-max.
// They write raft snapshots. Then they go back to the release in place, one of them after a kill. No
// acknowledged write is lost, and the release restores a snapshot file of this build. From 0.2.0 on,
// workers and Redis run meanwhile.
func TestRollback(t *testing.T) {
	t.Parallel()
	forReleases(t, level010, rollBack)
}

func rollBack(t *testing.T, level int) {
	m, old := bootOlder(t, level)
	m.newer = []string{"--feature-level-max", strconv.Itoa(level)}
	m.set(map[string]any{"drop_grace": "100ms"})
	intact := func() {}
	if level >= level020 {
		intact = m.serve(level).intact
	}
	files := []file{newFile("large", 300_000, 1), newFile("small", 100, 2)}
	m.put(m.any(), files[0], 2)
	m.put(m.any(), files[1], 3)
	clients := m.load(files[0].id)
	replaceAll := func(bin string) {
		for i := 1; i <= m.count; i++ {
			m.replace(i, bin)
			if i == 1 {
				m.lead(1) // the only node of its build
				clients.equalStates()
			}
			intact()
		}
		clients.equalStates()
		if got := m.level(); got != level {
			t.Fatalf("feature level %d, want %d", got, level)
		}
	}

	replaceAll("")
	if out := m.must("status"); !strings.Contains(out, fmt.Sprintf("level is held at %d by n1, n2", level)) {
		t.Errorf("holdfast status:\n%s", out)
	}
	saved := filepath.Join(t.TempDir(), "new.snap")
	clients.writeSnapshots(saved)
	intact()
	clients.equalStates()

	m.kill(1)
	m.bins[1] = old
	m.start(1)
	m.eventually(time.Minute, "n1 is ready", func() error { return m.client(1).Ready(t.Context(), true) })
	replaceAll(old)
	clients.end()
	m.bin = old
	m.restoreFile(saved)
	m.served(files)
	m.equalStates()
}

// TestOldDataOfServices: the servers of a release are killed while they have workers and chains with acks. This
// build opens their directories. The machines with adapters follow one by one, and the level rises when the
// last limit is removed. Then this build restores a snapshot file of the release. Nothing is lost.
func TestOldDataOfServices(t *testing.T) {
	t.Parallel()
	forReleases(t, level020, openOldServices)
}

func openOldServices(t *testing.T, level int) {
	m, _ := bootOlder(t, level)
	services := m.serve(level)
	saved := filepath.Join(t.TempDir(), "old.snap")
	m.must("snapshot", "save", saved)
	m.restoreFile(saved) // raft writes a snapshot
	services.intact()
	pools := m.record("/v1/pools", "revision")
	for i := 1; i <= 3; i++ {
		m.kill(i)
	}
	limit := []string{"--feature-level-max", strconv.Itoa(level)}
	m.own[2] = limit
	for i := 1; i <= 3; i++ {
		m.bins[i] = ""
		m.start(i)
	}
	services.intact()
	for i := 4; i <= m.count; i++ {
		m.replace(i, "")
		services.intact()
	}
	if got := m.level(); got != level {
		t.Fatalf("feature level %d, although n2 has a limit", got)
	}
	m.own[2] = nil
	m.replace(2, "")
	m.reaches(fsm.Level)
	m.restoreFile(saved)
	services.intact()
	m.answers(pools)
	m.equalStates()

	m.terminate(2)
	m.own[2] = limit
	m.start(2)
	late := m.process(2)
	log := m.ends(2)
	if late.ExitCode() != 2 || !strings.Contains(log, fmt.Sprintf("--feature-level-max is %d, but", level)) {
		t.Errorf("a limit below the level: exit code %d", late.ExitCode())
	}
}

// bootOlder starts three nodes of the last build of a feature level, and also returns its path.
func bootOlder(t *testing.T, level int) (*machines, string) {
	t.Helper()
	old := olderBinary(t, level)
	m := prepare(t, t.TempDir(), 6) // with the ports of the nodes that serve adds
	m.count = 3
	m.expect = 3
	m.bins = map[int]string{1: old, 2: old, 3: old}
	m.own = map[int][]string{}
	m.startAll()
	m.reaches(level)
	return m, old
}

// writeSnapshots saves the state to a file, and restores it, so that every node has it as a raft snapshot.
// The clients pause, because the restore would undo their writes.
func (l *load) writeSnapshots(path string) {
	l.busy.Lock()
	defer l.busy.Unlock()
	m := l.m
	m.must("snapshot", "save", path)
	m.restoreFile(path)
	m.equalStates()
	for _, i := range m.alive() {
		if found, _ := filepath.Glob(filepath.Join(m.data(i), "raft", "snapshots", "*", "state.bin")); found == nil {
			m.t.Fatalf("n%d has no raft snapshot", i)
		}
	}
}
