package testcluster_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// A failover in twenty lines: what a client wrote before the leader died is still there,
// and all copies are rebuilt automatically.
//
//race:sample
func TestFailover(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 4})
		_, err := c.Client().PutChain(t.Context(), "orders", api.Spec{})
		if err != nil {
			t.Fatal(err)
		}
		c.Settle() // three copies

		old := c.WaitLeader()
		c.Kill(old)
		c.WaitLeader()
		c.Settle() // three copies again, on the remaining nodes

		chain, err := c.Client().Chain(t.Context(), "orders")
		if err != nil {
			t.Fatal(err)
		}
		if chain.Health != "healthy" {
			t.Errorf("chain orders is %s, want healthy", chain.Health)
		}
	})
}

// Example tests a service of your own: set Config.Runner to yours, kill a node, and check
// what your clients see. It takes a few seconds.
func Example() {
	var t *testing.T // the parameter of your test function
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{
			Nodes:  3,
			Config: func(node int, cfg *agent.Config) { cfg.ServiceAddr = fmt.Sprintf("10.0.0.%d:80", node) },
		})
		if _, err := c.Client().PutChain(t.Context(), "orders", api.Spec{}); err != nil {
			t.Fatal(err)
		}
		c.Settle() // every chain has its copies
		c.Kill(c.WaitLeader())
		c.WaitLeader()
		if _, err := c.Client().Chain(t.Context(), "orders"); err != nil {
			t.Error(err)
		}
	})
}
