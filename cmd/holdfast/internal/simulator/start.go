package simulator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// placer puts copies on disks before the scenario begins. The state lists none of them yet.
type placer struct {
	*world
	view   *fsm.View
	given  map[placement.ChainID][]*node // copies that the scenario names
	owners map[placement.NodeID][]placement.ChainID
	weight map[*node]float64
	used   map[*node]placement.Resources
}

// placeChains puts the copies where the scenario wants them, and lets the cluster adopt them.
func (w *world) placeChains(ctx context.Context) error {
	p := &placer{
		world: w, view: w.Machine.View(), given: map[placement.ChainID][]*node{}, owners: map[placement.NodeID][]placement.ChainID{},
		weight: map[*node]float64{}, used: map[*node]placement.Resources{},
	}
	s, placed := w.scenario, map[placement.ChainID]bool{}
	for i := range s.Chains {
		if err := p.placeGroup(&s.Chains[i], placed); err != nil {
			return fmt.Errorf("chains[%d].start.%w", i, err)
		}
	}
	var rest []*placement.Chain
	p.view.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		if !placed[id] {
			rest = append(rest, c)
		}
		return true
	})
	if s.Placement != "scheduled" {
		p.place(rest, w.nodes[:min(cmp.Or(s.onFirst, len(w.nodes)), len(w.nodes))])
	} else if err := p.placeByScheduler(ctx, rest); err != nil {
		return fmt.Errorf("placement: %w", err)
	}
	if err := w.adoptAll(); err != nil {
		return err
	}
	return w.grantAll(p.owners)
}

// adoptAll lets all nodes report their disks.
func (w *world) adoptAll() error {
	if err := each(w.nodes, w.inventory); err != nil {
		return err
	}
	return w.commitReports()
}

// placeGroup places what the start of a group says, and marks the chains that get no more copies.
func (p *placer) placeGroup(g *ChainGroup, placed map[placement.ChainID]bool) error {
	st := g.Start
	if st == nil {
		return nil
	}
	chains := make([]*placement.Chain, g.Count)
	for i := range chains {
		chains[i] = p.view.Chain(chainID(g.Name, i))
		placed[chains[i].ID] = st.given() || len(st.Holders) > 0
		if err := p.placeNamed(chains[i], st, i); err != nil {
			return err
		}
	}
	if !st.given() {
		return nil
	}
	if _, err := p.named(st.Nodes...); err != nil {
		return fmt.Errorf("nodes: %w", err)
	}
	nodes := p.pick(&st.Pick, true)
	if len(nodes) == 0 {
		return errors.New("nodes: no node matches all that is given")
	}
	p.place(chains, nodes)
	return nil
}

// placeNamed places the holders and the owner of the i-th chain of a group, against any rule.
func (p *placer) placeNamed(c *placement.Chain, st *Start, i int) error {
	var nodes []*node
	var err error
	if len(st.Holders) > 0 {
		if nodes, err = p.named(st.Holders[i%len(st.Holders)]...); err != nil {
			return fmt.Errorf("holders[%d]: %w", i%len(st.Holders), err)
		}
	}
	if len(st.Owners) > 0 {
		owner, err := p.named(st.Owners[i%len(st.Owners)])
		switch {
		case err != nil:
			return fmt.Errorf("owners: %w", err)
		case len(st.Holders) == 0:
			nodes = owner
		case !slices.Contains(nodes, owner[0]):
			return fmt.Errorf("owners: node %s is none of the holders of chain %s", owner[0].id, c.ID)
		}
		p.owners[owner[0].id] = append(p.owners[owner[0].id], c.ID)
	}
	for _, n := range nodes {
		p.put(c, n)
		p.given[c.ID] = append(p.given[c.ID], n)
	}
	return nil
}

func (w *world) named(ids ...string) ([]*node, error) {
	nodes := make([]*node, len(ids))
	for i, id := range ids {
		if nodes[i] = w.byID[placement.NodeID(id)]; nodes[i] == nil {
			return nil, fmt.Errorf("there is no node %q at the start", id)
		}
	}
	return nodes, nil
}

func (p *placer) put(c *placement.Chain, n *node) {
	n.disk[c.ID] = 1
	p.weight[n] += p.weightOf(c)
	if len(c.Spec.Uses) > 0 {
		p.used[n] = p.used[n].Add(c.Spec.Uses, 1)
	}
}

func (p *placer) weightOf(c *placement.Chain) float64 { return float64(p.view.WeightOn(c, "")) }

// allows reports whether n may get a copy of c besides those on the holders. It does not add up
// bytes: a scenario may start with disks that are too full.
func (p *placer) allows(c *placement.Chain, holders []*node, n *node) bool {
	if slices.Contains(holders, n) || !p.view.EligibleTarget(c, n.id).OK() {
		return false
	}
	for _, r := range c.Spec.Uses {
		if p.used[n].Get(r.Name)+r.Amount > n.self.Resources.Get(r.Name) {
			return false
		}
	}
	if c.Spec.Isolate == "" {
		return true
	}
	held := c.Clone()
	for _, h := range holders {
		held.Holders = append(held.Holders, placement.Holder{Node: h.id, Phase: placement.Ready})
	}
	return p.view.Isolated(held, "", n.self)
}

// place puts the missing copies of chains on some of the nodes.
func (p *placer) place(chains []*placement.Chain, nodes []*node) {
	if p.scenario.Placement == "random" {
		p.placeRandomly(chains, nodes)
	} else {
		p.placeEvenly(chains, nodes)
	}
}

// placeByScheduler puts copies on the nodes that the scheduler chooses. It runs the scheduler on a
// copy of the state, without budgets and pull times.
func (p *placer) placeByScheduler(ctx context.Context, chains []*placement.Chain) error {
	if len(p.weight) > 0 { // the scheduler must see the copies that are placed already
		if err := p.adoptAll(); err != nil {
			return err
		}
	}
	trial := simcluster.New()
	trial.Clock = p.Clock
	if err := restore(trial.Machine, p.Machine.View()); err != nil {
		return err
	}
	cfg := trial.Machine.View().Config
	cfg.MovesMax, cfg.RepairMovesInMax = 1<<20, 1<<20
	if _, err := trial.Do(fsm.Op{Actor: "scenario", Reason: "scenario", Body: fsm.NewPutConfig(cfg)}); err != nil {
		return err
	}
	leader := simcluster.Leader{Planner: scheduler.NewPlanner(), Scorer: p.leader.Scorer, Facts: p.leader.Facts}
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
	for _, c := range chains {
		for _, h := range trial.Machine.View().Chain(c.ID).Holders {
			if n := p.byID[h.Node]; n.disk[c.ID] == 0 {
				p.put(c, n)
			}
		}
	}
	return ctx.Err()
}

func (p *placer) placeRandomly(chains []*placement.Chain, nodes []*node) {
	for _, c := range chains {
		holders := slices.Clone(p.given[c.ID])
		for _, i := range p.rng.Perm(len(nodes)) {
			if n := nodes[i]; len(holders) < c.Spec.Desired && p.allows(c, holders, n) {
				p.put(c, n)
				holders = append(holders, n)
			}
		}
	}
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

// take removes the least loaded node from the zone, if possible one in no rack of the holders.
func (z *zone) take(holders []*node) *loaded {
	i := max(0, slices.IndexFunc(z.nodes, func(n *loaded) bool {
		return n.self.Rack == "" || !slices.ContainsFunc(holders, func(h *node) bool { return h.self.SharesRack(n.self) })
	}))
	n := z.nodes[i]
	copy(z.nodes[1:], z.nodes[:i])
	z.nodes = z.nodes[1:]
	return n
}

// placeEvenly places the heaviest chains first, and of equal ones those that use most: each copy on
// the least loaded node of a zone with the fewest copies of its chain.
func (p *placer) placeEvenly(chains []*placement.Chain, nodes []*node) {
	zones := p.zonesOf(nodes)
	byAmount := func(a, b placement.Resource) int { return cmp.Compare(a.Amount, b.Amount) }
	slices.SortStableFunc(chains, func(a, b *placement.Chain) int {
		return cmp.Or(cmp.Compare(p.weightOf(b), p.weightOf(a)), slices.CompareFunc(b.Spec.Uses, a.Spec.Uses, byAmount))
	})
	for _, c := range chains {
		holders := slices.Clone(p.given[c.ID])
		for _, z := range zones {
			z.copies = 0
			if slices.ContainsFunc(holders, func(h *node) bool { return h.self.Zone == z.name }) {
				z.copies = 1 // the owner's
			}
		}
		var tried []*loaded
		for len(holders) < c.Spec.Desired {
			z := slices.MinFunc(zones, byCopies)
			if z.copies == full {
				break // fewer nodes than copies
			}
			n := z.take(holders)
			tried = append(tried, n)
			if p.allows(c, holders, n.node) {
				p.put(c, n.node)
				holders = append(holders, n.node)
				n.load += p.weightOf(c) / n.capacity
				z.copies++
			}
			if len(z.nodes) == 0 {
				z.copies = full
			}
		}
		for _, n := range tried {
			i, _ := slices.BinarySearchFunc(n.zone.nodes, n, byLoad)
			n.zone.nodes = slices.Insert(n.zone.nodes, i, n)
		}
	}
}

func (p *placer) zonesOf(nodes []*node) []*zone {
	members := make([]*placement.Node, len(nodes))
	for i, n := range nodes {
		members[i] = n.self
	}
	capacity := loadCapacity(members)
	var zones []*zone
	for _, n := range nodes {
		i := slices.IndexFunc(zones, func(z *zone) bool { return z.name == n.self.Zone })
		if i < 0 {
			i, zones = len(zones), append(zones, &zone{name: n.self.Zone})
		}
		c := capacity(n.self)
		zones[i].nodes = append(zones[i].nodes, &loaded{node: n, zone: zones[i], load: p.weight[n] / c, capacity: c})
	}
	for _, z := range zones {
		slices.SortFunc(z.nodes, byLoad)
	}
	return zones
}
