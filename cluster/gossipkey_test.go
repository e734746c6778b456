package cluster

import (
	"bytes"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/gossip"
)

// keyring gives a node one gossip key for each letter.
func (w *world) keyring(letters string) func(*Config) {
	return func(c *Config) {
		if letters == "" {
			return
		}
		var keys [][]byte
		for _, letter := range []byte(letters) {
			keys = append(keys, bytes.Repeat([]byte{letter}, 32))
		}
		var err error
		c.GossipKeys, err = gossip.NewKeys(keys...)
		if err != nil {
			w.t.Fatal(err)
		}
	}
}

// A new node must be admitted exactly if it can gossip, also between any two steps of a rotation.
//
//race:sample
func TestJoinNeedsGossipKey(t *testing.T) {
	for _, c := range []struct {
		cluster, node string
		admitted      bool
	}{
		{"a", "", false},
		{"a", "b", false},
		{"", "a", false},
		{"ab", "b", false},
		{"a", "ba", false},
		{"a", "ab", true},
		{"ab", "a", true},
		{"ab", "ba", true},
		{"ba", "b", true},
	} {
		t.Run(c.cluster+"-"+c.node, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				w.start(1, 1, w.keyring(c.cluster))
				leader := w.settle(1).node
				w.start(2, 0, w.keyring(c.node))
				advance(10 * time.Second)
				listed := leader.View().Node("n2") != nil
				inRaft := len(leader.Status().Servers) == 2
				if listed != c.admitted || inRaft != c.admitted {
					t.Errorf("listed: %v, in raft: %v; want %v", listed, inRaft, c.admitted)
				}
			})
		})
	}
}

// A node without the key must neither take part in a bootstrap nor prevent it. Nodes with another key
// must not bootstrap a second cluster. A member must be able to restart with any key.
func TestBootstrapNeedsGossipKey(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		outside := func(nodes ...*member) {
			t.Helper()
			advance(20 * time.Second)
			for _, m := range nodes {
				if m.node.Status().ClusterID != "" {
					t.Fatalf("%s is in a cluster", m.name)
				}
			}
		}
		keyless := w.start(1, 3)
		outside(keyless, w.start(2, 3, w.keyring("a")), w.start(3, 3, w.keyring("a")))
		fourth := w.start(4, 3, w.keyring("a"))
		w.until("the others bootstrap", time.Minute, func() bool { return fourth.node.Status().Ready })
		seed := func(c *Config) { c.Join = append(c.Join, "10.0.0.5:7400") }
		outside(keyless, w.start(5, 3), w.start(6, 3, seed))
		keyless.kill()
		w.start(1, 3, w.keyring("a"))
		w.until("n1 joins with the key", time.Minute, func() bool { return keyless.node.Status().Ready })
		fourth.kill()
		w.start(4, 3, w.keyring("b"))
		w.until("a member restarts", time.Minute, func() bool { return fourth.node.Incarnation() != 0 })
	})
}
