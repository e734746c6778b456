package testcluster_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// Clients leave a follower that hangs or is cut off: a write within 1.5 s, and it is applied once. Idle streams
// follow within 5 s, and have what was written meanwhile. The times count from when a cut-off follower has noticed.
func TestClientsLeaveSilentNode(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*testcluster.Cluster, []int){
		"hangs": func(c *testcluster.Cluster, nodes []int) { c.Pause(nodes[0]) },
		"cut off": func(c *testcluster.Cluster, nodes []int) {
			c.Partition(nodes[:1], nodes[1:])
			node := c.Node(nodes[0]).Node()
			c.WaitFor("a node without a leader", time.Minute, func() bool { return node.Status().Leader == nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := testcluster.Start(t, testcluster.Options{Nodes: 3, Seed: 1})
				c.Settle()
				leader := c.WaitLeader()
				nodes := []int{leader%3 + 1, (leader+1)%3 + 1, leader}
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				seen := make(chan struct{}, 2)
				events, watch := c.Client(nodes...), c.Client(nodes...)
				go func() {
					for e := range events.Events(ctx, "", "") {
						if e.Kind == api.EventChain && strings.Contains(string(e.Data), "meanwhile") {
							seen <- struct{}{}
							return
						}
					}
				}()
				go func() {
					for u := range watch.Watch(ctx, "", client.Position{}) {
						if len(u.Chains) > 0 {
							seen <- struct{}{}
							return
						}
					}
				}()
				c.Advance(time.Second)
				fault(c, nodes)
				begin := time.Now()
				_, err := c.Client(nodes...).PutChain(ctx, "meanwhile", api.Spec{}, client.CreateOnly())
				if took := time.Since(begin); err != nil || took > 1500*time.Millisecond {
					t.Errorf("the write: %v after %v", err, took)
				}
				c.Advance(5*time.Second - time.Since(begin))
				if len(seen) != 2 {
					t.Errorf("%d of 2 streams have the new chain", len(seen))
				}
			})
		})
	}
}
