package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
)

// If /etc/hosts puts a node's own name on loopback, other machines must never hear that address. Alone, the
// node cannot know better, and must not complain.
func TestLoopbackNameIsNotGossiped(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		first := w.start(1, 1, func(c *Config) {
			c.Listen, c.Advertise = "0.0.0.0:7400", "n1:7400"
			w.net.HostsFile("n1", "n1", "127.0.1.1")
		})
		w.settle(1)
		if got := first.node.OwnConditions(); len(got) > 0 || len(first.node.Heard()) != 1 {
			t.Errorf("alone, it hears %v and says %v", first.node.Heard(), got)
		}
		second := w.start(2, 0)
		w.until("n2 hears n1", 10*time.Second, func() bool {
			for _, m := range second.node.gossip.Members() {
				if m.ID == "n1" && m.Gossip != "10.0.0.1:7400" {
					t.Fatalf("n2 hears of n1 at %s", m.Gossip)
				}
			}
			return len(second.node.Heard()) == 2
		})
		if got := fmt.Sprint(first.node.OwnConditions()); !strings.Contains(got, "resolves to the loopback address 127.0.1.1") {
			t.Errorf("n1 says %s", got)
		}
	})
}

// A node must reach a service by name during an outage of DNS, even if it has never checked it before.
func TestServiceNameIsKnownBeforeAnOutage(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.net.DNS("db.test", "10.0.0.1")
		m := w.start(1, 1, func(c *Config) { c.Service = "db.test:6379" })
		w.settle(1)
		advance(3 * time.Second)
		w.net.FailDNS(simnet.ServerFailure)
		if got, err := m.node.cfg.Network.Resolve(t.Context(), "db.test:6379"); len(got) != 1 || got[0] != "10.0.0.1:6379" {
			t.Errorf("got %v, %v", got, err)
		}
	})
}

// Nodes must form a cluster with addresses and zones as long as they may be, in any letter case.
func TestLongHostNames(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		for i := 1; i <= 2; i++ {
			name := fmt.Sprintf("Host-%d.%sexample.test", i, strings.Repeat("long-label.", 21))
			w.net.DNS(name, fmt.Sprintf("10.0.0.%d", i))
			w.start(i, 2-i, func(c *Config) { c.Advertise, c.HTTP, c.Zone = name+":7400", name+":7401", name+".io" })
		}
		w.settle(2)
	})
}
