package cluster

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
)

// 1, 3 or 5 empty nodes that are started together must bootstrap one cluster, in which
// all of them vote and which accepts writes.
//
//race:sample
func TestBootstrap(t *testing.T) {
	for _, count := range []int{1, 3, 5} {
		t.Run(strconv.Itoa(count), func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				w.startAll(count, count)
				leader := w.settle(count)
				if got := w.voters(leader); len(got) != count {
					t.Errorf("voters: got %v, want %d", got, count)
				}
				w.write("a")
				id := leader.node.Status().ClusterID
				for _, m := range w.members {
					if got := m.node.Status().ClusterID; got != id || id == "" {
						t.Errorf("%s has cluster id %q, the leader %q", m.name, got, id)
					}
				}
				w.until("the chain has a live copy", time.Minute, func() bool {
					v := leader.node.View()
					return v.LiveCount(v.Chain("a")) == 1
				})
			})
		})
	}
}

// Servers that rotate their addresses at any moment of the bootstrap must still form one cluster.
func TestBootstrapWithRotatedAddresses(t *testing.T) {
	sweep.ChangesAddresses(t)
	for _, members := range []int{0, 1, 2} {
		t.Run(strconv.Itoa(members)+" members", func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				w.startAll(3, 3)
				for began := time.Now(); ; advance(200 * time.Microsecond) {
					pledged, joined := 0, 0
					for _, m := range w.members {
						if _, err := os.Stat(filepath.Join(m.cfg.DataDir, "pledge")); err == nil {
							pledged++
						}
						if m.node.member.ClusterID() != "" {
							joined++
						}
					}
					if pledged+joined >= 2 && joined >= members {
						break
					}
					if time.Since(began) > time.Minute {
						t.Fatal("the founding does not begin")
					}
				}
				for _, m := range w.members {
					w.net.Kill(m.name)
				}
				for _, m := range w.members {
					m.kill()
				}
				for i := 1; i <= 3; i++ {
					w.startAt(i, i%3+1, 3)
				}
				w.awaitCluster("n1", "n2", "n3")
				w.settle(3)
			})
		})
	}
}
