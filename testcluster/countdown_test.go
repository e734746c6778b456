package testcluster_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// evicted returns a cluster in which the chain x has just been evicted from a node, and the time at
// which its cooldown of five minutes ends.
func evicted(t *testing.T) (*testcluster.Cluster, time.Time) {
	c := testcluster.Start(t, testcluster.Options{Nodes: 3})
	if _, err := c.Client().PutChain(t.Context(), "x", api.Spec{Desired: new(1)}); err != nil {
		t.Fatal(err)
	}
	c.Settle()
	holder := c.View(1).Chain("x").Holders[0].Node
	if _, err := c.Client().SetWeight(t.Context(), string(holder), 0.2, "test"); err != nil {
		t.Fatal(err)
	}
	c.Settle()
	for _, r := range c.Decisions() {
		if r.At == c.View(1).Chain("x").LastRebalance {
			return c, r.Wall.Add(5 * time.Minute)
		}
	}
	t.Fatal("the chain has not moved")
	return nil, time.Time{}
}

// checkCountdown fails unless every running node says that the cooldown of x ends at the given time,
// or at most that much later.
func checkCountdown(t *testing.T, c *testcluster.Cluster, ends time.Time, later time.Duration) {
	t.Helper()
	for _, i := range c.Nodes() {
		if !c.Running(i) {
			continue
		}
		chain, err := c.Client(i).Chain(t.Context(), "x", client.At(api.Stale))
		if err != nil {
			t.Fatal(err)
		}
		list, err := c.Client(i).Chains(t.Context(), client.Page{}, client.At(api.Stale))
		if err != nil {
			t.Fatal(err)
		}
		for _, left := range []api.Seconds{chain.CooldownRemaining, list.Chains[0].CooldownRemaining} {
			want := max(0, time.Until(ends))
			if off := time.Duration(left) - want; off < -time.Millisecond || off > later {
				t.Fatalf("node %d says that %v are left, want %v", i, time.Duration(left), want)
			}
		}
	}
}

// Every node counts a cooldown down in a quiet cluster, which writes nothing once it has ended.
func TestCountdownIsExact(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, ends := evicted(t)
		for time.Now().Before(ends) {
			c.Advance(7300 * time.Millisecond)
			checkCountdown(t, c, ends, time.Second)
		}
		c.Advance(5 * time.Second)
		before := c.View(1).Index
		c.Advance(time.Minute)
		if wrote := c.View(1).Index - before; wrote > 0 {
			t.Errorf("the cluster wrote %d entries after the cooldown, want none", wrote)
		}
		restartAll(c)
		checkCountdown(t, c, ends, 0)
	})
}

func restartAll(c *testcluster.Cluster) {
	for _, i := range c.Nodes() {
		c.Kill(i)
	}
	for _, i := range c.Nodes() {
		c.Restart(i)
	}
	c.WaitLeader()
	c.Advance(time.Second)
}

// A failover late in a cooldown adds at most 5 s and the time without a leader, and takes nothing off.
func TestFailoverKeepsCountdown(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*testcluster.Cluster){
		"kill":      func(c *testcluster.Cluster) { c.Kill(c.Leader()) },
		"power cut": restartAll,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, ends := evicted(t)
				c.Advance(110 * time.Second)
				failed := time.Now()
				fail(c)
				c.WaitLeader()
				checkCountdown(t, c, ends, 5*time.Second+time.Since(failed))
			})
		})
	}
}

// Pins, return bans and the cooldowns of owners cause no entries. A new leader must still know how
// much time has passed since the last one.
func TestFailoverKeepsUnwrittenTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 3})
		c.Advance(10 * time.Second)
		before := c.View(c.WaitLeader()).Now
		c.Advance(time.Minute)
		c.Kill(c.Leader())
		if passed := c.View(c.WaitLeader()).Now.Sub(before); passed < time.Minute-2*time.Second {
			t.Errorf("the new leader thinks that %v have passed, want a minute or more", passed)
		}
	})
}

// The cooldown of a chain that is gone causes no steady writes.
func TestDeletedCooldownEndsTicks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := evicted(t)
		if _, err := c.Client().DeleteChain(t.Context(), "x", "test"); err != nil {
			t.Fatal(err)
		}
		c.Advance(40 * time.Second)
		before := c.View(1).Index
		c.Advance(time.Minute)
		if wrote := c.View(1).Index - before; wrote > 2 {
			t.Errorf("the cluster wrote %d entries in a minute, want at most 2", wrote)
		}
	})
}
