package simulator

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// world is one run: a simulated cluster with nodes that work.
type world struct {
	simcluster.Cluster
	scenario *Scenario
	rng      *rand.Rand

	leader    simcluster.Leader
	planned   placement.Revision // what the last passes were made on
	plannedOn placement.Facts
	passes    int      // how many
	noise     *float64 // of all nodes; nil = each group's own
	measuring bool     // the next measurement of a noisy load is due

	start    placement.Time // of the scenario; the setup comes before
	lastPass placement.Time
	nextPass placement.Time // endOfTime = nothing to plan for
	queue    queue

	nodes    []*node // in the order of their creation
	byID     map[placement.NodeID]*node
	reports  []*node                     // nodes with reports that are not committed yet
	created  map[string]int              // how many nodes each group has made
	groups   map[string]int              // how many chains
	sizes    map[placement.ChainID]int64 // real sizes that differ from the spec's
	loads    loads
	overload reconcile.Overloads
	yielding []placement.ChainID // their owners may have been asked to give them back
	drains   []*drain
	followed *fsm.View // what the nodes have acted on
	gauge    gauge
	measured measurements
}

// Run simulates the scenario and returns what was measured. An error other than
// ctx's means that the scenario cannot be set up, or a bug in this package.
// A scenario with a file of loads runs a second time, without the rebalancer.
func Run(ctx context.Context, s *Scenario) (*Result, error) {
	r, err := run(ctx, s, nil)
	if err != nil || s.Loads == nil {
		return r, err
	}
	if r.Loads, err = compare(ctx, s, r); err != nil {
		return nil, err
	}
	return r, nil
}

func run(ctx context.Context, s *Scenario, log func(index, term uint64, data []byte) error) (*Result, error) {
	w, err := begin(ctx, s, log)
	if err != nil {
		return nil, err
	}
	if err := w.runUntil(ctx, w.quiet); err != nil {
		return nil, err
	}
	return w.finish(), nil
}

// begin returns the world at the start of a scenario. log gets every entry; it may be nil.
func begin(ctx context.Context, s *Scenario, log func(index, term uint64, data []byte) error) (*world, error) {
	w := &world{
		Cluster: simcluster.New(), scenario: s, rng: rand.New(rand.NewPCG(s.Seed, 0x5851f42d4c957f2d)),
		leader: simcluster.Leader{Planner: scheduler.NewPlanner(), Scorer: scorer.New()},
		byID:   map[placement.NodeID]*node{}, created: map[string]int{}, groups: map[string]int{}, nextPass: endOfTime,
		sizes: map[placement.ChainID]int64{}, loads: newLoads(),
	}
	w.Clock = placement.Time(time.Second)
	w.OnEntry = func(index, term uint64, data []byte) error {
		if w.gauge.moving > 0 || w.followed != nil && w.followed.RepairPause != nil {
			w.measured.moving = w.Clock
		}
		w.follow()
		w.measureDecisions()
		if log == nil {
			return nil
		}
		return log(index, term, data)
	}
	if err := w.setUp(ctx); err != nil {
		return nil, err
	}
	w.start = w.Clock
	w.beginMeasuring()
	w.beginReplay()
	for i := range s.Events {
		e := &s.Events[i]
		w.measured.pending++
		w.queue.add(w.start.Add(e.At.Duration), func() error { return w.happen(e) })
	}
	w.queue.add(w.Clock.Add(s.Sample.Duration), w.sampleRegularly)
	w.measureNoise()
	w.planBy(w.Clock)
	return w, nil
}

// runUntil goes on until done returns true, or the scenario's duration is over.
func (w *world) runUntil(ctx context.Context, done func() bool) error {
	for end := w.start.Add(w.scenario.Duration.Duration); w.Clock < end && !done(); {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("the simulation was ended at %v: %w", w.Clock.Sub(w.start), err)
		}
		if err := w.step(); err != nil {
			return fmt.Errorf("at %v: %w", w.Clock.Sub(w.start), err)
		}
	}
	return nil
}

// step goes on to the next thing that happens, a pass of the leader last.
func (w *world) step() error {
	next := w.queue.next()
	if w.nextPass < next {
		w.Clock = w.nextPass
		return w.pass()
	}
	w.Clock = next
	return w.queue.pop().do()
}

func (w *world) sampleRegularly() error {
	w.sample()
	w.queue.add(w.Clock.Add(w.scenario.Sample.Duration), w.sampleRegularly)
	return nil
}

// planBy schedules a pass at the first tick at or after t.
func (w *world) planBy(t placement.Time) {
	if t == placement.Never {
		return
	}
	tick := placement.Time(w.scenario.Tick.Duration)
	t = (max(t, w.Clock) + tick - 1) / tick * tick
	if t <= w.lastPass {
		t = w.lastPass + tick
	}
	w.nextPass = min(w.nextPass, t)
}

// planAt schedules a pass at the first tick at or after t, even if there are others before it.
func (w *world) planAt(t placement.Time) {
	w.queue.add(max(t, w.Clock), func() error {
		w.planBy(w.Clock)
		return nil
	})
}

// pass does what a leader does: it commits the reports and what the planner
// decides on them.
func (w *world) pass() error {
	w.lastPass, w.nextPass = w.Clock, endOfTime
	stages := []func() error{w.commitReports, w.continueDrains, w.commitOverloads, w.commitLoads, w.manageOwners}
	for _, do := range stages {
		if err := do(); err != nil {
			return err
		}
	}
	v := w.Machine.View()
	plan := w.leader.Plan(w.leader.Input(v), v.Touched)
	if v.Revision != w.planned || w.leader.Facts != w.plannedOn {
		w.planned, w.plannedOn, w.passes = v.Revision, w.leader.Facts, 0
	}
	w.passes++
	w.planBy(plan.Wake)
	if v.RepairPause != nil {
		w.planBy(v.RepairPause.Until)
	}
	if len(plan.Decisions) == 0 {
		if plan.More && w.passes < plan.Passes {
			w.planBy(w.Clock)
		}
		return nil
	}
	results, err := w.Commit(w.Proposal(plan.Decisions))
	if err != nil {
		return err
	}
	refused := 0
	for _, r := range results {
		if !r.OK() {
			refused++
		}
	}
	w.measured.result.Refused += refused
	if refused == len(results) {
		w.planBy(w.Clock.Add(max(v.Config.TickInterval, w.scenario.Tick.Duration))) // as a leader whose plan is refused
	} else {
		w.planBy(w.Clock)
	}
	return nil
}

// follow lets the nodes act on the chains that have changed. Its cost grows with
// the changes, not with the state.
func (w *world) follow() {
	old, v := w.followed, w.Machine.View()
	w.followed = v
	var chains []placement.ChainID
	add := func(c *placement.Chain, _ *placement.Holder) bool {
		chains = append(chains, c.ID)
		return true
	}
	known := old != nil && v.Touched(old.Revision,
		func(id placement.ChainID) { chains = append(chains, id) },
		func(id placement.NodeID) {
			if was, is := old.Node(id), v.Node(id); was != nil && is != nil && was.State != is.State {
				old.ChainsOn(id, add) // their live copies have changed
				v.ChainsOn(id, add)
			}
		})
	if !known {
		for _, view := range []*fsm.View{old, v} {
			if view != nil {
				view.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool { return add(c, nil) })
			}
		}
	}
	slices.Sort(chains)
	for _, id := range slices.Compact(chains) {
		w.gauge.add(old, id, -1)
		w.gauge.add(v, id, 1)
		now := v.Chain(id)
		if old != nil {
			w.followChain(old.Chain(id), now)
		}
		w.followChain(now, now)
		w.followOwner(v.Owner(id))
	}
}

// followChain tells each holder that the chain had at some time what is asked of it
// now.
func (w *world) followChain(then, now *placement.Chain) {
	if then == nil {
		return
	}
	for i := range then.Holders {
		n := w.byID[then.Holders[i].Node]
		if n == nil {
			continue
		}
		var h *placement.Holder
		if now != nil {
			h = now.Holder(n.id)
		}
		w.instruct(n, then.ID, now, h)
	}
}
