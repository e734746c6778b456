//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
)

// TestUpgradeFromLevel3: three nodes of the last build of feature level 3 are replaced one
// after the other by this build, under load. All nodes have the same state at the same index,
// and no acknowledged write is lost. A chain can need an owner only after the last upgrade.
func TestUpgradeFromLevel3(t *testing.T) {
	t.Parallel()
	old := olderBinary(t, 3)
	m := prepare(t, t.TempDir(), 3)
	m.bins = map[int]string{1: old, 2: old, 3: old}
	m.startAll()
	m.set(map[string]any{"drop_grace": "100ms"})
	f := newFile("file", 300_000, 1)
	m.put(m.any(), f, 2)
	m.eventually(time.Minute, "all nodes can take copies", func() error {
		_, err := m.any().Move(t.Context(), f.id, "", m.without(f.id), "test")
		return err
	})
	clients := m.load(f.id)
	owned := api.Spec{Desired: new(3), Owned: new(true)}
	for i := range m.count {
		m.replace(i+1, "")
		m.lead(i + 1)
		clients.equalStates()
		if i == 1 {
			m.replace(1, old) // a downgrade is possible until the level rises
			clients.equalStates()
			m.replace(1, "")
			_, err := m.client(2).PutChain(t.Context(), "owned", owned)
			if p, refused := errors.AsType[*api.Problem](err); !refused || p.Code != api.Unsupported {
				t.Errorf("an owned chain in a cluster with an old node: %v", err)
			}
		}
	}
	m.reaches(fsm.Level)
	if _, err := m.any().PutChain(t.Context(), "owned", owned); err != nil {
		t.Error(err)
	}
	m.eventually(time.Minute, "the owned chain waits for a service", func() error {
		c, err := m.any().Chain(t.Context(), "owned")
		if err == nil && c.Vacant == nil {
			err = fmt.Errorf("it has owner %+v", c.Owner)
		}
		return err
	})
	clients.end()
	m.terminate(1)
	m.start(1) // it replays the entries of both levels
	m.served([]file{f})
	m.equalStates()
}

// TestUpgradeFromRelease: three nodes of a release are replaced one after the other by this
// build, under load. In each mixture an old and a new node lead in turn, and a node that was
// away catches up from the other build. All nodes have the same state at the same index, and no
// acknowledged write is lost. The released program still works as a client afterwards.
func TestUpgradeFromRelease(t *testing.T) {
	t.Parallel()
	forReleases(t, level010, upgradeFromRelease)
}

func upgradeFromRelease(t *testing.T, releasedLevel int) {
	old := olderBinary(t, releasedLevel)
	m := prepare(t, t.TempDir(), 3)
	m.bins = map[int]string{1: old, 2: old, 3: old}
	m.newer = []string{"--rack", "r1", "--resource", "cpu=4", "--load-capacity", "2"}
	m.startAll()
	m.reaches(releasedLevel)
	m.set(map[string]any{"drop_grace": "100ms"})
	files := []file{newFile("large", 300_000, 1), newFile("small", 100, 2)}
	m.put(m.any(), files[0], 2)
	m.put(m.any(), files[1], 3)
	m.eventually(time.Minute, "all nodes can take copies", func() error {
		_, err := m.any().Move(t.Context(), files[0].id, "", m.without(files[0].id), "test")
		return err
	})
	clients := m.load(files[0].id)
	mixed := func(node int, bin string) {
		m.replace(node, bin)
		for _, leader := range []int{3, 2, 1} {
			m.lead(leader)
			clients.equalStates()
		}
		m.served(files)
		if level := m.level(); level != releasedLevel {
			t.Fatalf("feature level %d with a node of the release", level)
		}
	}
	mixed(1, "")
	mixed(2, "")
	mixed(2, old) // a downgrade is possible until the level rises
	m.replace(2, "")
	m.replace(3, "")
	m.reaches(fsm.Level)
	m.eventually(time.Minute, "the state has what the nodes were started with", func() error {
		nodes, err := m.any().Nodes(t.Context())
		if slices.ContainsFunc(nodes, func(n api.Node) bool { return n.Rack != "r1" || n.Resources["cpu"] != 4 || n.LoadCapacity != 2 }) {
			err = fmt.Errorf("%+v", nodes)
		}
		return err
	})
	clients.equalStates()
	clients.end()
	m.terminate(1)
	m.start(1) // it replays the entries of both levels
	m.served(files)
	m.equalStates()

	m.must("chain", "create", "strict", "--desired", "1", "--use", "cpu=1", "--isolate", "rack")
	m.bin = old
	m.must("chain", "update", "strict", "--weight", "2")
	if c, err := m.any().Chain(t.Context(), "strict"); err != nil || c.Spec.Uses["cpu"] != 1 || c.Spec.Isolate != "rack" {
		t.Errorf("after an update by the released program: %+v, %v", c, err)
	}
	for _, command := range []string{
		"status", "nodes", "chain list", "chain create new", "chain explain new", "chain delete new --reason test",
		"config set cooldown=7m", "decisions", "audit",
	} {
		m.must(strings.Fields(command)...)
	}
	if got := m.must("content", "get", files[1].id); got != string(files[1].data) {
		t.Errorf("the released program read %q", got)
	}
}

// without returns a node that has no copy of a chain, or "".
func (m *machines) without(chain string) string {
	c, err := m.any().Chain(m.t.Context(), chain)
	for i := range m.count {
		node := fmt.Sprintf("n%d", i+1)
		if err == nil && !slices.ContainsFunc(c.Holders, func(h api.Holder) bool { return h.Node == node }) {
			return node
		}
	}
	return ""
}
