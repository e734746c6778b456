package testcluster_test

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// eachSeed runs a test in a bubble for each seed that the flags of TestNemesis select; by default, for one.
func eachSeed(t *testing.T, name string, test func(t *testing.T, seed int64)) {
	for seed := *nemesisSeed; seed < *nemesisSeed+cmp.Or(*nemesisSeeds, sweep.Seeds(1, 3)); seed++ {
		t.Run(fmt.Sprintf("%s,seed=%d", name, seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { test(t, seed) })
		})
	}
}

// RandomFaults must pass a correct service, however long that needs to stop. Every third seed has only faults that
// end nodes. It takes the flags of TestNemesis.
func TestRandomFaultsPassSlowService(t *testing.T) {
	t.Parallel()
	times := []time.Duration{10 * time.Second}
	if *nemesisSeeds > 0 || sweep.All() {
		times = append(times, 2*time.Second, 0)
	}
	for _, takes := range times {
		service := func(ctx context.Context, h *testcluster.Host) error {
			h.Config.Own = obey
			h.Config.Scorer = newScores() // so RandomFaults starts no clients, which cost processor time
			h.Start()
			<-ctx.Done()
			time.Sleep(takes)
			return nil
		}
		eachSeed(t, takes.String(), func(t *testing.T, seed int64) {
			c := testcluster.Start(t, testcluster.Options{Seed: seed, Service: service})
			putOwned(t, c)
			var faults testcluster.Faults
			if seed%3 == 1 {
				faults.Kinds = []string{"disk", "pause", "kill"}
			}
			c.RandomFaults(faults)
		})
	}
}

// A voter with a small MTU answers heartbeats, so the leader stays without being able to commit. That a chain then
// has no owner is no failure of the test.
func TestSmallMTUCostsQuorum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Config: func(_ int, cfg *agent.Config) { cfg.Own = obey }})
		putOwned(t, c)
		owner := c.WaitOwner("a")
		if owner == c.Leader() {
			if _, err := c.Client().HandOver(t.Context(), "a", "", "test"); err != nil {
				t.Fatal(err)
			}
			c.Settle()
			owner = c.WaitOwner("a")
		}
		third := 6 - owner - c.Leader()
		c.FlawLink(third, 0, 400)
		c.Kill(owner)
		c.Advance(time.Minute)
		c.FlawLink(third, 0, 0)
		if next := c.WaitOwner("a"); next == owner {
			t.Errorf("the killed node n%d still owns the chain", next)
		}
	})
}

// losesWrites runs a store whose writes never leave their node, and reports whether an owner has missed one.
func losesWrites(t *testing.T, seed int64, faults testcluster.Faults) bool {
	var mu sync.Mutex
	stored := map[int]int{} // by node
	written, lost := 0, false
	c := testcluster.Start(t, testcluster.Options{Seed: seed, Config: func(i int, cfg *agent.Config) {
		cfg.Scorer = newScores()
		cfg.Own = func(ctx context.Context, o holder.Ownership) error {
			mu.Lock()
			lost = lost || stored[i] < written
			stored[i]++
			written++
			mu.Unlock()
			return obey(ctx, o)
		}
	}})
	putOwned(t, c)
	c.WaitOwner("a")
	seen := false
	faults.Ended = func() {
		mu.Lock()
		defer mu.Unlock()
		seen = lost
	}
	c.RandomFaults(faults)
	return seen
}

// Every seed must expose a store that does not replicate, even with a single step. It takes the flags of TestNemesis.
func TestRandomFaultsCatchWrongStore(t *testing.T) {
	t.Parallel()
	eachSeed(t, "store", func(t *testing.T, seed int64) {
		if !losesWrites(t, seed, testcluster.Faults{Steps: []int{30, 1}[seed&1]}) {
			t.Error("the store has passed")
		}
	})
}

// An owner must be taken away if the kinds allow that, and only then.
func TestLastFaultKeepsToKinds(t *testing.T) {
	sweep.Long(t)
	t.Parallel()
	for kind, want := range map[string]bool{"isolate": true, "pause": true, "stop": true, "disk": true, "skew": false} {
		synctest.Test(t, func(t *testing.T) {
			if got := losesWrites(t, 1, testcluster.Faults{Steps: 1, Kinds: []string{kind}}); got != want {
				t.Errorf("%s: the owner has changed: %t", kind, got)
			}
		})
	}
}

// The primary of a database must change too, and a correct store must lose nothing by that.
func TestLastFaultChangesPrimary(t *testing.T) {
	sweep.Long(t)
	withStores(t, 3, func(s *stores) {
		s.must(s.Client().PutChain(s.t.Context(), "a", api.Spec{Desired: new(1), Acks: new(0)})) // cannot fail over
		old := s.create(3, 1)
		s.write()
		s.RandomFaults(testcluster.Faults{Steps: 1, Kinds: []string{"skew", "isolate"}, Ended: func() { s.next(old) }})
	})
}

// A wiped owner gets no successor while no majority can write, or while a new leader waits out its lease.
// That must not fail the test.
func TestOwnerIsNotExpectedTooSoon(t *testing.T) {
	t.Parallel()
	for name, delay := range map[string]func(c *testcluster.Cluster){
		"no quorum": func(c *testcluster.Cluster) {
			leader := c.WaitLeader()
			c.Advance(4 * time.Second)
			c.StallDisk(leader)
			c.Advance(7 * time.Second)
			c.MendDisk(leader)
		},
		"transfer": func(c *testcluster.Cluster) {
			c.WaitFor("the old node is removed", time.Minute, c.Readmit)
			c.Advance(10 * time.Second)
			if err := c.Node(c.WaitLeader()).Node().Transfer(context.Background(), "", "test"); err != nil {
				t.Error(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := testcluster.Start(t, testcluster.Options{Config: func(_ int, cfg *agent.Config) { cfg.Own = obey }})
				if name == "transfer" {
					c.Client().PatchConfig(t.Context(), map[string]any{"lease_ttl": "30s"})
				}
				putOwned(t, c)
				c.Settle()
				owner := c.WaitOwner("a")
				c.Wipe(owner)
				c.Restart(owner)
				delay(c)
				c.WaitOwner("a")
			})
		})
	}
}
