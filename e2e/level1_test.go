//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/fsm"
)

// TestUpgradeFromLevel1: three nodes of the last build of feature level 1 are replaced one
// after the other by this build, under load. During and after the upgrade, all nodes have
// the same state at the same index, and no acknowledged write is lost.
func TestUpgradeFromLevel1(t *testing.T) {
	t.Parallel()
	old := olderBinary(t, 1)
	t.Run("old build leads", func(t *testing.T) { upgradeFromLevel1(t, old, false) })
	t.Run("new build leads", func(t *testing.T) { upgradeFromLevel1(t, old, true) })
}

func upgradeFromLevel1(t *testing.T, old string, newLeads bool) {
	t.Parallel()
	m := prepare(t, t.TempDir(), 3)
	m.bins = map[int]string{1: old, 2: old, 3: old}
	m.startAll()
	// A restart may take longer than the repair delay, so copies are lost and return.
	m.set(map[string]any{"repair_delay": "1s", "drop_grace": "100ms"})
	files, orphans := m.restoredFiles()
	clients := m.load(files[0].id)
	clients.equalStates()

	leader := m.leader()
	nodes := append(m.others(leader), leader)
	upgrade := func(i int) {
		m.replace(i, "")
		if newLeads {
			m.lead(i)
		}
	}
	upgrade(nodes[0]) // it replays the entries of the old build
	clients.equalStates()
	m.replace(nodes[0], old) // a downgrade is possible until the level rises
	clients.equalStates()
	upgrade(nodes[0])
	m.useOrphansAtLevel1(orphans[1:3])
	clients.equalStates()
	upgrade(nodes[1])
	clients.equalStates()
	if level := m.level(); level != 1 {
		t.Errorf("feature level %d with one node of the old build", level)
	}
	upgrade(nodes[2])
	m.reaches(fsm.Level)
	clients.equalStates()

	m.useLevel2(orphans[3:])
	m.terminate(nodes[1])
	m.start(nodes[1]) // it replays the entries of both levels
	clients.equalStates()
	clients.end()
	m.eventually(time.Minute, "the data that a node reports is adopted", func() error {
		c, err := m.any().Chain(t.Context(), orphans[0].id)
		if err == nil && c.Content == nil {
			err = fmt.Errorf("chain %s has no content: %+v", c.ID, c.Holders)
		}
		return err
	})
	if _, err := m.any().PutChain(t.Context(), orphans[0].id, chainSpec(3)); err != nil {
		t.Error(err)
	}
	m.eventually(time.Minute, "all chains are healthy", m.healthy)
	m.served(append(files, orphans[0], orphans[3], orphans[4]))
	m.equalStates()
}

// restoredFiles returns two files, with two and three copies, and five orphans, whose
// chains are newer than the snapshot that was restored. The chain of the first orphan
// exists again, but no node may hold it.
func (m *machines) restoredFiles() (files, orphans []file) {
	m.t.Helper()
	ctx := m.t.Context()
	files = []file{newFile("two", 100_000, 1), newFile("three", 300_000, 2)}
	m.put(m.any(), files[0], 2)
	m.put(m.any(), files[1], 3)
	m.eventually(time.Minute, "all chains are healthy", m.healthy)
	saved := filepath.Join(m.t.TempDir(), "a.snap")
	m.must("snapshot", "save", saved)
	for i := range 5 {
		f := newFile(fmt.Sprintf("orphan-%d", i), 50_000+i, uint64(100+i))
		m.put(m.any(), f, 3)
		orphans = append(orphans, f)
	}
	m.eventually(time.Minute, "all chains are healthy", m.healthy)

	away := m.others(m.leader())[1]
	m.terminate(away)
	m.must("snapshot", "restore", saved, "--confirm", m.clusterID(), "--reason", "test")
	files[1] = newFile("three", 200_000, 3)
	m.put(m.any(), files[1], 3) // the restore guard still waits for the stopped node
	m.start(away)
	m.eventually(time.Minute, "the orphans are known", func() error {
		s, err := m.any().Status(ctx, client.At(api.FromLeader))
		if err == nil && (s.RestoreGuard != nil || s.Orphans < 3*len(orphans)) {
			err = fmt.Errorf("%d orphans are known, the restore guard is %+v", s.Orphans, s.RestoreGuard)
		}
		return err
	})
	nowhere := chainSpec(1)
	nowhere.Require = []string{"zone=nowhere"}
	if _, err := m.any().PutChain(ctx, orphans[0].id, nowhere); err != nil {
		m.t.Error(err)
	}
	return files, orphans
}

// useOrphansAtLevel1 creates the chain of one orphan and purges another one. Both work
// differently at level 2.
func (m *machines) useOrphansAtLevel1(orphans []file) {
	m.t.Helper()
	// An old leader creates the chain without content. A new one refuses, since it cannot\n	// adopt the data yet.
	_, err := m.any().PutChain(m.t.Context(), orphans[0].id, chainSpec(1))
	if p, refused := errors.AsType[*api.Problem](err); err != nil && !(refused && p.Code == api.Unsupported) {
		m.t.Error(err)
	}
	if _, err := m.any().PurgeOrphan(m.t.Context(), "n3", orphans[1].id, "test"); err != nil {
		m.t.Error(err)
	}
}

// useLevel2 uses what feature level 1 does not have: it adopts copies with their content,
// and deletes a chain only if it is empty.
func (m *machines) useLevel2(orphans []file) {
	m.t.Helper()
	c, ctx := m.any(), m.t.Context()
	if _, err := c.PutChain(ctx, orphans[0].id, chainSpec(2), client.From("n1")); err != nil {
		m.t.Error(err)
	}
	adoption, err := c.AdoptChains(ctx, api.AdoptRequest{Node: "n1", Prefix: api.NullString(orphans[1].id), Reason: "test"})
	if err != nil {
		m.t.Fatal(err)
	}
	if len(adoption.Chains) != 1 || adoption.Chains[0].Code != "" || string(adoption.Chains[0].SHA256) != orphans[1].sha {
		m.t.Errorf("adopted %+v, want %s with sha256 %s", adoption.Chains, orphans[1].id, orphans[1].sha)
	}
	if _, err := c.DeleteEmptyChain(ctx, orphans[0].id, "test"); err == nil {
		m.t.Errorf("chain %s was deleted as empty", orphans[0].id)
	}
	if _, err := c.PutChain(ctx, "empty", chainSpec(3)); err != nil {
		m.t.Error(err)
	}
	if _, err := c.DeleteEmptyChain(ctx, "empty", "test"); err != nil {
		m.t.Error(err)
	}
}

// others returns the running nodes except i.
func (m *machines) others(i int) []int {
	var list []int
	for _, j := range m.alive() {
		if j != i {
			list = append(list, j)
		}
	}
	return list
}

// lead makes node i the leader.
func (m *machines) lead(i int) {
	m.t.Helper()
	m.eventually(time.Minute, fmt.Sprintf("n%d leads", i), func() error {
		if m.leader() == i {
			return nil
		}
		_, err := m.any().TransferLeadership(m.t.Context(), fmt.Sprintf("n%d", i), "test")
		return errors.Join(err, errors.New("another node leads"))
	})
}
