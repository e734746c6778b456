//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/fsm"
)

// nextBinary returns the path of a build that is one feature level ahead (build tag
// nextlevel).
func nextBinary(t *testing.T) string {
	t.Helper()
	bin := os.Getenv("HOLDFAST_NEXT_BIN")
	if bin == "" {
		t.Fatal("HOLDFAST_NEXT_BIN is not set: run `make e2e`")
	}
	return bin
}

// The feature levels of the releases.
const (
	level010 = 5
	level020 = 11
	level030 = 12
	level040 = 13
	level050 = 14
)

// releases returns the names of the releases by their feature levels.
func releases() map[int]string {
	return map[int]string{level010: "0.1.0", level020: "0.2.0", level030: "0.3.0", level040: "0.4.0", level050: "0.5.0"}
}

// released reports whether a release has that feature level.
func released(level int) bool { return releases()[level] != "" }

// forReleases runs a parallel subtest for each release that has at least the feature level first.
func forReleases(t *testing.T, first int, test func(t *testing.T, level int)) {
	for level, name := range releases() {
		if level < first {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, level)
		})
	}
}

// olderBinary returns the path of the last build of an earlier feature level. Unless that was released,
// it skips the test in `make e2e`.
func olderBinary(t *testing.T, level int) string {
	t.Helper()
	if !released(level) && os.Getenv("HOLDFAST_UNRELEASED") == "" {
		t.Skip("needs the build of an unreleased level: run `make e2e-unreleased`")
	}
	bins := filepath.SplitList(os.Getenv("HOLDFAST_OLD_BINS"))
	if level > len(bins) {
		t.Fatalf("HOLDFAST_OLD_BINS has no build of level %d: add its last commit to LEVELS in tools/make/build.mk", level)
	}
	return bins[level-1]
}

// replace stops node i with SIGTERM and restarts it with another binary; "" = the one under
// test.
func (m *machines) replace(i int, bin string) {
	m.t.Helper()
	m.process(i).Signal(syscall.SIGTERM)
	m.ends(i)
	m.bins[i] = bin
	m.start(i)
	m.eventually(time.Minute, fmt.Sprintf("n%d is ready again", i), func() error { return m.client(i).Ready(m.t.Context(), true) })
	m.eventually(time.Minute, "all nodes are alive", func() error {
		s, err := m.client(i).Status(m.t.Context(), client.At(api.FromLeader))
		if err == nil && s.Nodes.Alive != m.count {
			err = fmt.Errorf("%+v", s.Nodes)
		}
		return err
	})
}

func (m *machines) level() int {
	m.t.Helper()
	level := 0
	m.eventually(time.Minute, "status", func() error {
		s, err := m.any().Status(m.t.Context(), client.At(api.FromLeader))
		if err == nil {
			level = s.Cluster.FeatureLevel
		}
		return err
	})
	return level
}

// reaches waits until the cluster has that feature level.
func (m *machines) reaches(level int) {
	m.t.Helper()
	m.eventually(time.Minute, fmt.Sprintf("the feature level is %d", level), func() error {
		if now := m.level(); now != level {
			return fmt.Errorf("it is %d", now)
		}
		return nil
	})
}

// writer creates 20 chains per second until stop is called, which returns those that were
// acknowledged.
func (m *machines) writer(prefix string) (stop func() []string) {
	ctx, cancel := context.WithCancel(m.t.Context())
	c := m.any()
	var acked []string
	var writing sync.WaitGroup
	writing.Go(func() {
		pace := time.NewTicker(50 * time.Millisecond)
		defer pace.Stop()
		for n := 0; ctx.Err() == nil; n++ {
			<-pace.C
			id := fmt.Sprintf("%s-%04d", prefix, n)
			if _, err := c.PutChain(ctx, id, api.Spec{}); err == nil {
				acked = append(acked, id)
			}
		}
	})
	return func() []string {
		cancel()
		writing.Wait()
		return acked
	}
}

// TestRollingUpgrade: three nodes are replaced one after the other by a build that is one
// feature level ahead, while chains are written. The level stays until the last node is
// upgraded, and a downgrade is possible until then. Afterwards the old build refuses to
// run: with a data directory of the new level, when it joins, and when it reads a snapshot.
// It can still save a snapshot and a backup. No acknowledged write is lost.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	next := nextBinary(t)
	m := boot(t, 3)
	m.bins = map[int]string{}
	files := []file{newFile("file", 300_000, 1)}
	m.put(m.any(), files[0], 3)
	stop := m.writer("written")

	m.replace(1, next)
	m.replace(2, next)
	m.replace(1, m.bin) // a downgrade before the level rises
	m.replace(1, next)
	if level := m.level(); level != fsm.Level {
		t.Fatalf("feature level %d with one node of the old build", level)
	}
	m.replace(3, next)
	m.reaches(fsm.Level + 1)
	acked := stop()
	if len(acked) == 0 {
		t.Error("nothing was written during the upgrade")
	}
	t.Logf("%d chains written during the upgrade", len(acked))
	known := map[string]bool{}
	for c, err := range m.any().AllChains(t.Context(), "written-") {
		if err != nil {
			t.Fatal(err)
		}
		known[c.ID] = true
	}
	for _, id := range acked {
		if !known[id] {
			t.Errorf("chain %s was acknowledged and is missing", id)
		}
	}
	m.served(files)

	newer := fmt.Sprintf("feature level %d", fsm.Level+1)
	saved := filepath.Join(t.TempDir(), "newer.snap")
	backup := filepath.Join(t.TempDir(), "backup")
	m.must("snapshot", "save", saved) // m.bin: the old build
	m.must("backup", "save", backup)
	out, err := m.holdfast("snapshot", "inspect", saved)
	if err == nil || !strings.Contains(err.Error(), newer) || !strings.Contains(err.Error(), "upgrade") {
		t.Errorf("the old build has read all of a snapshot of %s: %s, %v", newer, out, err)
	}
	if out, err := exec.CommandContext(t.Context(), next, "backup", "verify", backup).CombinedOutput(); err != nil {
		t.Errorf("the new build cannot use the backup of the old one: %s, %v", out, err)
	}
	m.kill(3)
	m.bins[3] = m.bin
	m.start(3)
	if log := m.ends(3); !strings.Contains(log, newer+", ") || !strings.Contains(log, "upgrade") {
		t.Errorf("the old build with a new data directory ended with\n%s", log[max(0, len(log)-2000):])
	}
	m.bins[3] = next
	m.start(3)
	m.count = 4
	m.start(4) // the old build
	if log := m.ends(4); !strings.Contains(log, fmt.Sprintf("the cluster is at %s, node n4 supports up to %d; upgrade it", newer, fsm.Level)) {
		t.Errorf("the joining old build ended with\n%s", log[max(0, len(log)-2000):])
	}
	m.count = 3
	m.eventually(time.Minute, "n3 is back", func() error { return m.client(3).Ready(t.Context(), true) })
	m.served(files)
}
