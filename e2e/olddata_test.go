//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/fsm"
)

// The first feature levels with history files, and with a file for small contents.
const (
	historyLevel   = 3
	smallFileLevel = 5
)

// TestOldData: the last build of each earlier feature level fills three data directories and
// saves a snapshot. One node is killed, the others are stopped. This build opens the directories,
// and answers all that the old build did. Then it restores the snapshot file.
func TestOldData(t *testing.T) {
	t.Parallel()
	for level := 1; level <= max(fsm.Level-1, len(olderBinaries())); level++ {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			t.Parallel()
			openOldData(t, level)
		})
	}
}

func openOldData(t *testing.T, level int) {
	m := prepare(t, t.TempDir(), 3)
	present := m.bin
	m.bin = olderBinary(t, level)
	m.startAll()
	m.reaches(level)
	files, beforeDeletion := m.fill()
	saved := filepath.Join(t.TempDir(), "old.snap")
	m.must("snapshot", "save", saved)

	chains := m.record("/v1/chains", "revision", "cooldown_remaining")
	config := m.record("/v1/config")
	all := []answer{
		chains, config, m.record("/v1/decisions?limit=1000"),
		m.record("/v1/nodes", "incarnation", "leader", "version", "heard", "capabilities", "capacity_bytes", "free_bytes", "memory_free_bytes", "load"),
	}
	stored := []string{"raft/log.db", "raft/snapshots/*/state.bin", "content/chains/*"}
	if level >= historyLevel {
		all = append(all, m.record("/v1/audit?limit=1000"), m.record("/v1/chains/deleted?at="+beforeDeletion.UTC().Format(time.RFC3339Nano)))
		stored = append(stored, "history/*")
	}
	if level >= smallFileLevel {
		stored = append(stored, "content/small.db")
	}
	m.kill(m.others(m.leader())[0])
	for _, i := range m.alive() {
		m.terminate(i)
	}
	for _, pattern := range stored {
		if found, _ := filepath.Glob(filepath.Join(m.data(1), pattern)); found == nil {
			t.Fatalf("the old build wrote no %s", pattern)
		}
	}

	m.bin = present
	m.startAll()
	m.reaches(fsm.Level)
	m.answers(all...)
	m.served(files)
	m.equalStates()
	if s, err := m.any().Status(t.Context(), client.At(api.FromLeader)); err != nil || s.Freeze == nil {
		t.Errorf("the cluster is not frozen: %+v, %v", s, err)
	}
	if c, err := m.any().Chain(t.Context(), "deleted"); err == nil {
		t.Errorf("the deleted chain exists: %+v", c)
	}

	m.set(map[string]any{"cooldown": "1m"})
	m.must("chain", "update", files[0].id, "--label", "team=b")
	m.restoreFile(saved)
	chains.volatile = append(chains.volatile, "last_rebalance") // every cooldown begins anew
	m.answers(chains, config)
	m.served(files)
	m.equalStates()
}

// fill writes a bit of everything, some of it to a raft snapshot and the rest to the log after it,
// and freezes the cluster. It returns the contents, and a time at which the chain "deleted" existed.
func (m *machines) fill() (files []file, beforeDeletion time.Time) {
	m.t.Helper()
	write := func(prefix string) {
		for i, size := range []int{1, 5000, 64 << 10, 64<<10 + 1, 3 << 20} {
			f := newFile(fmt.Sprintf("%s-%d", prefix, size), size, uint64(len(files)))
			m.put(m.any(), f, 3-i%2)
			files = append(files, f)
		}
		m.must("chain", "create", prefix+"-empty", "--desired", "2", "--label", "team=a", "--prefer", "zone=b", "--policy", "lazy", "--cooldown", "9m")
		m.eventually(time.Minute, "all chains are healthy", m.healthy)
	}
	m.set(map[string]any{"cooldown": "7m", "drop_grace": "100ms"})
	write("early")
	first := filepath.Join(m.t.TempDir(), "first.snap")
	m.must("snapshot", "save", first)
	m.restoreFile(first) // raft writes a snapshot
	m.eventually(time.Minute, "the restore guard ends", func() error {
		s, err := m.any().Status(m.t.Context(), client.At(api.FromLeader))
		if err == nil && s.RestoreGuard != nil {
			err = fmt.Errorf("%+v", s.RestoreGuard)
		}
		return err
	})
	write("late")
	files[0], files[4] = newFile(files[0].id, 200_000, 100), newFile(files[4].id, 100, 101) // small to large, large to small
	m.put(m.any(), files[0], 3)
	m.put(m.any(), files[4], 3)
	m.put(m.any(), newFile("deleted", 100, 102), 3)
	m.eventually(time.Minute, "all chains are healthy", m.healthy)
	beforeDeletion = time.Now()
	m.must("freeze", "--reason", "nothing may move")
	m.must("node", "weight", "n2", "0.9", "--reason", "old disk")
	m.must("node", "cordon", "n3", "--reason", "noisy fan")
	if _, err := m.any().DeleteChain(m.t.Context(), "deleted", "test"); err != nil {
		m.t.Fatal(err)
	}
	return files, beforeDeletion
}

// restoreFile restores a snapshot. If the leader changes meanwhile, the command cannot tell whether
// the new lineage is its own, and fails; then it runs again.
func (m *machines) restoreFile(path string) {
	m.t.Helper()
	m.eventually(time.Minute, "the snapshot is restored", func() error {
		_, err := m.holdfast("snapshot", "restore", path, "--confirm", m.clusterID(), "--reason", "test")
		if err != nil && !strings.Contains(err.Error(), string(api.StaleGeneration)) {
			m.t.Fatal(err)
		}
		return err
	})
}

// An answer is the JSON that a node returned for a path.
type answer struct {
	path     string
	value    any
	volatile []string // fields that may change when nodes restart
}

func (m *machines) getJSON(node int, path string) (value any, err error) {
	resp, err := http.Get("http://" + m.http(node) + path)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if err = json.NewDecoder(resp.Body).Decode(&value); resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %v", resp.Status, value)
	}
	return value, err
}

func (m *machines) record(path string, volatile ...string) answer {
	m.t.Helper()
	a := answer{path: path, volatile: volatile}
	m.eventually(time.Minute, "GET "+path, func() (err error) {
		a.value, err = m.getJSON(m.leader(), path)
		return err
	})
	return a
}

// answers waits until each node answers with at least what was recorded.
func (m *machines) answers(recorded ...answer) {
	m.t.Helper()
	for _, a := range recorded {
		path, query, _ := strings.Cut(a.path, "?")
		stale := path + "?consistency=stale&" + query // from the node's own data
		for _, i := range m.alive() {
			m.eventually(time.Minute, fmt.Sprintf("n%d answers GET %s as before", i, a.path), func() error {
				now, err := m.getJSON(i, stale)
				if err != nil {
					return err
				}
				return a.kept(a.value, now)
			})
		}
	}
}

// kept checks that now has everything that was has. It may have more fields and items.
func (a answer) kept(was, now any) error {
	switch was := was.(type) {
	case map[string]any:
		fields, _ := now.(map[string]any)
		for name, value := range was {
			if err := a.kept(value, fields[name]); err != nil && !slices.Contains(a.volatile, name) {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	case []any:
		items, _ := now.([]any)
		for _, item := range was {
			if !slices.ContainsFunc(items, func(other any) bool { return a.kept(item, other) == nil }) {
				return fmt.Errorf("%v\nis not in\n%.3000s", item, fmt.Sprint(items))
			}
		}
	default:
		if was != now {
			return fmt.Errorf("%v has become %v", was, now)
		}
	}
	return nil
}
