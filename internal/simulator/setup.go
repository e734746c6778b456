package simulator

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// setUp founds the cluster and places the chains before the scenario begins.
func (w *world) setUp(ctx context.Context) error {
	s := w.scenario
	cfg, err := override(placement.DefaultConfig(), s.Config)
	if err != nil {
		return fmt.Errorf("config.%w", err)
	}
	if err := w.order(&fsm.Genesis{ClusterID: "sim", Name: "sim", Lineage: "sim"}, fsm.NewPutConfig(cfg)); err != nil {
		return err
	}
	for i := range s.Nodes {
		if err := w.addNodes(&s.Nodes[i], s.Nodes[i].Count); err != nil {
			return err
		}
	}
	if err := w.order(&fsm.RaiseLevel{Level: fsm.Level}); err != nil {
		return err
	}
	w.measureLoad()
	for i := range s.Chains {
		if err := w.putChains(&s.Chains[i]); err != nil {
			return err
		}
	}
	switch s.Placement {
	case "random":
		w.placeRandomly()
	case "scheduled":
		if err := w.placeByScheduler(ctx); err != nil {
			return fmt.Errorf("placement: %w", err)
		}
	default:
		w.placeEvenly()
	}
	if err := each(w.nodes, w.inventory); err != nil {
		return err
	}
	return w.commitReports()
}

// addNodes starts new nodes of a group, with empty disks.
func (w *world) addNodes(g *NodeGroup, count int) error {
	for range count {
		w.created["node "+g.Name]++
		number := w.created["node "+g.Name]
		n := &node{
			id: placement.NodeID(fmt.Sprintf("%s%d", g.Name, number)), group: g, zone: g.Zone,
			bandwidth: float64(cmp.Or(g.Bandwidth, w.scenario.Bandwidth)) / float64(w.scenario.Pulls),
			disk:      map[placement.ChainID]placement.Epoch{},
		}
		n.crash() // it has no process yet
		if zones := w.scenario.Zones; n.zone == "" && len(zones) > 0 {
			n.zone = zones[(number-1)%len(zones)]
		}
		if w.byID[n.id] != nil {
			return fmt.Errorf("nodes: two groups make a node %s; give them other names", n.id)
		}
		w.nodes = append(w.nodes, n)
		w.byID[n.id] = n
		if err := w.boot(n); err != nil {
			return err
		}
		if weight, _ := placement.ScoreOf(*g.Weight); weight != placement.ScoreOne {
			if err := w.order(&fsm.SetWeight{Node: n.id, Weight: weight}); err != nil {
				return err
			}
		}
	}
	return nil
}

// putPart is the number of chains that one operation creates.
const putPart = 1000

// putChains creates the chains of a group.
func (w *world) putChains(g *ChainGroup) error {
	sizes, weights := w.draw(&g.Size, g.Count), w.draw(&g.Weight, g.Count)
	var chains []fsm.PutChain
	for i := range g.Count {
		w.created["chain "+g.Name]++
		id := placement.ChainID(fmt.Sprintf("%s%d", g.Name, w.created["chain "+g.Name]))
		chains = append(chains, *fsm.NewPutChain(id, g.spec(sizes[i], weights[i])))
	}
	return w.putSpecs(chains)
}

// putSpecs creates chains, or changes their specs.
func (w *world) putSpecs(chains []fsm.PutChain) error {
	for part := range slices.Chunk(chains, putPart) {
		results, err := w.Do(fsm.Op{Actor: "scenario", Reason: "scenario", Body: &fsm.PutChains{Items: part}})
		if err != nil {
			return err
		}
		for i, code := range results[0].Items {
			if code != placement.Accepted {
				return fmt.Errorf("chains: %s was refused: %s", part[i].Chain, code)
			}
		}
	}
	return nil
}

// draw returns count numbers of a distribution.
func (w *world) draw(d *Distribution, count int) []float64 {
	list := make([]float64, count)
	for i := range list {
		switch {
		case d.Zipf != nil:
			list[i] = float64(d.Zipf.Max) / math.Pow(float64(i+1), d.Zipf.S)
		case d.Uniform != nil:
			low, high := float64(d.Uniform[0]), float64(d.Uniform[1])
			list[i] = low + (high-low)*w.rng.Float64()
		default:
			list[i] = float64(*d.Fixed)
		}
	}
	if d.Zipf != nil {
		if d.Zipf.Cap > 0 {
			for i := range list {
				list[i] = min(list[i], float64(d.Zipf.Cap))
			}
		}
		w.rng.Shuffle(count, func(i, j int) { list[i], list[j] = list[j], list[i] })
	}
	return list
}

// zone is the nodes of one zone while chains are placed, the least loaded first.
type zone struct {
	name   string
	copies int // of the present chain; full = it can take no more
	nodes  []*loaded
}

const full = math.MaxInt

type loaded struct {
	*node
	zone           *zone
	load, capacity float64
}

func byLoad(a, b *loaded) int {
	return cmp.Or(cmp.Compare(a.load, b.load), cmp.Compare(a.id, b.id))
}

func byCopies(a, b *zone) int {
	if a.copies != b.copies || a.copies == full {
		return cmp.Compare(a.copies, b.copies)
	}
	return byLoad(a.nodes[0], b.nodes[0])
}

// placeByScheduler puts the copies of all chains on the disks of the nodes that the scheduler
// chooses. It runs the scheduler on a copy of the state, without budgets and pull times.
func (w *world) placeByScheduler(ctx context.Context) error {
	trial := simcluster.New()
	trial.Clock = w.Clock
	var state bytes.Buffer
	if _, err := w.Machine.View().WriteTo(&state); err != nil {
		return err
	}
	if err := trial.Machine.Restore(&state); err != nil {
		return err
	}
	cfg := trial.Machine.View().Config
	cfg.MovesMax, cfg.RepairMovesInMax = 1<<20, 1<<20
	if _, err := trial.Do(fsm.Op{Actor: "scenario", Reason: "scenario", Body: fsm.NewPutConfig(cfg)}); err != nil {
		return err
	}
	leader := simcluster.Leader{Planner: scheduler.NewPlanner(), Scorer: w.leader.Scorer, Facts: w.leader.Facts}
	for repairs := true; repairs && ctx.Err() == nil; {
		v := trial.Machine.View()
		in := leader.Input(v)
		in.Work = 0 // examine all chains
		plan := leader.Plan(in, v.Touched)
		decisions := slices.DeleteFunc(plan.Decisions, func(d placement.Decision) bool { return d.Cause != placement.CauseRepair })
		results, err := trial.Commit(trial.Proposal(decisions))
		if err := cmp.Or(err, trial.Work()); err != nil {
			return err
		}
		repairs = slices.ContainsFunc(results, func(r fsm.Result) bool { return r.OK() })
	}
	trial.Machine.View().Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		for i := range c.Holders {
			w.byID[c.Holders[i].Node].disk[c.ID] = 1
		}
		return true
	})
	return ctx.Err()
}

// placeRandomly puts the copies of all chains on the disks of random nodes.
func (w *world) placeRandomly() {
	v := w.Machine.View()
	v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		left := c.Spec.Desired
		for _, i := range w.rng.Perm(len(w.nodes)) {
			if n := w.nodes[i]; left > 0 && v.EligibleTarget(c, n.id).OK() {
				n.disk[c.ID] = 1
				left--
			}
		}
		return true
	})
}

// placeEvenly puts the copies of all chains on disks, the heaviest chains first:
// each on the least loaded node of a zone with the fewest copies of its chain.
func (w *world) placeEvenly() {
	zones, v := w.emptyZones(), w.Machine.View()
	var chains []*placement.Chain
	v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		chains = append(chains, c)
		return true
	})
	slices.SortStableFunc(chains, func(a, b *placement.Chain) int { return cmp.Compare(b.Spec.Weight, a.Spec.Weight) })
	for _, c := range chains {
		var tried []*loaded
		for left := c.Spec.Desired; left > 0; {
			z := slices.MinFunc(zones, byCopies)
			if z.copies == full {
				break // fewer nodes than copies
			}
			n := z.nodes[0]
			z.nodes, tried = z.nodes[1:], append(tried, n)
			if v.EligibleTarget(c, n.id).OK() {
				n.disk[c.ID] = 1
				n.load += float64(c.Spec.Weight) / n.capacity
				z.copies++
				left--
			}
			if len(z.nodes) == 0 {
				z.copies = full
			}
		}
		for _, n := range tried {
			i, _ := slices.BinarySearchFunc(n.zone.nodes, n, byLoad)
			n.zone.nodes = slices.Insert(n.zone.nodes, i, n)
		}
		for _, z := range zones {
			z.copies = 0
		}
	}
}

// emptyZones returns the nodes that hold chains at the start, by zone. If a capacity
// is unknown, all nodes count alike.
func (w *world) emptyZones() []*zone {
	nodes := w.nodes
	if k := w.scenario.onFirst; k > 0 {
		nodes = nodes[:min(k, len(nodes))]
	}
	sized := !slices.ContainsFunc(nodes, func(n *node) bool { return n.group.CapacityBytes == 0 })
	var zones []*zone
	for _, n := range nodes {
		i := slices.IndexFunc(zones, func(z *zone) bool { return z.name == n.zone })
		if i < 0 {
			i, zones = len(zones), append(zones, &zone{name: n.zone})
		}
		l := &loaded{node: n, zone: zones[i], capacity: 1}
		if sized {
			l.capacity = float64(n.group.CapacityBytes)
		}
		zones[i].nodes = append(zones[i].nodes, l)
	}
	for _, z := range zones {
		slices.SortFunc(z.nodes, byLoad)
	}
	return zones
}
