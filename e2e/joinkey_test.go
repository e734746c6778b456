//go:build e2e

package e2e

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

// TestStatusExplainsSeed: the status of a node whose seed is a closed port says so, as text and as JSON.
func TestStatusExplainsSeed(t *testing.T) {
	t.Parallel()
	m := prepare(t, t.TempDir(), 2)
	m.start(2)
	for format, want := range map[string]string{"table": "Connection refused", "json": `"connection-refused"`} {
		m.eventually(time.Minute, "status names the seed", func() error {
			out, errs, err := run(t, nil, "status", "--addr", m.http(2), "-o", format)
			if err == nil || !strings.Contains(out, want) || !strings.Contains(out, m.node(1)) {
				return errors.New(out + errs)
			}
			return nil
		})
	}
}

// TestReleasesJoinWithGossipKey: each release bootstraps a cluster with this build. A leader of this build
// admits a node of the release only with the gossip key, and a leader of the release admits this build.
func TestReleasesJoinWithGossipKey(t *testing.T) {
	t.Parallel()
	key := []string{"--gossip-key", strings.Repeat("a", 32)}
	for _, level := range []int{5, 11} {
		t.Run(strconv.Itoa(level), func(t *testing.T) {
			old := olderBinary(t, level)
			m := prepare(t, t.TempDir(), 3, key...)
			m.bins = map[int]string{3: old, 4: old}
			m.startAll()
			m.lead(1)
			m.extra = nil
			m.start(4)
			m.eventually(time.Minute, "n4 logs why it is refused", func() error {
				log, err := os.ReadFile(m.log(4))
				if err == nil && !strings.Contains(string(log), "may lack the gossip key") {
					err = errors.New(string(log))
				}
				return err
			})
			nodes, err := m.client(1).Nodes(t.Context())
			if err != nil || slices.ContainsFunc(nodes, func(n api.Node) bool { return n.ID == "n4" }) {
				t.Fatalf("without the key: %+v, %v", nodes, err)
			}
			m.kill(4)
			m.extra = key
			joins := func(i int) {
				m.start(i)
				m.eventually(time.Minute, "a node with the key joins", func() error {
					return m.client(i).Ready(t.Context(), true)
				})
			}
			if err := os.RemoveAll(m.data(4)); err != nil {
				t.Fatal(err)
			}
			joins(4)
			m.lead(3)
			joins(5)
		})
	}
}

// TestReleasesJoinInLine: nodes of this build and of a release are mixed in a line of seeds, so that gossip alone
// cannot connect them. Five bootstrap a cluster. Then each build joins through the other.
func TestReleasesJoinInLine(t *testing.T) {
	t.Parallel()
	for _, level := range []int{level010, level050} {
		t.Run(releases()[level], func(t *testing.T) {
			old := olderBinary(t, level)
			m := prepare(t, t.TempDir(), 5, "--gossip-key", strings.Repeat("a", 32))
			m.bins = map[int]string{1: old, 4: old, 6: old}
			m.ownSeeds = true
			m.own = map[int][]string{}
			for i := 1; i <= 7; i++ {
				m.own[i] = []string{"--join", m.node(max(i-1, 1))}
			}
			m.startAll()
			for _, i := range []int{6, 7} {
				m.start(i)
				m.eventually(time.Minute, "a node joins", func() error { return m.client(i).Ready(t.Context(), true) })
			}
		})
	}
}

// TestStatusAfterColdStart: a member that starts without a quorum names the voters to start, in status and in the
// error of a write.
func TestStatusAfterColdStart(t *testing.T) {
	t.Parallel()
	m := prepare(t, t.TempDir(), 3)
	m.startAll()
	m.eventually(time.Minute, "n1 knows all nodes", func() error {
		nodes, err := m.client(1).Nodes(t.Context(), client.At(api.Stale))
		if err == nil && len(nodes) < 3 {
			err = errors.New("some are missing")
		}
		return err
	})
	for _, i := range m.all() {
		m.kill(i)
	}
	m.start(1)
	for command, want := range map[string]string{"status": "1 of n2 and n3", "chain create c": "1 of these: n2, n3"} {
		m.eventually(time.Minute, command+" names the voters", func() error {
			out, errs, err := run(t, nil, append(strings.Fields(command), "--addr", m.http(1))...)
			text := strings.Join(strings.Fields(out+errs), " ")
			if err == nil || !strings.Contains(text, want) || strings.Contains(text, "not joined") {
				return errors.New(text)
			}
			return nil
		})
	}
}
