package bench

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Properties of the generated state.
const (
	copies     = 3
	zones      = copies
	tenants    = 100 // number of different specs
	copyBytes  = 1 << 20
	lineage    = "bench"
	headroom   = 4 // capacity of a node, as a multiple of its use
	healthyRun = 0.2
)

// world is a simulated cluster with a large state.
type world struct {
	simcluster.Cluster
	nodes  []placement.NodeID
	chains int
	goals  Goals
}

func chainName(i int) placement.ChainID {
	return placement.ChainID(fmt.Sprintf("chain-%07d", i))
}

func nodeName(i int) placement.NodeID {
	return placement.NodeID(fmt.Sprintf("node-%04d", i))
}

// newWorld returns a state in which each chain has three ready copies, spread evenly over
// three zones. It is restored from a generated snapshot, because creating it with operations
// would take minutes.
func newWorld(ctx context.Context, cfg Config) (*world, error) {
	cfg.progress("building a state of %d chains on %d nodes", cfg.Chains, cfg.Nodes)
	w := &world{Cluster: simcluster.New(), chains: cfg.Chains, goals: cfg.Goals}
	w.Clock = founded.Add(time.Hour) // every cooldown is over
	for i := range cfg.Nodes {
		w.nodes = append(w.nodes, nodeName(i))
	}
	view := w.outline()
	reader, writer := io.Pipe()
	defer context.AfterFunc(ctx, func() { reader.Close() })()
	var written sync.WaitGroup
	written.Go(func() {
		_, err := view.WriteTo(writer)
		writer.CloseWithError(err)
	})
	err := w.Machine.Restore(reader)
	reader.Close() // unblocks the writer if Restore has failed
	written.Wait()
	return w, err
}

// founded is the time of everything in the generated state.
const founded = placement.Time(time.Second)

// perChain is the number of revisions that a chain uses: its own, and the epochs of its
// copies.
const perChain = 1 + copies

// outline returns the view whose snapshot is restored. Its chains are generated on demand.
func (w *world) outline() *fsm.View {
	v := *fsm.New().View()
	v.ClusterID, v.ClusterName, v.Lineage = "bench", "bench", lineage
	v.ConfigGeneration, v.Index, v.Term, v.Now = 1, 1, 1, w.Clock
	if w.goals != (Goals{}) {
		v.FeatureLevel, v.Config = fsm.Level, placement.DefaultConfig()
	}
	v.Revision = placement.Revision(1 + len(w.nodes) + perChain*w.chains)
	nodes := make(map[placement.NodeID]*placement.Node, len(w.nodes))
	for i, id := range w.nodes {
		nodes[id] = w.node(i)
	}
	v.Nodes = placement.TableOf(nodes)
	v.Chains = w.generated()
	return &v
}

// node returns the i-th node, which may be one that joins later.
func (w *world) node(i int) *placement.Node {
	id, room := nodeName(i), headroom*copies*(w.chains/len(w.nodes)+1)
	n := &placement.Node{
		ID: id, Instance: "disk-" + string(id), Process: "run-1", Role: placement.RoleServer, FeatureLevel: fsm.Level,
		Incarnation: placement.Incarnation(2 + i), Inventoried: true, Revision: placement.Revision(2 + i),
		State: placement.NodeAlive, Since: founded, Unreachable: placement.Never,
		Eligibility: placement.Eligible, Weight: placement.ScoreOne,
		Zone: fmt.Sprintf("zone-%d", i%zones), Addresses: addresses(id), CapacityBytes: int64(room) * copyBytes,
	}
	if w.goals.Racks {
		n.Rack = fmt.Sprintf("rack-%d", i/zones%w.racksPerZone())
	}
	if w.goals.Resources {
		n.Resources = placement.Resources(nil).Add(usualUses(), int64(room))
	}
	return n
}

func addresses(id placement.NodeID) placement.Addresses {
	return placement.Addresses{Node: string(id) + ":7400", HTTP: string(id) + ":7401"}
}

// generated is a table of chains that generates them on demand.
type generated struct {
	*world
	specs []*placement.Spec // shared by the chains
}

func (w *world) generated() generated {
	g := generated{world: w}
	for i := range w.specCount() {
		s := w.tenantSpec(i)
		g.specs = append(g.specs, &s)
	}
	return g
}

// Len implements placement.Table.
func (g generated) Len() int { return g.chains }

// Get implements placement.Table.
func (g generated) Get(id placement.ChainID) (*placement.Chain, bool) {
	if i := g.from(id); i < g.chains && chainName(i) == id {
		return g.chain(i), true
	}
	return nil, false
}

// Ascend implements placement.Table.
func (g generated) Ascend(pivot placement.ChainID, visit func(placement.ChainID, *placement.Chain) bool) {
	for i := g.from(pivot); i < g.chains; i++ {
		if c := g.chain(i); !visit(c.ID, c) {
			return
		}
	}
}

// from returns the number of the first chain whose id is not less than id.
func (g generated) from(id placement.ChainID) int {
	return sort.Search(g.chains, func(i int) bool { return chainName(i) >= id })
}

func (g generated) chain(i int) *placement.Chain {
	revision := placement.Revision(2 + len(g.nodes) + perChain*i)
	c := &placement.Chain{
		ID: chainName(i), Generation: placement.Generation(revision), Revision: revision, Spec: g.specs[g.tenantOf(i)], EverReady: true,
	}
	for k, n := range g.holders(i) {
		c.Holders = append(c.Holders, placement.Holder{
			Node: g.nodes[n], Epoch: placement.Epoch(revision) + placement.Epoch(1+k), Phase: placement.Ready, Since: founded, SizeBytes: copyBytes,
		})
	}
	return c
}

// holders returns the nodes that hold the i-th chain, one in each zone. It takes the nodes of
// a zone in turn. Each round shifts the zones against each other, so that the chains of a node
// share many different nodes.
func (w *world) holders(i int) []int {
	list := make([]int, zones)
	for z := range zones {
		size := (len(w.nodes) - z + zones - 1) / zones // number of nodes in the zone
		turn := i + z*(i/size)
		if w.goals.grouped() {
			turn = w.turnInGroup(i, z)
		}
		list[z] = z + zones*(turn%size)
	}
	slices.Sort(list)
	return list
}

// specOf returns the spec of the i-th chain.
func specOf(i int) placement.Spec {
	s, _ := placement.Spec{ // it is valid
		Desired: copies, SizeBytes: copyBytes, Weight: int64(placement.ScoreOne),
		Labels: placement.Labels{{Key: "tenant", Value: fmt.Sprintf("t%02d", i%tenants)}},
	}.Normalize()
	return s
}

// apply commits operations, all of which must be accepted.
func (w *world) apply(bodies ...fsm.Body) error {
	ops := make([]fsm.Op, len(bodies))
	for i, body := range bodies {
		ops[i] = op(body)
	}
	_, err := w.Do(ops...)
	return err
}

// lose makes a node dead for the repair delay. It calls between while the node is dead and its
// copies are not marked lost yet.
func (w *world) lose(id placement.NodeID, between func() error) (dead, lost time.Duration, err error) {
	view := w.Machine.View()
	incarnation := view.Node(id).Incarnation
	if dead, err = timed(func() error {
		return w.apply(&fsm.Observe{Node: id, Incarnation: incarnation, State: placement.NodeDead})
	}); err != nil {
		return 0, 0, err
	}
	if err := between(); err != nil {
		return 0, 0, err
	}
	w.Clock = w.Clock.Add(view.Config.RepairDelay)
	lost, err = timed(func() error { return w.apply(&fsm.MarkCopiesLost{Node: id, Incarnation: incarnation}) })
	return dead, lost, err
}

// facts returns the telemetry of healthy nodes.
func (w *world) facts() placement.Facts {
	samples := make(map[placement.NodeID]placement.Sample, len(w.nodes))
	w.Machine.View().Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		samples[id] = placement.Sample{Load: healthyRun, FreeBytes: n.CapacityBytes, MemoryFreeBytes: -1}
		return true
	})
	return placement.Facts{Samples: placement.TableOf(samples)}
}

// timed returns the time that do takes.
func timed(do func() error) (time.Duration, error) {
	started := time.Now()
	err := do()
	return time.Since(started), err
}
