package scorer_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler/internal/scene"
)

// fleet is a random cluster. Each has only some of the features, so that one does not hide another.
type fleet struct {
	*scene.Scene
	facts placement.Facts
	rng   *rand.Rand
	ids   []placement.NodeID
	has   map[string]bool
}

func pick[T any](f *fleet, values ...T) T { return values[f.rng.IntN(len(values))] }

// uses reports whether the fleet has a feature, and then is true once in so many times.
func (f *fleet) uses(feature string, every int) bool {
	if _, drawn := f.has[feature]; !drawn {
		f.has[feature] = f.rng.IntN(5) < 2
	}
	return f.has[feature] && f.rng.IntN(every) == 0
}

// newFleet returns the fleet of a seed, with chains at random places that had room for them
// before some grew.
func newFleet(seed uint64) *fleet {
	f := &fleet{Scene: scene.New(), rng: rand.New(rand.NewPCG(seed, 24)), has: map[string]bool{}}
	f.Config.NodeMovesInMax, f.Config.BalanceMovesMax = pick(f, 1, 2, 8), pick(f, 2, 16)
	f.Config.SwapMode = pick(f, placement.PlaceFirst, placement.PlaceFirst, placement.EvictFirst)
	f.Config.BalanceResources = pick(f, "", "", "", "load,bytes,copies,*", "bytes")
	zones, racks, samples := pick(f, 0, 1, 2, 3, 3, 4), pick(f, 0, 0, 1, 2, 3), map[placement.NodeID]placement.Sample{}
	for i := range 3 + f.rng.IntN(10) {
		n := f.AddNode(placement.NodeID(fmt.Sprintf("n%02d", i)))
		f.ids = append(f.ids, n.ID)
		f.describe(n, zones, racks)
		if f.uses("telemetry", 2) {
			samples[n.ID] = placement.Sample{
				Load: pick(f, 0, 0, 2, 3.5, 5), MemoryFreeBytes: -1, Coordinate: &placement.Coordinate{Vec: []float64{pick(f, 0, 0.004, 0.05, 0.4)}},
			}
		}
	}
	f.facts.Samples = placement.TableOf(samples)
	size := pick(f, 0, 10, 60, 60, 150)
	for i := range 4 + f.rng.IntN(60) {
		f.addChain(placement.ChainID(fmt.Sprintf("c%02d", i)), size)
	}
	for _, id := range slices.Sorted(maps.Keys(f.Chains)) {
		if c := f.Chains[id]; f.uses("growth", 6) {
			c.Spec.SizeBytes *= 3
			for i := range c.Holders {
				c.Holders[i].SizeBytes *= 3
			}
		}
	}
	return f
}

func (f *fleet) describe(n *placement.Node, zones, racks int) {
	if zones > 0 && !f.uses("unknown zones", 5) {
		n.Zone = fmt.Sprint("z", f.rng.IntN(zones))
	}
	if racks > 0 && !f.uses("unknown racks", 5) {
		n.Rack = fmt.Sprint("r", f.rng.IntN(racks))
	}
	if !f.uses("unknown disks", 2) {
		n.CapacityBytes = 1000
	}
	if f.uses("unequal disks", 2) {
		n.CapacityBytes = pick[int64](f, 400, 2000, 5000)
	}
	if f.uses("load capacities", 1) {
		n.LoadCapacity = pick[placement.Amount](f, 0, 8000, 8000, 32000)
	}
	if f.uses("resources", 1) {
		n.Resources, _ = placement.ResourcesOf(map[string]float64{"cpu": pick(f, 16.0, 32, 64), "gpu": pick(f, 0.0, 0, 4)})
	}
	if f.uses("weights", 3) {
		n.Weight = pick[placement.Score](f, 100_000, 400_000, 700_000)
	}
	if f.uses("operators", 6) {
		n.Eligibility = pick(f, placement.Cordoned, placement.Draining)
	}
	if f.rng.IntN(2) == 0 {
		n.Labels = placement.Labels{{Key: "fast", Value: "yes"}}
	}
}

func (f *fleet) addChain(id placement.ChainID, size int) {
	c := f.AddChain(id, pick(f, 1, 1, 2, 3, 3, 4))
	s := c.Spec
	s.SizeBytes, s.Spread = int64(f.rng.IntN(size+1)), placement.SpreadEven
	if f.uses("skewed", 1) {
		s.Weight = pick[int64](f, 1, 1, 1, 2, 3, 7, 40) * int64(placement.ScoreOne)
	}
	if f.uses("resources", 1) {
		s.Uses, _ = placement.ResourcesOf(map[string]float64{"cpu": pick(f, 0, 0.5, 2, 2, 3, 12), "gpu": pick(f, 0.0, 0, 0, 0, 0, 1)})
	}
	f.wish(s)
	copies := s.Desired
	if f.uses("wrong counts", 4) {
		copies = 1 + f.rng.IntN(s.Desired+1)
	}
	for _, k := range f.rng.Perm(len(f.ids)) {
		if len(c.Holders) < copies && f.hasRoom(c, f.ids[k]) {
			f.AddHolder(c, f.ids[k], placement.Ready)
		}
	}
	c.EverReady = len(c.Holders) > 0
}

func (f *fleet) wish(s *placement.Spec) {
	group := fmt.Sprint("g", f.rng.IntN(3))
	for _, w := range []struct {
		feature string
		every   int
		set     func()
	}{
		{"spread", 4, func() { s.Spread = placement.SpreadNone }},
		{"spread", 4, func() { s.MaxPerZone = pick(f, 1, 2) }},
		{"isolation", 3, func() { s.Isolate = pick(f, placement.IsolateZone, placement.IsolateRack) }},
		{"policies", 5, func() { s.Policy = pick(f, placement.PolicyLazy, placement.PolicyPinned) }},
		{"policies", 5, func() { s.Floor = new(pick(f, 0, 0.15, 0.3, 0.8, 1)) }},
		{"policies", 5, func() { s.Gap = new(pick(f, 0, 0.05, 0.4)) }},
		{"expressions", 5, func() { s.Require = []string{"fast"} }},
		{"expressions", 5, func() { s.Prefer = []string{"fast", "zone=z1"} }},
		{"telemetry", 5, func() { s.Near = []string{"node=n00"} }},
		{"apart", 1, func() {
			s.Labels, s.AntiAffinity = placement.Labels{{Key: "table", Value: group}}, []string{"table=" + group}
		}},
		{"one-sided", 6, func() { s.AntiAffinity = append(s.AntiAffinity, pick(f, "chain=c00", "chain=c01", "table=g0")) }},
		{"together", 6, func() {
			s.Labels, s.Colocate = placement.Labels{{Key: "pair", Value: group}}, []string{"pair=" + group}
		}},
		{"following", 6, func() { s.Colocate = []string{pick(f, "chain=c00", "chain=c01", "chain=c02")} }},
	} {
		if f.uses(w.feature, w.every) {
			w.set()
		}
	}
}

// hasRoom reports whether a copy of c fits on node beside all that it holds.
func (f *fleet) hasRoom(c *placement.Chain, node placement.NodeID) bool {
	n, bytes, uses := f.Nodes[node], c.Spec.SizeBytes, c.Spec.Uses
	for _, o := range f.Chains {
		if h := o.Holder(node); h != nil {
			bytes, uses = bytes+h.SizeBytes, uses.Add(o.Spec.Uses, 1)
		}
	}
	return (n.CapacityBytes == 0 || bytes <= n.CapacityBytes) &&
		!slices.ContainsFunc(uses, func(r placement.Resource) bool { return r.Amount > n.Resources.Get(r.Name) })
}
