//go:build e2e

package e2e

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/e2e/internal/procs"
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
//
// The releases write their data anew. That of the other levels is in testdata/olddata.
func TestOldData(t *testing.T) {
	t.Parallel()
	for level := 1; level < fsm.Level; level++ {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			t.Parallel()
			base := reserveOldPorts(t, level)
			archive := fmt.Sprintf("testdata/olddata/level-%02d.tar.gz", level)
			if released(level) {
				archive = filepath.Join(t.TempDir(), "data.tar.gz")
			}
			_, err := os.Stat(archive)
			if err != nil && (released(level) || os.Getenv("HOLDFAST_UNRELEASED") != "") {
				writeOldData(t, level, base, archive)
			}
			openOldData(t, level, base, archive)
		})
	}
}

// oldRecord is what an old build has stored and answered.
type oldRecord struct {
	Files          map[string]string // SHA-256 by chain
	Chains, Config answer
	Others         []answer
	Deleted        *answer // a chain as it was at DeletedAfter; nil = there is no history
	DeletedAfter   time.Time
}

// The files beside the data directories.
const (
	oldRecordFile   = "record.json"
	oldSnapshotFile = "old.snap"
)

// reserveOldPorts returns the first of the ports of a level. They are fixed, because they are a part of the
// data. A further port is a lock, for which the tests of other checkouts wait.
func reserveOldPorts(t *testing.T, level int) int {
	base := 4500 + 8*level
	(&machines{t: t}).eventually(5*time.Minute, "the ports are free", func() error {
		lock, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", base+6))
		if err == nil {
			t.Cleanup(func() { lock.Close() })
		}
		return err
	})
	return base
}

func writeOldData(t *testing.T, level, base int, archive string) {
	m := prepare(t, t.TempDir(), 3)
	m.base = base
	m.bin = olderBinary(t, level)
	for _, i := range m.all() {
		cmd := m.command(i)
		if !released(level) { // a node stores its path, which must not get into the repository
			cmd.Dir = m.dir
			cmd.Args = append(cmd.Args, "--data-dir", "/proc/self/cwd/"+nodeID(i))
		}
		m.startAs(i, procs.Spec{Cmd: cmd})
	}
	m.awaitReady()
	m.reaches(level)
	files, beforeDeletion := m.fill()
	m.must("snapshot", "save", filepath.Join(m.dir, oldSnapshotFile))

	old := oldRecord{
		Files:  map[string]string{},
		Chains: m.record("/v1/chains", "revision", "cooldown_remaining"),
		Config: m.record("/v1/config"),
		Others: []answer{
			m.record("/v1/decisions?limit=1000"),
			m.record("/v1/nodes", "incarnation", "leader", "version", "heard", "capabilities",
				"capacity_bytes", "free_bytes", "memory_free_bytes", "load"),
		},
	}
	for _, f := range files {
		old.Files[f.id] = f.sha
	}
	if level >= historyLevel {
		old.Others = append(old.Others, m.record("/v1/audit?limit=1000"))
		old.DeletedAfter = beforeDeletion.UTC()
		old.Deleted = new(m.record("/v1/chains/deleted?at=" + old.DeletedAfter.Format(time.RFC3339Nano)))
	}
	m.kill(m.others(m.leader())[0])
	for _, i := range m.alive() {
		m.terminate(i)
	}
	text, err := json.Marshal(old)
	err = errors.Join(err, os.WriteFile(filepath.Join(m.dir, oldRecordFile), text, 0o600))
	if err == nil {
		err = pack(archive, m.dir, "n1", "n2", "n3", oldSnapshotFile, oldRecordFile)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// pack writes files and directories of dir to an archive, without their owner.
func pack(archive, dir string, names ...string) error {
	args := append([]string{"-czf", archive, "--owner=0", "--group=0", "--numeric-owner", "-C", dir}, names...)
	out, err := exec.Command("tar", args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("tar: %w: %s", err, out)
	}
	return nil
}

func openOldData(t *testing.T, level, base int, archive string) {
	m := prepare(t, t.TempDir(), 3)
	m.base = base
	out, err := exec.Command("tar", "-xmzf", archive, "-C", m.dir).CombinedOutput()
	if err != nil {
		t.Fatalf("see testdata/olddata/README.md: %v: %s", err, out)
	}
	var old oldRecord
	text, err := os.ReadFile(filepath.Join(m.dir, oldRecordFile))
	err = errors.Join(err, json.Unmarshal(text, &old))
	if err != nil || len(old.Files) == 0 || len(old.Others) == 0 {
		t.Fatalf("the record is incomplete: %v", err)
	}
	var files []file
	for id, sha := range old.Files {
		files = append(files, file{id: id, sha: sha})
	}
	stored := []string{"raft/log.db", "raft/snapshots/*/state.bin", "content/chains/*"}
	if level >= historyLevel {
		stored = append(stored, "history/*")
	}
	if level >= smallFileLevel {
		stored = append(stored, "content/small.db")
	}
	for _, pattern := range stored {
		if found, _ := filepath.Glob(filepath.Join(m.data(1), pattern)); found == nil {
			t.Fatalf("the old build wrote no %s", pattern)
		}
	}

	m.startAll()
	m.reaches(fsm.Level)
	m.answers(old.Chains, old.Config)
	m.answers(old.Others...)
	if old.DeletedAfter.After(time.Now()) {
		t.Logf("the clock is before %v, so the nodes cannot be asked about that time", old.DeletedAfter)
	} else if level >= historyLevel {
		m.answers(*old.Deleted)
	}
	m.served(files)
	m.equalStates()
	if s, err := m.any().Status(t.Context(), client.At(api.FromLeader)); err != nil || s.Freeze == nil {
		t.Errorf("the cluster is not frozen: %+v, %v", s, err)
	}
	if c, err := m.any().Chain(t.Context(), "deleted"); err == nil {
		t.Errorf("the deleted chain exists: %+v", c)
	}

	m.set(map[string]any{"cooldown": "1m"})
	m.must("chain", "update", "early-1", "--label", "team=b")
	m.restoreFile(filepath.Join(m.dir, oldSnapshotFile))
	old.Chains.Volatile = append(old.Chains.Volatile, "last_rebalance") // every cooldown begins anew
	m.answers(old.Chains, old.Config)
	m.served(files)
	m.equalStates()
}

// fill writes a bit of everything, some of it to a raft snapshot and the rest to the log after it,
// and freezes the cluster. It returns the contents, and a time at which the chain "deleted" existed.
func (m *machines) fill() (files []file, beforeDeletion time.Time) {
	m.t.Helper()
	write := func(prefix string) {
		for i, size := range []int{1, 5000, 64 << 10, 64<<10 + 1, 3 << 20} {
			f := sparseFile(fmt.Sprintf("%s-%d", prefix, size), size, uint64(len(files)))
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
	files[0] = sparseFile(files[0].id, 200_000, 100) // small to large
	files[4] = sparseFile(files[4].id, 100, 101)     // large to small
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

// sparseFile is newFile for a content that compresses well: it has a few random bytes at its end and every 32 KiB.
func sparseFile(id string, size int, seed uint64) file {
	data := newFile(id, size, seed).data
	for i := range size - 8 {
		if i%(32<<10) >= 4 {
			data[i] = '.'
		}
	}
	return file{id, data, fmt.Sprintf("%x", sha256.Sum256(data))}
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
	Path     string
	Value    any
	Volatile []string // fields that may change when nodes restart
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
	a := answer{Path: path, Volatile: volatile}
	m.eventually(time.Minute, "GET "+path, func() (err error) {
		a.Value, err = m.getJSON(m.leader(), path)
		return err
	})
	return a
}

// answers waits until each node answers with at least what was recorded.
func (m *machines) answers(recorded ...answer) {
	m.t.Helper()
	for _, a := range recorded {
		path, query, _ := strings.Cut(a.Path, "?")
		stale := path + "?consistency=stale&" + query // from the node's own data
		for _, i := range m.alive() {
			m.eventually(time.Minute, fmt.Sprintf("n%d answers GET %s as before", i, a.Path), func() error {
				now, err := m.getJSON(i, stale)
				if err != nil {
					return err
				}
				return a.kept(a.Value, now)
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
			if err := a.kept(value, fields[name]); err != nil && !slices.Contains(a.Volatile, name) {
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
