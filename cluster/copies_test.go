package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/testing/invariant"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// copyOf copies the data directory of a stopped machine to machine i.
func (w *world) copyOf(m *member, i string) {
	w.t.Helper()
	if err := os.CopyFS(filepath.Join(w.root, i), os.DirFS(m.cfg.DataDir)); err != nil {
		w.t.Fatal(err)
	}
}

// awaitProcess waits until the leader sees the current process of a machine as alive, and
// returns its node record.
func (w *world) awaitProcess(m *member, within time.Duration) *placement.Node {
	w.t.Helper()
	var n *placement.Node
	w.until(string(m.cfg.Node)+" is alive at "+m.cfg.Listen, within, func() bool {
		l := w.leader()
		if l == nil {
			return false
		}
		n = l.node.View().Node(m.cfg.Node)
		return n != nil && n.State == placement.NodeAlive && n.Process == m.node.member.Identity().Process
	})
	return n
}

// If two processes run on copies of one data directory, the one that the cluster knows
// must continue and the other must end with the reason. The copy is started while the
// original is a follower, the leader or alone, and once the original returns after the
// copy has replaced it.
func TestCopiedDirectory(t *testing.T) {
	for _, name := range []string{"follower", "leader", "alone"} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				count := 3
				if name == "alone" {
					count = 1
				}
				w.startAll(count, count)
				w.settle(count)
				original := w.members["n1"]
				original.stop()
				w.copyOf(original, "n4")
				w.start(1, count)
				w.settle(count)
				if name == "leader" {
					w.makeLeader(original)
				}
				before := w.awaitProcess(original, time.Minute)
				if name == "alone" {
					// The copy of the only voter is a quorum too. It violates same-state with a log of
					// its own until it ends, so each log gets its own audit.
					w.audit = invariant.AuditTest(t)
				}
				second := func(c *Config) { c.Node = "n1" }
				twin := w.start(4, count, second)
				w.until("the copy ends", time.Minute, func() bool { return !twin.running() })
				if twin.err == nil || !strings.Contains(twin.err.Error(), "the data directory was copied") {
					t.Errorf("the copy ended with %v", twin.err)
				}
				advance(5 * time.Second)
				if now := w.awaitProcess(original, time.Second); now.Incarnation != before.Incarnation || !original.running() {
					t.Errorf("the original had incarnation %d and has %d; it runs: %v", before.Incarnation, now.Incarnation, original.running())
				}
				if name != "follower" {
					return
				}
				original.kill()
				twin = w.start(4, count, second)
				w.awaitProcess(twin, 5*time.Second)
				original = w.start(1, count)
				w.until("the original ends", time.Minute, func() bool { return !original.running() })
				if original.err == nil || !strings.Contains(original.err.Error(), "the data directory was copied") || !twin.running() {
					t.Errorf("the original ended with %v; the copy runs: %v", original.err, twin.running())
				}
			})
		})
	}
}

// A node that crashed must be able to restart at once at another address with its data
// directory, even if the old address does not respond at all.
func TestRestartAtAnotherAddress(t *testing.T) {
	sweep.ChangesAddresses(t)
	for _, silent := range []bool{false, true} {
		t.Run(fmt.Sprintf("silent=%v", silent), func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				w.startAll(3, 3)
				leader := w.settle(3)
				m := w.members["n1"]
				if m == leader {
					m = w.members["n2"]
				}
				m.kill()
				w.net.Host("n4", "10.0.0.4")
				if silent {
					for _, other := range []string{"n1", "n2", "n3", "n4"} {
						if other != m.name {
							w.net.Cut(m.name, other)
						}
					}
				}
				w.copyOf(m, "n4")
				moved := w.start(4, 3, func(c *Config) { c.Node = m.cfg.Node })
				w.awaitProcess(moved, 5*time.Second)
			})
		})
	}
}
