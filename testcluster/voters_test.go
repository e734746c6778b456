package testcluster_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// voting returns the numbers of the voters, as the leader knows them.
func voting(c *testcluster.Cluster) (list []int) {
	for _, id := range c.Node(c.WaitLeader()).Node().Status().Voters {
		list = append(list, c.Number(id))
	}
	return list
}

func wantVoting(t *testing.T, c *testcluster.Cluster, want ...int) {
	t.Helper()
	if got := voting(c); !slices.Equal(got, want) {
		t.Fatalf("the voters are %v, want %v", got, want)
	}
}

func waitVoting(c *testcluster.Cluster, want ...int) {
	c.WaitFor("the voters change", time.Minute, func() bool { return slices.Equal(voting(c), want) })
}

// drainEmpty drains node i, and waits until it has no copies.
func drainEmpty(t *testing.T, c *testcluster.Cluster, i int) {
	t.Helper()
	if _, err := c.Client(alive(c)...).Drain(t.Context(), string(c.ID(i)), 0, "test"); err != nil {
		t.Fatal(err)
	}
	c.WaitFor("the node is drained", time.Minute, func() bool {
		return c.View(c.WaitLeader()).Node(c.ID(i)).Eligibility == placement.Drained
	})
}

// removeVia asks node via to remove node i, and returns the code of the refusal, or "".
func removeVia(t *testing.T, c *testcluster.Cluster, via, i int) api.Code {
	t.Helper()
	_, err := c.Client(via).RemoveNode(t.Context(), string(c.ID(i)), api.NodeRemoval{Reason: "test"})
	if p, ok := errors.AsType[*api.Problem](err); ok {
		return p.Code
	} else if err != nil {
		t.Fatal(err)
	}
	return ""
}

func wantRemoved(t *testing.T, c *testcluster.Cluster, i int) {
	t.Helper()
	c.WaitFor("the removed node ends", time.Minute, func() bool { return !c.Running(i) })
	if err := c.Ended(i); !errors.Is(err, cluster.ErrRemoved) {
		t.Fatalf("node %d has ended with %v", i, err)
	}
}

// Three nodes become one: twice, the leader is drained and asked to remove itself. A removed node
// ends, also when it is restarted. The last node cannot be removed, does not depend on a second one,
// and grows to three again.
func TestShrinkToOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{})
		if _, err := c.Client().PutChain(t.Context(), "kept", spec(1)); err != nil {
			t.Fatal(err)
		}
		c.Settle()
		left := c.Nodes()
		for len(left) > 1 {
			i := c.WaitLeader()
			if code := removeVia(t, c, i, i); code != api.NodeNotEmpty {
				t.Fatalf("removal of a node that is not drained: %q", code)
			}
			drainEmpty(t, c, i)
			if len(left) == 2 {
				c.Advance(15 * time.Second)
			}
			wantVoting(t, c, left...)
			if code := removeVia(t, c, i, i); code != "" {
				t.Fatalf("removal of node %d: %s", i, code)
			}
			left = slices.DeleteFunc(left, func(j int) bool { return j == i })
			wantVoting(t, c, left...)
			wantRemoved(t, c, i)
			c.Restart(i)
			wantRemoved(t, c, i)
		}
		if _, err := c.Client(left...).PutChain(t.Context(), "alone", spec(1)); err != nil {
			t.Fatal(err)
		}
		c.Add()
		c.Advance(15 * time.Second)
		wantVoting(t, c, left...)
		c.Add()
		waitVoting(c, left[0], 4, 5)
		c.Settle()
		if v := c.View(c.WaitLeader()); v.Nodes.Len() != 3 || v.LiveCount(v.Chain("kept")) != 1 {
			t.Errorf("%d nodes, chain %+v", v.Nodes.Len(), v.Chain("kept"))
		}
	})
}

// The only voter cannot be removed. When there is a standby, it hands over its vote, or is removed at
// once.
func TestOnlyVoterIsReplaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 2, NonVoters: 1})
		drainEmpty(t, c, 1)
		if code := removeVia(t, c, 1, 1); code != api.NoQuorum {
			t.Fatalf("removal of the only voter: %q", code)
		}
		c.Add()
		waitVoting(c, 3)
		c.Add()
		c.Settle()
		drainEmpty(t, c, 3)
		if code := removeVia(t, c, 2, 3); code != "" {
			t.Fatalf("removal of the only voter, with a standby: %s", code)
		}
		wantVoting(t, c, 4)
		wantRemoved(t, c, 3)
	})
}

// A voter must not be removed while another is in maintenance or has just died. A drained leader hands
// over leadership and its vote. If it then misses its removal, it ends when it is connected again.
func TestRemovalKeepsMajority(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{})
		gone := c.WaitLeader()
		drainEmpty(t, c, gone)
		c.WaitFor("another node leads", 5*time.Second, func() bool { return c.WaitLeader() != gone })
		leader := c.WaitLeader()
		third := 6 - gone - leader
		refused := func(when string) {
			t.Helper()
			if code := removeVia(t, c, leader, gone); code != api.NoQuorum {
				t.Fatalf("removal %s: %q", when, code)
			}
			wantVoting(t, c, 1, 2, 3)
		}
		if _, err := c.Client(leader).Maintenance(t.Context(), string(c.ID(third)), time.Hour, "test"); err != nil {
			t.Fatal(err)
		}
		refused("during a maintenance")
		if _, err := c.Client(leader).EndMaintenance(t.Context(), string(c.ID(third)), "test"); err != nil {
			t.Fatal(err)
		}
		c.Kill(third)
		refused("after a crash")
		c.Restart(third)
		c.Add()
		waitVoting(c, min(leader, third), max(leader, third), 4)
		c.Partition([]int{gone})
		if code := removeVia(t, c, leader, gone); code != "" {
			t.Fatalf("removal of a standby: %s", code)
		}
		c.Advance(15 * time.Second)
		c.Heal()
		wantRemoved(t, c, gone)
	})
}

// Non-voters neither make five voters of three nor replace a dead one. A voter that is restarted as a
// non-voter keeps its vote, without leading, until a standby can take it.
func TestNonVoters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		restarted := false
		c := testcluster.Start(t, testcluster.Options{Nodes: 5, NonVoters: 2, Config: func(i int, cfg *agent.Config) {
			cfg.NonVoter = cfg.NonVoter || i == 3 && restarted
		}})
		c.Kill(3)
		c.Advance(30 * time.Second)
		wantVoting(t, c, 1, 2, 3)
		restarted = true
		c.Restart(3)
		c.Settle()
		wantVoting(t, c, 1, 2, 3)
		for _, to := range []string{"n3", "n4"} {
			_, err := c.Client().TransferLeadership(t.Context(), to, "test")
			if p, ok := errors.AsType[*api.Problem](err); !ok || p.Code != api.Invalid {
				t.Errorf("transfer to %s: %v", to, err)
			}
		}
		if n, err := c.Client().Node(t.Context(), "n3"); err != nil || !n.NonVoter || !n.Voter {
			t.Errorf("%+v, %v", n, err)
		}
		c.Add()
		waitVoting(c, 1, 2, 6)
	})
}
