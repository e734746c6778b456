package simulator

import (
	"cmp"
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// rival is a plain local search, the baseline of BenchmarkRival. It keeps the hard rules, zones and
// racks. It knows no wishes, budgets or cooldowns, and a move takes no time.
type rival struct {
	view      *fsm.View
	resources []string
	scale     [][]float64 // by node and resource: turns a use into a multiple of the mean; 0 = not balanced
	limit     [][]float64 // by node and resource
	use       [][]float64
	nodes     []*placement.Node
	copies    []*rivalCopy
}

type rivalCopy struct {
	chain  *placement.Chain
	all    []*rivalCopy // of the chain
	start  []int        // the nodes of the chain at the start
	node   int          // -1 = none
	demand []float64
}

// leastGain is the share of the mean by which a step must cool the hottest node.
const leastGain = 0.001

// newRival starts from the copies that a state keeps on the nodes that may be given copies.
func newRival(v *fsm.View) *rival {
	r := &rival{view: v, resources: []string{placement.ResourceLoad, placement.ResourceBytes, placement.ResourceCopies}}
	index := map[placement.NodeID]int{}
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if n.State == placement.NodeAlive && n.Eligibility == placement.Eligible {
			index[id], r.nodes = len(r.nodes), append(r.nodes, n)
		}
		for _, x := range n.Resources {
			if !slices.Contains(r.resources, x.Name) {
				r.resources = append(r.resources, x.Name)
			}
		}
		return true
	})
	for range r.nodes {
		r.use = append(r.use, make([]float64, len(r.resources)))
	}
	v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		demand := []float64{float64(v.WeightOn(c, "")), float64(v.SizeOf(c)), 1}
		for _, name := range r.resources[len(demand):] {
			demand = append(demand, float64(c.Spec.Uses.Get(name)))
		}
		var start []int
		for i := range c.Holders {
			if n, ok := index[c.Holders[i].Node]; ok && c.Stays(&c.Holders[i]) {
				start = append(start, n)
			}
		}
		all := make([]*rivalCopy, c.Spec.Desired)
		for i := range all {
			all[i] = &rivalCopy{chain: c, all: all, start: start, node: -1, demand: demand}
			if i < len(start) {
				r.move(all[i], start[i])
			}
		}
		r.copies = append(r.copies, all...)
		return true
	})
	r.setCapacities()
	return r
}

func (r *rival) setCapacities() {
	capacities, loads := make([][]float64, len(r.nodes)), loadCapacity(r.nodes)
	for i, n := range r.nodes {
		disk := cmp.Or(float64(n.CapacityBytes), placement.SizeBytesMax)
		capacities[i] = []float64{loads(n), disk, 1}
		for _, name := range r.resources[3:] {
			capacities[i] = append(capacities[i], float64(n.Resources.Get(name)))
		}
		r.limit = append(r.limit, append([]float64{math.Inf(1), disk, math.Inf(1)}, capacities[i][3:]...))
		r.scale = append(r.scale, make([]float64, len(r.resources)))
	}
	for k, name := range r.resources {
		demand, capacity := 0.0, 0.0
		for _, c := range r.copies {
			demand += c.demand[k]
		}
		for _, of := range capacities {
			capacity += of[k]
		}
		for i, of := range capacities {
			if r.view.Config.Balances(name) && demand > 0 && of[k] > 0 {
				r.scale[i][k] = capacity / demand / of[k]
			}
		}
	}
}

func (r *rival) move(c *rivalCopy, to int) {
	for k, d := range c.demand {
		if c.node >= 0 {
			r.use[c.node][k] -= d
		}
		r.use[to][k] += d
	}
	c.node = to
}

// clear takes all copies off their nodes.
func (r *rival) clear() {
	for _, c := range r.copies {
		c.node = -1
	}
	for _, use := range r.use {
		clear(use)
	}
}

// heat returns a node's highest use relative to the mean, if it gets one copy and loses another.
// Either may be nil. It is infinite if the node has no room for the new copy.
func (r *rival) heat(n int, in, out *rivalCopy) float64 {
	heat := 0.0
	for k, use := range r.use[n] {
		if out != nil {
			use -= out.demand[k]
		}
		if in != nil {
			if use += in.demand[k]; use > r.limit[n][k] && in.demand[k] > 0 {
				return math.Inf(1)
			}
		}
		heat = max(heat, use*r.scale[n][k])
	}
	return heat
}

// forbidden is the crowding of a node that may not hold a copy.
const forbidden = math.MaxInt

// crowding ranks a node for a copy by the chain's other copies in its zone, and then in its rack.
func (r *rival) crowding(c *rivalCopy, to int) int {
	if to < 0 {
		return forbidden
	}
	n, spec := r.nodes[to], c.chain.Spec
	zone, rack := 0, 0
	for _, other := range c.all {
		switch {
		case other == c || other.node < 0:
		case other.node == to:
			return forbidden
		case r.nodes[other.node].SharesRack(n):
			zone, rack = zone+1, rack+1
		case r.nodes[other.node].Zone == n.Zone:
			zone++
		}
	}
	zone = max(zone+1-max(spec.MaxPerZone, 1), 0)
	if _, ok := r.view.EligibleHolder(c.chain, n.ID); !ok ||
		spec.Isolate == placement.IsolateZone && zone > 0 || spec.Isolate == placement.IsolateRack && rack > 0 {
		return forbidden
	}
	if spec.Spread == placement.SpreadNone && spec.MaxPerZone == 0 {
		return 0
	}
	if n.Rack == "" {
		rack = 0
	}
	return zone*placement.DesiredMax + rack
}

func (r *rival) mayMove(c *rivalCopy, to int) bool {
	there := r.crowding(c, to)
	return there != forbidden && there <= r.crowding(c, c.node)
}

// spread puts missing copies, and those that could be less crowded, on the coolest of the least
// crowded nodes, the largest first. It reports whether it has moved any.
func (r *rival) spread() (moved bool) {
	size := func(c *rivalCopy) (most float64) {
		for k, d := range c.demand {
			most = max(most, d*r.scale[0][k])
		}
		return most
	}
	slices.SortStableFunc(r.copies, func(a, b *rivalCopy) int { return cmp.Compare(size(b), size(a)) })
	for _, c := range r.copies {
		best, least, coolest := -1, r.crowding(c, c.node), 0.0
		for n := range r.nodes {
			crowding, heat := r.crowding(c, n), r.heat(n, c, nil)
			if !math.IsInf(heat, 1) && (crowding < least || best >= 0 && crowding == least && heat < coolest) {
				best, least, coolest = n, crowding, heat
			}
		}
		if best >= 0 {
			r.move(c, best)
			moved = true
		}
	}
	return moved
}

// hottest returns the hottest node and its heat.
func (r *rival) hottest() (node int, heat float64) {
	for n := range r.nodes {
		if h := r.heat(n, nil, nil); h > heat {
			node, heat = n, h
		}
	}
	return node, heat
}

// step makes the best move off the hottest node or, if none helps, the best swap. The best one leaves
// the hotter of the two nodes coolest. It reports whether there was any.
func (r *rival) step() bool {
	hot, heat := r.hottest()
	own := slices.DeleteFunc(slices.Clone(r.copies), func(c *rivalCopy) bool { return c.node != hot })
	var out, in *rivalCopy
	best, to := heat-leastGain, -1
	try := func(c *rivalCopy, n int, back *rivalCopy) {
		if h := max(r.heat(hot, back, c), r.heat(n, c, back)); h < best && r.mayMove(c, n) && (back == nil || r.mayMove(back, hot)) {
			best, out, in, to = h, c, back, n
		}
	}
	for _, c := range own {
		for n := range r.nodes {
			if n != hot {
				try(c, n, nil)
			}
		}
	}
	if out == nil {
		for _, c := range own {
			for _, back := range r.copies {
				if back.node >= 0 && back.node != hot {
					try(c, back.node, back)
				}
			}
		}
	}
	if out != nil {
		r.move(out, to)
	}
	if in != nil {
		r.move(in, hot)
	}
	return out != nil
}

// search goes on until the hottest node is at most that hot, or nothing helps.
func (r *rival) search(enough float64) {
	for moved := true; moved; {
		moved = r.spread()
	}
	for more := true; more; {
		_, heat := r.hottest()
		more = heat > enough && r.step()
	}
}

// count returns the copies that are on a new node, however often the search has moved them, and
// those that have no node.
func (r *rival) count() (moves, missing int) {
	for _, c := range r.copies {
		if c.node < 0 {
			missing++
		} else if !slices.Contains(c.start, c.node) {
			moves++
		}
	}
	return moves, missing
}
