package testcluster_test

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/worker"
)

// favourite is a two-method scorer that knows the workers only by their names. One scores 0.9, all others 0.1.
type favourite struct {
	mu    sync.Mutex
	name  scheduler.NodeID
	takes time.Duration // for each answer
}

func (f *favourite) set(name scheduler.NodeID, takes time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.name, f.takes = name, takes
}

func (f *favourite) get() scheduler.NodeID {
	f.mu.Lock()
	name, takes := f.name, f.takes
	f.mu.Unlock()
	time.Sleep(takes)
	return name
}

func (f *favourite) Score(_ scheduler.ChainID, node scheduler.NodeID) (float64, bool) {
	if node == f.get() {
		return 0.9, true
	}
	return 0.1, strings.HasPrefix(string(node), "w")
}

func (f *favourite) BestAlternative(_ scheduler.ChainID, exclude []scheduler.NodeID) (scheduler.NodeID, float64, bool) {
	name := f.get()
	return name, 0.9, !slices.Contains(exclude, name)
}

const scoredCooldown = 40 * time.Second

// startScored starts servers with that scorer, and the pool "jobs" with the workers w1, w2 and w3.
func startScored(t *testing.T, nodes int, f *favourite, put api.PoolPut) (*testcluster.Cluster, []*testcluster.Worker) {
	c := testcluster.Start(t, testcluster.Options{
		Nodes: nodes, Config: func(_ int, cfg *agent.Config) { cfg.Scorer = scheduler.FromSimple(f) },
	})
	put.Settings = &api.PoolSettings{Placement: api.PlacementScorer, Cooldown: new(api.Duration(scoredCooldown))}
	c.CreatePool("jobs", put)
	for range 3 {
		c.StartWorker(worker.Config{Pool: "jobs", Own: obey})
		c.Settle() // so that w1 gets the slots
	}
	workers := c.Workers()
	return c, workers
}

// A two-method scorer evicts a chain from a worker, and the leader dies. The next one keeps the cooldown, although
// the scorer wants the chain elsewhere, and moves it when that has ended.
//
//race:sample
func TestW18CooldownSurvivesTheLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &favourite{name: "w1"}
		c, workers := startScored(t, 3, f, api.PoolPut{Slots: new(1)})
		chain := func() *api.Chain {
			t.Helper()
			got, err := c.Client().Chain(t.Context(), "jobs-0")
			if err != nil {
				t.Fatal(err)
			}
			return got
		}
		first := c.WaitWorker("jobs-0")
		others := slices.DeleteFunc(slices.Clone(workers), func(w *testcluster.Worker) bool { return w == first })
		f.set(scheduler.NodeID(others[0].String()), 0)
		if got := c.WaitWorker("jobs-0", first); got != others[0] {
			t.Fatalf("%s owns the chain, want %s", got, others[0])
		}
		evicted, stamp := time.Now(), chain().LastRebalance
		if stamp == 0 {
			t.Fatal("the eviction has set no last_rebalance")
		}

		f.set(scheduler.NodeID(others[1].String()), 0)
		c.Kill(c.WaitLeader())
		c.WaitLeader()
		c.Advance(scoredCooldown - 2*time.Second - time.Since(evicted))
		if got := chain(); got.LastRebalance != stamp || got.CooldownRemaining <= 0 || c.WorkerOf("jobs-0") != others[0] {
			t.Fatalf("in the cooldown from %v, %s owns the chain: %+v", stamp, c.WorkerOf("jobs-0"), got)
		}
		e, err := c.Client().Explain(t.Context(), "jobs-0")
		if err != nil || !strings.Contains(e.Text, "is in cooldown for another") || len(e.Candidates) != 2 ||
			e.Candidates[0].Name != others[1].String() || *e.Candidates[0].Score != 0.9 {
			t.Fatalf("the explanation is %+v, %v", e, err)
		}

		c.WaitFor("the next eviction", 15*time.Second, func() bool { return c.WorkerOf("jobs-0") == others[1] })
		if got := chain().LastRebalance; time.Duration(got-stamp) < scoredCooldown {
			t.Fatalf("it was evicted at %v and at %v", stamp, got)
		}
	})
}

// The scorer chooses the owner at a first use. While it takes longer than a lease for that, workers keep their
// chains, and other pools get theirs.
//
//race:sample
func TestW18FirstUses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &favourite{name: "w2"}
		c, workers := startScored(t, 1, f, api.PoolPut{OnDemand: true})
		c.CreatePool("even", api.PoolPut{OnDemand: true})
		other := c.StartWorker(worker.Config{Pool: "even", Own: obey})
		use := func(pool, key string, want *testcluster.Worker) {
			found, err := c.Client().Use(t.Context(), pool, key)
			if err != nil || found.Owner.Node != string(want.Node()) {
				t.Errorf("key %s of pool %s: %+v, %v; want the owner %s", key, pool, found, err, want.Node())
			}
		}
		for i := range 4 {
			use("jobs", strconv.Itoa(i), workers[1])
		}
		c.Settle()

		session := workers[1].Node()
		f.set("w2", 7*time.Second)
		var slow sync.WaitGroup
		slow.Go(func() { use("jobs", "slow", workers[1]) })
		c.Advance(time.Second)
		began := time.Now()
		use("even", "fast", other)
		if took := time.Since(began); took > time.Second {
			t.Errorf("another pool has waited for %v", took)
		}
		slow.Wait()
		f.set("w2", 0)
		c.Settle()
		if owned := c.View(1).OwnedOn(session).Len(); workers[1].Node() != session || owned != 5 {
			t.Errorf("the worker is %s with %d chains, want %s with 5", workers[1].Node(), owned, session)
		}
	})
}
