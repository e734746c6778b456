package scorer_test

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/internal/scene"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

var fleets = flag.Uint64("fleets", 0, "how many random fleets TestGoalsOnRandomFleets tries; 0 = as usual")

// On every fleet, the scheduler must come to rest. No decision may be refused, exceed a capacity, or
// cost a higher goal, and the prefilter must hide no move. At rest, no single move may improve zones
// or racks, and no copy may be missing for which a node has room. The test counts what the goals
// ask for by itself.
func TestGoalsOnRandomFleets(t *testing.T) {
	reasons := map[placement.ReasonName]int{}
	for seed := range cmp.Or(*fleets, uint64(sweep.Seeds(25, 400))) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			f := newFleet(seed)
			r := &trial{T: t, fleet: f, live: f.Start(), planner: scheduler.NewPlanner(), reasons: reasons}
			r.run()
			r.checkRest()
		})
	}
	t.Log(reasons)
	for _, name := range []placement.ReasonName{placement.ReasonBelowFloor, placement.ReasonSwap, placement.ReasonMakeRoom, placement.ReasonOutsized} {
		if reasons[name] == 0 {
			t.Errorf("no move has the reason %s, so the test does not check such moves", name)
		}
	}
}

// trial runs a fleet.
type trial struct {
	*testing.T
	*fleet
	live    *scene.Live
	planner *scheduler.Planner
	reasons map[placement.ReasonName]int
	moves   []string
}

func (r *trial) input() scheduler.Input {
	return scheduler.Input{View: r.live.View(), Facts: r.facts, Now: r.Now, Config: r.Config, Scorer: scorer.New()}
}

// run makes passes until none decides anything or waits for a timer. Nodes finish their work only
// after some of them.
func (r *trial) run() {
	copies := 0
	for _, c := range r.Chains {
		copies += c.Spec.Desired
	}
	for pass := 0; ; pass++ {
		if len(r.moves) > 5*copies || pass > 3000 {
			r.Fatalf("no rest after %d passes and %d moves of %d copies; the last:\n%s", pass, len(r.moves), copies, r.moves[max(len(r.moves)-8, 0):])
		}
		in := r.input()
		plan := r.planner.Plan(in, r.live.Machine.View().Touched)
		if pass%8 == 0 {
			r.checkPrefilter()
			if diff := gocmp.Diff(scheduler.Decide(in), plan); diff != "" {
				r.Fatalf("(-decided +planned):\n%s", diff)
			}
		}
		for _, d := range plan.Decisions {
			r.apply(d)
		}
		idle := len(plan.Decisions) == 0 && !r.moving()
		switch {
		case idle && plan.Wake == placement.Never:
			return
		case idle:
			r.Now = plan.Wake
		case len(plan.Decisions) == 0 || r.rng.IntN(2) == 0:
			r.live.Work()
			r.Now = r.Now.Add(10 * time.Second)
		}
	}
}

func (r *trial) moving() bool {
	return slices.ContainsFunc(r.ids, func(id placement.NodeID) bool { u := r.live.View().Usage(id); return u.Pulling+u.Dropping > 0 })
}

// apply checks and commits a decision.
func (r *trial) apply(d placement.Decision) {
	v := r.live.View()
	c := v.Chain(d.Chain)
	if d.Kind == placement.KindOpenMove {
		r.moves = append(r.moves, fmt.Sprintf("%s: %v\n", pairOf(d), d.Reason))
		r.reasons[d.Reason.Name]++
	}
	if d.Kind == placement.KindOpenMove && d.Cause == placement.CauseBalance && !r.overfull(d.From) {
		before, after := r.misses(c, d.From, d.From), r.misses(c, d.From, d.To)
		if d.Reason.Name == placement.ReasonMakeRoom { // it serves a higher goal than these
			clear(before[2:])
			clear(after[2:])
		} else if d.Reason.Name != placement.ReasonBelowFloor { // the disk is full only until the second half
			before[2], after[2] = 0, 0
		}
		if slices.Compare(after, before) > 0 {
			r.Errorf("%s (%v) changes what the copy misses from %v to %v", pairOf(d), d.Reason, before, after)
		}
	}
	results, err := r.live.Commit(r.live.Proposal([]placement.Decision{d}))
	if err != nil || !results[0].OK() {
		r.Fatalf("%+v is refused: %v %s", d, err, results[0].Detail)
	}
	if n := v.Node(d.To); n != nil && (d.Kind == placement.KindOpenMove || d.Kind == placement.KindAssign) {
		bytes, uses := r.held(d.To, func(*placement.Chain, *placement.Holder) bool { return true })
		if n.CapacityBytes > 0 && bytes > n.CapacityBytes || slices.ContainsFunc(uses, func(x placement.Resource) bool { return x.Amount > n.Resources.Get(x.Name) }) {
			r.Errorf("after %s, node %s has %d bytes and %v", pairOf(d), n.ID, bytes, uses)
		}
	}
}

// overfull reports whether the copies that stay on node have outgrown its disk.
func (r *trial) overfull(node placement.NodeID) bool {
	bytes, _ := r.held(node, (*placement.Chain).Stays)
	return r.Nodes[node].CapacityBytes > 0 && bytes > r.Nodes[node].CapacityBytes
}

// held returns what some of the copies on node take.
func (r *trial) held(node placement.NodeID, counts func(*placement.Chain, *placement.Holder) bool) (bytes int64, uses placement.Resources) {
	r.live.View().ChainsOn(node, func(c *placement.Chain, h *placement.Holder) bool {
		if counts(c, h) {
			bytes, uses = bytes+c.Spec.SizeBytes, uses.Add(c.Spec.Uses, 1)
		}
		return true
	})
	return bytes, uses
}

// misses returns by how much the copy of c on from would miss the goals on node: zones, racks, room,
// weight, and anti-affinity. What it cannot judge ends the list.
func (r *trial) misses(c *placement.Chain, from, node placement.NodeID) []int {
	v, s, m := r.live.View(), c.Spec, make([]int, 5)
	n := v.Node(node)
	for i := range c.Holders {
		if h := &c.Holders[i]; h.Node != from && c.Stays(h) {
			o := v.Node(h.Node)
			m[0] += count(o.Zone == n.Zone && (s.Spread != placement.SpreadNone || s.MaxPerZone > 0 || s.Isolate == placement.IsolateZone))
			m[1] += count(o.SharesRack(n) && (n.Rack != "" && s.Spread != placement.SpreadNone || s.Isolate == placement.IsolateRack))
		}
	}
	m[0] = max(m[0]-max(s.MaxPerZone-1, 0), 0)
	if n.Zone == "" && s.Isolate != placement.IsolateZone {
		m[0] = r.withoutZone(s)
	}
	bytes, _ := r.held(node, func(o *placement.Chain, h *placement.Holder) bool { return o.ID != c.ID && o.Stays(h) })
	v.Chains.Ascend("", func(_ placement.ChainID, o *placement.Chain) bool {
		if move := o.Rebalance(); move != nil && move.To == node && move.AwaitsTarget() {
			bytes += o.Spec.SizeBytes
		}
		return true
	})
	m[2] = count(n.CapacityBytes > 0 && float64(bytes+s.SizeBytes) > 0.95*float64(n.CapacityBytes))
	if r.has["telemetry"] || r.has["unknown disks"] || r.has["policies"] || r.Config.SwapMode == placement.EvictFirst {
		return m[:3]
	}
	heaviest := placement.Score(0)
	for _, o := range r.Nodes {
		heaviest = max(heaviest, o.Weight*placement.Score(count(o.Open())))
	}
	if m[3] = count(2*n.Weight < heaviest); r.has["weights"] || r.has["together"] || r.has["following"] {
		return m[:4]
	}
	avoids := func(a, b *placement.Chain) bool {
		return slices.ContainsFunc(a.Spec.AntiAffinity, func(expr string) bool { return placement.PeerMatches(expr, b) })
	}
	v.ChainsOn(node, func(o *placement.Chain, h *placement.Holder) bool {
		if o.ID != c.ID && o.Stays(h) {
			m[4] += count(avoids(c, o)) + count(avoids(o, c))
		}
		return true
	})
	return m
}

// withoutZone returns what a copy misses on a node without a zone.
func (r *trial) withoutZone(s *placement.Spec) int {
	zones, lead := map[string]bool{"": true}, 0
	for _, n := range r.Nodes {
		zones[n.Zone] = true
		lead += count(n.Open()) * (2*count(n.Zone != "") - 1)
	}
	if lead <= 0 || s.Spread == placement.SpreadNone && s.MaxPerZone == 0 {
		return 0
	}
	return max((s.Desired-1)/(len(zones)-1)-max(s.MaxPerZone-1, 0), 0)
}

func count(yes bool) int {
	if yes {
		return 1
	}
	return 0
}

// checkPrefilter fails if a step of the prefilter excludes a copy that would move. An explanation
// uses none of them.
func (r *trial) checkPrefilter() {
	in, bind := r.input(), &caught{Scorer: scorer.New()}
	in.Scorer = bind
	in.View.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
		e, _ := scheduler.Explain(in, id)
		d := e.Decision
		if d == nil || d.Kind != placement.KindOpenMove || d.Cause != placement.CauseBalance {
			return true
		}
		scores := bind.Scorer.Bind(bind.view, bind.facts, bind.r)
		if found, best := scorer.Best(scores, id, d.From); found != best {
			r.Errorf("%s: the search finds node %d, the best is %d", pairOf(*d), found, best)
		}
		f, class := scores.(scorer.Prefilter), scheduler.ClassOf(in.View, c, c.Holder(d.From))
		_, equal := f.Gain(&class, d.From, c, true)
		_, similar := f.Gain(&class, d.From, r.similar(c), false)
		if steps := []bool{f.Movable(&class, d.From), equal, similar, f.MayLeave(&class, d.From, c)}; slices.Contains(steps, false) {
			r.Errorf("%s (%v) passes these steps of the prefilter: %v; class %+v", pairOf(*d), d.Reason, steps, class)
		}
		return true
	})
}

// similar returns a chain that takes up to [scheduler.Similarity] times more or less than c.
func (r *trial) similar(c *placement.Chain) *placement.Chain {
	vary := func(x int64) int64 { return pick(r.fleet, x, x+x/4, x-x/5) }
	o, spec := c.Clone(), *c.Spec
	o.Spec, spec.Weight, spec.Uses = &spec, vary(spec.Weight), slices.Clone(spec.Uses)
	for i := range spec.Uses {
		spec.Uses[i].Amount = placement.Amount(vary(int64(spec.Uses[i].Amount)))
	}
	size := vary(c.StoredBytes())
	for i := range o.Holders {
		o.Holders[i].SizeBytes = size
	}
	return o
}

// checkRest fails if there is something left to do.
func (r *trial) checkRest() {
	r.checkPrefilter()
	v := r.live.View()
	v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		mustLeave := slices.ContainsFunc(c.Holders, func(h placement.Holder) bool {
			_, may := v.EligibleHolder(c, h.Node)
			return !may || v.Node(h.Node).Draining()
		})
		stays := mustLeave || c.Spec.Policy == placement.PolicyPinned || v.Config.FloorFor(c.Spec) == 0 || len(c.Holders) != c.Spec.Desired
		for _, to := range r.ids {
			if !v.EligibleTarget(c, to).OK() {
				continue
			}
			if v.Missing(c) > 0 && v.MayIsolate(c, "", to).OK() {
				r.Errorf("chain %s lacks a copy, and node %s could take it", c.ID, to)
			}
			for _, h := range c.Holders {
				before, after := r.misses(c, h.Node, h.Node)[:2], r.misses(c, h.Node, to)[:2]
				if !stays && v.MayIsolate(c, h.Node, to).OK() && (slices.Compare(after, before) < 0 || r.overfull(h.Node)) {
					r.Errorf("at rest, %s %s>%s would relieve an overfull node, or change what it shares from %v to %v", c.ID, h.Node, to, before, after)
				}
			}
		}
		return true
	})
}
