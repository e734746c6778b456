package testcluster_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// Nodes that restart at other addresses are alive within seconds, with all their addresses in the
// state, and stay so. They keep their votes, and content can be read and written through each.
func TestNodesChangeAddresses(t *testing.T) {
	sweep.Long(t)
	sweep.ChangesAddresses(t)
	for name, moves := range map[string]map[int]int{
		"two exchange":            {1: 2, 2: 1},
		"two exchange, all start": {1: 2, 2: 1, 3: 3},
		"all rotate":              {1: 2, 2: 3, 3: 1},
		"one takes an unused one": {1: 11},
		"two take unused ones":    {1: 11, 2: 12},
		"one seed is left":        {1: 11, 2: 12, 3: 1},
	} {
		for how, end := range map[string]func(*testcluster.Cluster, int){"killed": (*testcluster.Cluster).Kill, "stopped": (*testcluster.Cluster).Stop} {
			t.Run(name+"/"+how, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { changeAddresses(t, moves, end) })
			})
		}
	}
}

func changeAddresses(t *testing.T, moves map[int]int, end func(*testcluster.Cluster, int)) {
	c := testcluster.Start(t, testcluster.Options{Nodes: 3, Config: func(_ int, cfg *agent.Config) {
		cfg.ServiceAddr = cfg.Listen[:len(cfg.Listen)-2]
	}})
	write := func(through int) {
		t.Helper()
		data, sum := content(uint64(through), 1000)
		if _, err := c.Client(through).PutContent(t.Context(), "c", bytes.NewReader(data), int64(len(data))); err != nil {
			t.Fatalf("write through node %d: %v", through, err)
		}
		wantContent(t, c, "c", data, sum)
	}
	if _, err := c.Client().PutChain(t.Context(), "c", api.Spec{}); err != nil {
		t.Fatal(err)
	}
	write(1)
	nodes := slices.Sorted(maps.Keys(moves))
	for _, i := range nodes {
		end(c, i)
	}
	for _, i := range nodes {
		c.RestartAt(i, moves[i])
	}
	arrived := func() bool {
		leader := c.Leader()
		return leader != 0 && !slices.ContainsFunc(c.Nodes(), func(i int) bool {
			ip, n := fmt.Sprint("10.0.0.", c.Address(i)), c.View(leader).Node(c.ID(i))
			process := c.Node(i).Node()
			return n == nil || process == nil || n.State != placement.NodeAlive || n.Incarnation != process.Status().Incarnation ||
				n.Addresses != placement.Addresses{Node: ip + ":7400", HTTP: ip + ":7401", Service: ip + ":74"}
		})
	}
	began := time.Now()
	c.WaitFor("all nodes are alive at their addresses", 8*time.Second, arrived)
	t.Logf("alive after %v", time.Since(began))
	for _, i := range c.Nodes() {
		write(i)
	}
	for range 40 {
		if c.Advance(500 * time.Millisecond); !arrived() {
			t.Fatalf("%v after the restart, a node is no longer alive", time.Since(began))
		}
	}
	if voters := c.Node(c.WaitLeader()).Node().Status().Voters; len(voters) != 3 {
		t.Errorf("the voters are %v", voters)
	}
}
