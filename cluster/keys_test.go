package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// The bootstrap servers of a cluster join before it has the feature level for keys with a prefix. They
// must get these keys afterwards.
func TestFoundersWithPrefixedKeys(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		for i := 1; i <= 3; i++ {
			w.start(i, 3, func(c *Config) { c.Labels = placement.Labels{{Key: "example.com/tier", Value: "gold"}} })
		}
		leader := w.settle(3).node
		time.Sleep(time.Second)
		synctest.Wait()
		leader.View().Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
			if !n.Matches("example.com/tier=gold") {
				t.Errorf("node %s has the labels %v", id, n.Labels)
			}
			return true
		})
	})
}

// A size that may be a name matches as that name, and as a number once the level allows it.
func TestSpelledCapabilities(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		net, _ := placement.ParseCapability("net=10G")
		for i := 1; i <= 3; i++ {
			w.start(i, 3, func(c *Config) { c.Capabilities = placement.Capabilities{net} })
		}
		leader := w.settle(3).node
		time.Sleep(time.Second)
		synctest.Wait()
		leader.View().Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
			if !n.Matches("net=10G") || n.Matches("net!=10G") || !n.Matches("net>=5GB") {
				t.Errorf("node %s has the capabilities %v", id, n.Capabilities)
			}
			return true
		})
	})
}
