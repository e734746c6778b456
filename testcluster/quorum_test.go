package testcluster_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// Without a quorum, a node must say which others it hears now. The last committed state still
// lists the dead ones as alive. The test kills two of three nodes at once.
//
//race:sample
func TestStatusWithoutQuorum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 3})
		c.Settle()
		ask := func() *api.ClusterStatus {
			s, err := c.Client(1).Status(t.Context(), client.At(api.Stale))
			if err != nil {
				t.Fatal(err)
			}
			return s
		}
		if s := ask(); !s.Quorum || s.Gossip != nil {
			t.Errorf("with a quorum: %v, gossip %+v", s.Quorum, s.Gossip)
		}
		c.Kill(2)
		c.Kill(3)
		c.WaitFor("n1 to miss the others", time.Minute, func() bool {
			s := ask()
			return !s.Quorum && s.Gossip != nil && slices.Equal(s.Gossip.Alive, []string{"n1"}) && slices.Equal(s.Gossip.Silent, []string{"n2", "n3"})
		})
		if s := ask(); s.Nodes.Alive < 2 {
			t.Errorf("the state that was committed last: %+v; the test provokes nothing", s.Nodes)
		}
		nodes, err := c.Client(1).Nodes(t.Context(), client.At(api.Stale))
		if err != nil || len(nodes) != 3 || !*nodes[0].Heard || *nodes[1].Heard {
			t.Errorf("nodes %+v, %v", nodes, err)
		}
	})
}
