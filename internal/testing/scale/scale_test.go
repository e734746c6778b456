package scale

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/testing/memstore"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

const (
	voters    = 5
	nodesMin  = 9
	idleFor   = 5 * time.Second
	outlast   = 6 * time.Second // longer than a lease
	slowWrite = 200 * time.Millisecond
	step      = 200 * time.Millisecond
)

// Nodes join, get a chain each, lose their leader, and a third of them restarts. Only the loss of the leader may
// cause an election, and no healthy node may lose a chain. Without HOLDFAST_NODES, the clusters are small.
func TestScale(t *testing.T) {
	t.Run("owners", func(t *testing.T) { run(t, size(t, 300), false) })
	t.Run("adapters", func(t *testing.T) { run(t, size(t, 150), true) })
}

func size(t *testing.T, large int) int {
	text := os.Getenv("HOLDFAST_NODES")
	switch {
	case text == "default":
		return large
	case text == "" && testing.Short():
		t.Skip("slow under the race detector")
	case text == "":
		return nodesMin
	}
	nodes, err := strconv.Atoi(text)
	if err != nil || nodes < nodesMin {
		t.Fatalf("NODES is %q, want a number from %d", text, nodesMin)
	}
	return nodes
}

func run(t *testing.T, nodes int, adapters bool) {
	synctest.Test(t, func(t *testing.T) {
		empty := liveMemory()
		c := start(t, nodes, adapters)
		c.phase("join", c.join)
		c.phase("place", c.place)
		c.phase("idle", func() { c.await(idleFor) })
		t.Logf("memory of the mean node: %.1f MB", (liveMemory()-empty)/float64(nodes))
		c.phase("failover", c.failOver)
		c.phase("restart", c.restartThird)
		for i := range c.nodes {
			c.nodes[i].killed.Store(true) // by the end of the test
		}
	})
}

type cluster struct {
	*testcluster.Cluster
	t       *testing.T
	fleet   *memstore.Fleet // nil without adapters
	nodes   []node          // by number
	chains  []placement.ChainID
	serving map[placement.ChainID]*placement.Owner // at the last step, and not asked to yield
	leader  int
	term    uint64
}

type node struct {
	meter
	killed, slowDisk atomic.Bool
}

func start(t *testing.T, nodes int, adapters bool) *cluster {
	c := &cluster{t: t, nodes: make([]node, nodes+1), serving: map[placement.ChainID]*placement.Owner{}}
	if adapters {
		c.fleet = memstore.New(func(err error) { t.Error(err) })
	}
	c.Cluster = testcluster.Start(t, testcluster.Options{Nodes: voters, Config: c.configure})
	c.findLeader()
	return c
}

func (c *cluster) configure(i int, cfg *agent.Config) {
	cfg.Join = cfg.Join[:3]
	cfg.Logger = slog.New(slog.DiscardHandler)
	cfg.Testing.Network = meteredNetwork{cfg.Testing.Network, &c.nodes[i].meter}
	cfg.Testing.Gate = func(write string) error {
		if write == "append entries" {
			time.Sleep(4 * time.Millisecond) // as on a real disk, operations gather into batches meanwhile
			if c.nodes[i].slowDisk.Load() {
				time.Sleep(slowWrite)
			}
		}
		return nil
	}
	if c.fleet != nil {
		cfg.Adapter = c.fleet.Adapter(placement.NodeID(cfg.Node))
		return
	}
	cfg.Own = func(ctx context.Context, o holder.Ownership) error {
		select {
		case <-o.Yield:
		case <-ctx.Done():
			if !c.nodes[i].killed.Load() && !c.t.Failed() {
				c.t.Errorf("node %d has lost chain %s: %v", i, o.Chain, context.Cause(ctx))
			}
		}
		return nil
	}
}

func (c *cluster) findLeader() {
	c.leader = c.WaitLeader()
	c.term = c.Node(c.leader).Node().Status().Term
}

// phase runs do, and logs the traffic of the node that then leads, and that of the mean standby.
func (c *cluster) phase(name string, do func()) {
	for i := range c.nodes {
		c.nodes[i].messages.Store(0)
		c.nodes[i].bytes.Store(0)
	}
	began := time.Now()
	do()
	var messages, bytes int64
	standbys := c.nodes[voters+1:]
	for i := range standbys {
		messages += standbys[i].messages.Load()
		bytes += standbys[i].bytes.Load()
	}
	leader := &c.nodes[c.leader]
	c.t.Logf("%-8s %4.1f s; leader: %6d messages, %6.2f MB, %4d streams; standby: %4d messages, %4d kB",
		name, time.Since(began).Seconds(), leader.messages.Load(), float64(leader.bytes.Load())/1e6,
		leader.streams.Load(), messages/int64(len(standbys)), bytes/int64(len(standbys))/1000)
}

func (c *cluster) join() {
	for c.Len() < len(c.nodes)-1 {
		c.Add()
	}
	c.await(0)
}

func (c *cluster) place() {
	spec := api.Spec{Desired: new(3), Owned: new(true)}
	if c.fleet != nil {
		spec = api.Spec{Desired: new(3), Acks: new(1)}
	}
	items := make([]api.BatchItem, c.Len())
	for i := range items {
		items[i] = api.BatchItem{ID: fmt.Sprint("chain-", i), Spec: spec}
		c.chains = append(c.chains, placement.ChainID(items[i].ID))
	}
	if _, err := c.Client(c.leader).PutChains(c.t.Context(), items); err != nil {
		c.t.Fatal(err)
	}
	c.await(outlast)
}

func (c *cluster) failOver() {
	old := c.leader
	before := liveMemory()
	c.kill(old)
	began := time.Now()
	synctest.Wait()
	// All nodes share one heap. So this includes the other ends of its streams, and lacks its state.
	c.t.Logf("memory freed by the leader's end: %.1f MB", before-liveMemory())
	c.findLeader()
	c.t.Logf("a new leader after %v", time.Since(began))
	c.restart(old)
	c.await(outlast)
}

func (c *cluster) restartThird() {
	voting := c.Node(c.leader).Node().Status().Voters
	third := slices.DeleteFunc(c.Nodes(), func(i int) bool { return slices.Contains(voting, c.ID(i)) })[:c.Len()/3]
	for _, i := range third {
		c.kill(i)
	}
	for _, i := range third {
		c.restart(i)
	}
	c.await(outlast)
}

func (c *cluster) kill(i int) {
	c.nodes[i].killed.Store(true)
	c.Kill(i)
	for chain, owner := range c.serving {
		if owner.Node == c.ID(i) {
			delete(c.serving, chain)
		}
	}
}

func (c *cluster) restart(i int) {
	c.Restart(i)
	c.nodes[i].killed.Store(false)
}

// await waits for at least that long, and until all nodes are alive and all chains are served.
func (c *cluster) await(least time.Duration) {
	for began := time.Now(); ; {
		time.Sleep(step)
		if s := c.Node(c.leader).Node().Status(); s.Term != c.term {
			c.t.Fatalf("a needless election: the term is %d, and was %d", s.Term, c.term)
		}
		nodes, chains := c.absentNodes(), c.checkChains()
		if nodes+chains == 0 && time.Since(began) >= least {
			return
		}
		if time.Since(began) > time.Minute {
			c.t.Fatalf("after a minute, %d nodes are absent, and %d chains lack a copy or an owner", nodes, chains)
		}
	}
}

func (c *cluster) absentNodes() (absent int) {
	for _, i := range c.Nodes() {
		process := c.Node(i).Node()
		n := c.View(i).Node(c.ID(i))
		if process == nil || n == nil || n.Incarnation != process.Incarnation() ||
			n.State != placement.NodeAlive || !n.Inventoried {
			absent++
		}
	}
	return absent
}

// checkChains counts the chains that lack a copy or an owner. It fails the test if a primary has stopped serving.
func (c *cluster) checkChains() (lacking int) {
	view := c.View(c.leader)
	for _, chain := range c.chains {
		owner := view.Owner(chain)
		served := !owner.Vacant() && c.Owner(string(chain)) == c.Number(owner.Node)
		if !served || view.HealthOf(view.Chain(chain)) != placement.HealthHealthy {
			lacking++
		}
		if c.fleet == nil {
			continue // Own reports a loss
		}
		old := c.serving[chain]
		delete(c.serving, chain)
		if owner.Yielding != "" {
			continue
		}
		if served {
			c.serving[chain] = owner
		}
		if old != nil && (!served || owner.Token != old.Token) {
			c.t.Errorf("node %s has lost chain %s", old.Node, chain)
		}
	}
	return lacking
}

// liveMemory returns the megabytes of reachable objects and of stacks.
func liveMemory() float64 {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its objects for one cycle
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc+stats.StackInuse) / 1e6
}
