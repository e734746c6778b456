package simulator

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// setUp makes the cluster as it is when the scenario begins.
func (w *world) setUp(ctx context.Context) error {
	s := w.scenario
	cfg, err := override(s.baseConfig(), s.Config)
	if err != nil {
		return fmt.Errorf("config.%w", err)
	}
	if s.snapshot != nil {
		return w.resume(cfg)
	}
	if err := w.order(&fsm.Genesis{ClusterID: "sim", Name: "sim", Lineage: "sim"}, &fsm.RaiseLevel{Level: fsm.Level}, fsm.NewPutConfig(cfg)); err != nil {
		return err
	}
	for i := range s.Nodes {
		if err := w.addNodes(&s.Nodes[i], s.Nodes[i].Count); err != nil {
			return err
		}
	}
	w.measureLoad()
	for i := range s.Chains {
		if err := w.putChains(&s.Chains[i]); err != nil {
			return err
		}
	}
	w.setLoadsOf(0)
	if err := w.commitFirstLoads(); err != nil {
		return err
	}
	return w.placeChains(ctx)
}

// addNodes starts new nodes of a group, with empty disks.
func (w *world) addNodes(g *NodeGroup, count int) error {
	for range count {
		self, err := w.nextOf(g)
		if err != nil {
			return err
		}
		n := w.newNode(self, g)
		if err := w.boot(n); err != nil {
			return err
		}
		if self.Weight != placement.ScoreOne {
			if err := w.order(&fsm.SetWeight{Node: n.id, Weight: self.Weight}); err != nil {
				return err
			}
		}
	}
	return nil
}

// nextOf describes the next node of a group.
func (w *world) nextOf(g *NodeGroup) (*placement.Node, error) {
	self := w.scenario.nodeOf(g, w.created[g.Name])
	w.created[g.Name]++
	switch taken := w.byID[self.ID] != nil; {
	case taken && w.scenario.snapshot != nil:
		return w.nextOf(g)
	case taken:
		return nil, fmt.Errorf("nodes: two groups make a node %s; give them other names", self.ID)
	}
	return self, nil
}

// newNode adds a machine with an empty disk and no process.
func (w *world) newNode(self *placement.Node, g *NodeGroup) *node {
	n := &node{
		id: self.ID, self: self, group: g, disk: map[placement.ChainID]placement.Epoch{},
		bandwidth: float64(cmp.Or(g.Bandwidth, w.scenario.Bandwidth)) / float64(w.scenario.Pulls),
	}
	n.crash()
	w.nodes = append(w.nodes, n)
	w.byID[n.id] = n
	return n
}

// chainID returns the id of the i-th chain of a group, from 0.
func chainID(group string, i int) placement.ChainID {
	return placement.ChainID(group + strconv.Itoa(i+1))
}

// putPart is the number of chains that one operation creates.
const putPart = 1000

// putChains creates the chains of a group.
func (w *world) putChains(g *ChainGroup) error {
	sizes, weights := w.draw(&g.Size, g.Count), w.draw(&g.Weight, g.Count)
	var chains []fsm.PutChain
	for i := range g.Count {
		id := chainID(g.Name, w.groups[g.Name])
		w.groups[g.Name]++
		if saved := w.scenario.snapshot; saved != nil && saved.Chain(id) != nil {
			return fmt.Errorf("name: the snapshot has a chain %s; give the group another name", id)
		}
		chains = append(chains, *fsm.NewPutChain(id, g.spec(sizes[i], weights[i])))
	}
	if g.Load != nil {
		for i, load := range w.draw(g.Load, g.Count) {
			w.setLoad(chains[i].Chain, load)
		}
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
