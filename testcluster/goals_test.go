package testcluster_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// growing is a runner whose copies all have the size that the test sets.
type growing struct {
	mu     sync.Mutex
	size   int64
	copies []holder.Copy
}

func (g *growing) Pull(_ context.Context, a holder.Assignment) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.copies = append(g.copies, holder.Copy{Chain: a.Chain, Epoch: a.Epoch})
	return nil
}

func (g *growing) Drop(_ context.Context, c holder.Copy) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.copies = slices.DeleteFunc(g.copies, func(x holder.Copy) bool { return x.Chain == c.Chain && x.Epoch == c.Epoch })
	return nil
}

func (g *growing) Held(context.Context) ([]holder.Copy, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	held := slices.Clone(g.copies)
	for i := range held {
		held[i].SizeBytes = g.size
	}
	return held, nil
}

func (g *growing) growTo(size int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.size = size
}

// Racks, named resources, isolation and grown sizes outlast the leader. Six nodes in three racks have
// cpu for one copy each. The new leader repairs in the rack of the dead one, unless isolation and cpu
// leave no node.
func TestGoalsAcrossFailover(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		runners := map[int]*growing{}
		for i := 1; i <= 6; i++ {
			runners[i] = &growing{size: 100}
		}
		c := testcluster.Start(t, testcluster.Options{
			Nodes: 6, Racks: []string{"r1", "r2", "r3"}, Resources: map[string]float64{"cpu": 3},
			Config: func(i int, cfg *agent.Config) { cfg.Runner, cfg.CapacityBytes = runners[i], 10_000 },
		})
		put := func(id string, spec api.Spec) *api.Chain {
			t.Helper()
			chain, err := c.Client().PutChain(t.Context(), id, spec)
			if err != nil {
				t.Fatal(err)
			}
			return chain
		}
		ids := []string{"a", "b"}
		for _, id := range ids {
			put(id, api.Spec{Desired: new(3), Uses: map[string]float64{"cpu": 2}, Isolate: "rack", RepairDelay: new(api.Duration(5 * time.Second))})
		}
		c.WaitFor("every node has a copy", time.Minute, func() bool {
			return !slices.ContainsFunc(c.Nodes(), func(i int) bool { return c.View(1).Usage(c.ID(i)).Ready != 1 })
		})
		for _, g := range runners {
			g.growTo(4000)
		}
		old := c.WaitLeader()
		c.WaitFor("the listed sizes count", 2*time.Minute, func() bool {
			return !slices.ContainsFunc(c.Nodes(), func(i int) bool { return c.View(old).Usage(c.ID(i)).UsedBytes != 4000 })
		})
		hit, spared := placement.ChainID(ids[0]), placement.ChainID(ids[1])
		if c.View(old).Chain(hit).Holder(c.ID(old)) == nil {
			hit, spared = spared, hit
		}
		mate := (old+2)%6 + 1 // the other node in its rack
		c.Kill(old)
		leader := c.WaitLeader()
		c.Node(mate).ReportSize(spared, 5000)
		c.WaitFor("the reported size counts", time.Minute, func() bool { return c.View(leader).Usage(c.ID(mate)).UsedBytes == 5000 })
		c.WaitFor("the copy is lost", 2*time.Minute, func() bool { return c.View(leader).Missing(c.View(leader).Chain(hit)) == 1 })
		c.Advance(10 * time.Second)
		chain, err := c.Client().Chain(t.Context(), string(hit))
		if err != nil || chain.Health != "unplaceable" || c.View(leader).Usage(c.ID(mate)).UsedBytes != 5000 {
			t.Fatalf("without cpu in the rack: %+v, %v; node %d has %+v", chain, err, mate, c.View(leader).Usage(c.ID(mate)))
		}

		put(string(spared), api.Spec{Desired: new(3), Uses: map[string]float64{"cpu": 1}}) // frees cpu in every rack
		c.WaitFor("the copy is repaired", time.Minute, func() bool { return c.View(leader).LiveCount(c.View(leader).Chain(hit)) == 3 })
		n, err := c.Client().Node(t.Context(), string(c.ID(mate)))
		if err != nil || n.Rack != fmt.Sprint("r", (old-1)%3+1) || n.UsedResources["cpu"] != 3 || n.UsedBytes != 9000 {
			t.Errorf("the other node in the rack: %+v, %v", n, err)
		}
		if got := put("wide", api.Spec{Desired: new(4), Isolate: "rack"}).Shortfall; !strings.Contains(got, "room for 3 of 4 copies") {
			t.Errorf("a chain with more copies than racks: %q", got)
		}
	})
}

// An external runner that reports a steadily growing copy a thousand times causes few log entries,
// and the state stays within 2 % of the size.
func TestSteadyGrowthIsDamped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 1, Config: external})
		p := &program{api: c.Client(1), node: string(c.ID(1)), held: map[string]uint64{}}
		end := p.start(t)
		if _, err := p.api.PutChain(t.Context(), "a", api.Spec{Desired: new(1)}); err != nil {
			t.Fatal(err)
		}
		c.Settle()
		end()
		before := c.View(1)
		for size := int64(1_000_000); size < 2_000_000; size += 1000 {
			r := api.Reports{Lineage: before.Lineage, Incarnation: p.reported, Reports: []api.Report{{Chain: "a", Epoch: p.held["a"], Phase: "ready", SizeBytes: size}}}
			if _, err := p.api.Report(t.Context(), p.node, r); err != nil {
				t.Fatal(err)
			}
			if used := c.View(1).Usage(c.ID(1)).UsedBytes; used > size || used < size-size/50 {
				t.Fatalf("%d bytes count, %d were reported", used, size)
			}
		}
		if entries := c.View(1).Index - before.Index; entries > 40 {
			t.Errorf("%d log entries", entries)
		}
	})
}
