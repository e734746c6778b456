package whatif_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api/server/internal/whatif"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

const (
	copyBytes = 100 << 20
	bandwidth = 10 << 20 // a copy takes 10 s
)

// newZones returns a cluster at rest whose nodes are in three zones by turns.
func newZones(t testing.TB, nodes, chains int, spec func(chain int) placement.Spec) *fleet {
	t.Helper()
	f := &fleet{t, simcluster.New()}
	f.Clock = placement.Time(time.Second)
	f.do(&fsm.Genesis{ClusterID: "cluster-1", Name: "test", Lineage: "lineage-1"})
	f.do(&fsm.RaiseLevel{Level: fsm.Level})
	for i := range nodes {
		f.start(i, "run")
		f.commit(f.Report(nodeID(i), true, nil)...)
	}
	for part := range slices.Chunk(indexes(chains), 4000) {
		put := new(fsm.PutChains)
		for _, i := range part {
			put.Items = append(put.Items, *fsm.NewPutChain(chainID(i), spec(i)))
		}
		f.do(put)
	}
	usual := f.Machine.View().Config
	f.configure(func(c *placement.Config) { c.MovesMax, c.RepairMovesInMax = 1<<20, 1<<20 })
	leader := simcluster.Leader{Planner: scheduler.NewPlanner(), Scorer: scorer.New()}
	for busy := true; busy; {
		for busy = false; f.decide(&leader); {
			busy = true
		}
		if err := f.Work(); err != nil {
			t.Fatal(err)
		}
	}
	f.do(fsm.NewPutConfig(usual))
	return f
}

func indexes(n int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = i
	}
	return all
}

func copies(desired int) func(int) placement.Spec {
	return func(int) placement.Spec { return placement.Spec{Desired: desired, SizeBytes: copyBytes} }
}

func (f *fleet) start(i int, process string) {
	a := &fsm.Announce{
		Node: nodeID(i), Instance: fmt.Sprint("disk-", i), Process: process, Role: placement.RoleServer, FeatureLevel: fsm.Level,
		Zone: string("abc"[i%3]), Rack: fmt.Sprint("r", i/3), CapacityBytes: 1 << 42, LoadCapacity: 8000,
	}
	a.SetLabels(placement.Labels{{Key: "disk", Value: "ssd"}})
	a.SetCapabilities(placement.Capabilities{{Key: placement.CapabilityOwner, Text: "yes"}})
	a.SetResources(placement.Resources{{Name: "cpu", Amount: 64_000}})
	f.do(a)
}

// decide commits one plan, and reports whether it had decisions.
func (f *fleet) decide(leader *simcluster.Leader) bool {
	f.Helper()
	v := f.Machine.View()
	plan := leader.Plan(leader.Input(v), v.Touched)
	if _, err := f.Commit(f.Proposal(plan.Decisions)); err != nil {
		f.Fatal(err)
	}
	return len(plan.Decisions) > 0
}

func (f *fleet) configure(change func(*placement.Config)) {
	c := f.Machine.View().Config
	change(&c)
	f.do(fsm.NewPutConfig(c))
}

func (f *fleet) run(change whatif.Change, opts whatif.Options) *whatif.Forecast {
	f.Helper()
	v := f.Machine.View()
	out, err := whatif.Run(v, scheduler.Input{Now: v.Now, Scorer: scorer.New(), Work: scheduler.WorkUsual}, &change, opts)
	if err != nil {
		f.Fatal(err)
	}
	return out
}

func unlimited() whatif.Options {
	return whatif.Options{Bandwidth: bandwidth, MovesMax: 1 << 30, Expired: func() bool { return false }}
}

// forecast returns a forecast that must come to rest without open moves, and leave the cluster alone.
func (f *fleet) forecast(change whatif.Change) *whatif.Forecast {
	f.Helper()
	state := func() []byte {
		var b bytes.Buffer
		if _, err := f.Machine.View().WriteTo(&b); err != nil {
			f.Fatal(err)
		}
		return b.Bytes()
	}
	before := state()
	out := f.run(change, unlimited())
	if out.Stopped != "" || out.After.View.OpenMoves.Total != 0 || !bytes.Equal(before, state()) {
		f.Fatalf("stopped by %q with %+v, or the cluster has changed", out.Stopped, out.After.View.OpenMoves)
	}
	return out
}

func group(f *whatif.Forecast, cause placement.Cause) whatif.Group {
	for _, g := range f.Groups {
		if g.Cause == cause {
			return g
		}
	}
	return whatif.Group{}
}

func draining(nodes ...placement.NodeID) whatif.Change {
	return whatif.Change{Plan: fsm.ApplyPlan{Drain: nodes}}
}

// A drain must move each copy of the node once, also during a freeze, and take as long as bandwidth
// and budgets demand. Copies that take longer than move_deadline must not be called off.
func TestForecastDrain(t *testing.T) {
	f := newZones(t, 6, 40, copies(3))
	f.do(&fsm.SetFreeze{})
	held := f.Machine.View().Usage(nodeID(0)).Ready
	out := f.forecast(draining(nodeID(0)))
	g := group(out, placement.CauseDrain)
	if e := out.After.View.Node(nodeID(0)).Eligibility; e != placement.Drained || g.Moves != held || g.Bytes != int64(held)*copyBytes || len(g.Examples) != held {
		t.Fatalf("the node had %d copies and is %s: %+v", held, e, g)
	}
	if least := time.Duration(held) * 10 * time.Second / 5; g.Done < least || out.Took < g.Done {
		t.Errorf("done after %v of %v, but five nodes need %v", g.Done, out.Took, least)
	}
	f.configure(func(c *placement.Config) { c.DrainMovesMax, c.MoveDeadline = 1, time.Second })
	one := group(f.forecast(draining(nodeID(0))), placement.CauseDrain)
	if each := one.Done / time.Duration(held); one.Moves != held || each < 9*time.Second || each > 17*time.Second {
		t.Errorf("one at a time: %d moves of %v each, want %d of 10 s and at most the drop grace", one.Moves, each, held)
	}
}

// In a large cluster, copies end in waves. A drain must still take as long as its bytes need.
func TestForecastWaves(t *testing.T) {
	f := newZones(t, 60, scheduler.WorkUsual+1, func(i int) placement.Spec {
		return placement.Spec{Desired: 1, SizeBytes: int64(1+i%19) * bandwidth, Policy: placement.PolicyPinned}
	})
	held := f.Machine.View().Usage(nodeID(0))
	needs := time.Duration(held.UsedBytes/bandwidth) * time.Second // the node has the only copies
	for _, most := range []int{1, 32} {
		f.configure(func(c *placement.Config) { c.DrainMovesMax = most })
		g := group(f.forecast(draining(nodeID(0))), placement.CauseDrain)
		if g.Moves != held.Ready || g.Done < needs*9/10 || g.Done > needs*17/10 {
			t.Errorf("%d at a time: %d moves in %v, want %d in about %v", most, g.Moves, g.Done, held.Ready, needs)
		}
	}
}

// Lost copies must be replaced after the repair delay or, if a zone is lost, after the repair pause.
func TestForecastLoss(t *testing.T) {
	f := newZones(t, 6, 30, copies(3))
	v := f.Machine.View()
	out := f.forecast(whatif.Change{Lose: []placement.NodeID{nodeID(0)}})
	if g := group(out, placement.CauseRepair); g.Moves != v.Usage(nodeID(0)).Ready || g.Done < v.Config.RepairDelay || out.Paused != 0 {
		t.Errorf("one node: %+v, paused for %v", g, out.Paused)
	}
	out = f.forecast(whatif.Change{Lose: []placement.NodeID{nodeID(0), nodeID(3)}})
	if g := group(out, placement.CauseRepair); g.Moves != 30 || group(out, placement.CauseExcess).Moves != 0 || out.Paused != v.Config.RepairPauseMax || g.Done < out.Paused {
		t.Errorf("one zone: %+v, paused for %v", g, out.Paused)
	}
	out = f.forecast(whatif.Change{Lose: []placement.NodeID{nodeID(0), nodeID(3), nodeID(1), nodeID(4)}})
	if got := whatif.Survey(out.After.View); got.Short.Count != 30 || got.Exposed.Count != 30 || got.Unavailable.Count != 0 {
		t.Errorf("two zones: %d short, %d exposed, %d unavailable", got.Short.Count, got.Exposed.Count, got.Unavailable.Count)
	}
}

// Chains whose only copy is lost must be found, also if it was being moved.
func TestForecastUnavailable(t *testing.T) {
	f := newZones(t, 3, 12, copies(1))
	held := f.Machine.View().Usage(nodeID(0)).Ready
	f.do(&fsm.SetEligibility{Node: nodeID(0), Eligibility: placement.Draining})
	f.decide(&simcluster.Leader{Planner: scheduler.NewPlanner()})
	out := f.forecast(whatif.Change{Lose: []placement.NodeID{nodeID(0)}})
	if got := whatif.Survey(out.After.View).Unavailable; got.Count != held || held == 0 {
		t.Errorf("%d chains are unavailable, want %d", got.Count, held)
	}
}

// Moves that are open must end, and not be counted again.
func TestForecastOpenMoves(t *testing.T) {
	f := newZones(t, 6, 30, copies(3))
	f.do(&fsm.SetEligibility{Node: nodeID(0), Eligibility: placement.Draining})
	f.decide(&simcluster.Leader{Planner: scheduler.NewPlanner()})
	v := f.Machine.View()
	g := group(f.forecast(whatif.Change{}), placement.CauseDrain)
	if open := v.OpenMoves.Drain; open == 0 || g.Moves != v.Usage(nodeID(0)).Ready-open {
		t.Errorf("%d moves besides %d open ones, for %+v", g.Moves, open, v.Usage(nodeID(0)))
	}
}

// A new node must be like its model, and get copies once the chains may move.
func TestForecastJoin(t *testing.T) {
	f := newZones(t, 3, 40, copies(3))
	for i := range 40 {
		f.do(&fsm.PinChain{Chain: chainID(i), For: time.Hour})
	}
	out := f.forecast(whatif.Change{Like: []placement.NodeID{nodeID(1)}})
	v := out.After.View
	n, like := v.Node(out.Added[0]), v.Node(nodeID(1))
	if n.Zone != like.Zone || n.Rack != like.Rack || n.CapacityBytes != like.CapacityBytes || n.LoadCapacity != like.LoadCapacity ||
		!slices.Equal(n.Labels, like.Labels) || !slices.Equal(n.Capabilities, like.Capabilities) || !slices.Equal(n.Resources, like.Resources) {
		t.Errorf("%+v is not like %+v", n, like)
	}
	if got := v.Usage(n.ID).Ready; got < 10 || out.Took < time.Hour || out.Took > 2*time.Hour {
		t.Errorf("the node has %d copies after %v", got, out.Took)
	}
}

// Owners must hand over before their copies leave, and those that are lost must be replaced.
func TestForecastOwners(t *testing.T) {
	f := newZones(t, 6, 30, func(int) placement.Spec { return placement.Spec{Desired: 3, Owned: true} })
	v := f.Machine.View()
	f.commit(simcluster.OwnerOps(scheduler.Owners(scheduler.OwnerInput{View: &v.View, Now: v.Now, Renewed: func(*placement.Node) bool { return true }}))...)
	owned := f.Machine.View().OwnedOn(nodeID(0)).Len()
	for _, change := range []whatif.Change{draining(nodeID(0)), {Lose: []placement.NodeID{nodeID(0)}}} {
		out := f.forecast(change)
		if v := out.After.View; owned == 0 || out.OwnerChanges < owned || v.OwnedOn(nodeID(0)).Len()+v.OwnedOn("").Len() > 0 {
			t.Errorf("%+v: %d changes for %d chains; %d stay, %d are vacant", change, out.OwnerChanges, owned, v.OwnedOn(nodeID(0)).Len(), v.OwnedOn("").Len())
		}
	}
}

// A node that has restarted or is in maintenance must keep its copies; one that is dead must not.
func TestForecastAbsentNodes(t *testing.T) {
	f := newZones(t, 6, 30, copies(3))
	dies := func(i int) {
		f.do(&fsm.Observe{Node: nodeID(i), Incarnation: f.Machine.View().Node(nodeID(i)).Incarnation, State: placement.NodeDead})
	}
	f.do(&fsm.StartMaintenance{Node: nodeID(0), For: time.Hour, Voters: []placement.NodeID{nodeID(3)}})
	dies(0)
	f.start(1, "again")
	dies(2)
	out := f.forecast(whatif.Change{})
	if g := group(out, placement.CauseRepair); g.Moves != f.Machine.View().Usage(nodeID(2)).Ready ||
		!slices.Equal(out.Returning, []placement.NodeID{nodeID(0)}) || !slices.Equal(out.Away, []placement.NodeID{nodeID(2)}) {
		t.Errorf("%d repairs; %v return, %v do not", g.Moves, out.Returning, out.Away)
	}
}

// A forecast must stop at each of its limits, and say which.
func TestForecastLimits(t *testing.T) {
	f := newZones(t, 6, 40, func(int) placement.Spec { return placement.Spec{Desired: 3, SizeBytes: 1 << 35} })
	passes := 0
	for want, limit := range map[whatif.Limit]func(*whatif.Options){
		whatif.LimitMoves:   func(o *whatif.Options) { o.MovesMax = 3 },
		whatif.LimitTime:    func(o *whatif.Options) { o.Expired = func() bool { passes++; return passes > 3 } },
		whatif.LimitHorizon: func(o *whatif.Options) { o.Bandwidth = 1 },
	} {
		opts := unlimited()
		limit(&opts)
		if out := f.run(draining(nodeID(0)), opts); out.Stopped != want || out.After.View.Usage(nodeID(0)).Ready == 0 {
			t.Errorf("stopped by %q after %d moves, want %q", out.Stopped, out.Moves, want)
		}
	}
}

// BenchmarkForecast measures forecasts for chains with three copies of 1 MiB to 1 GiB.
func BenchmarkForecast(b *testing.B) {
	nodes := min(max(*benchChains/1000, 6), 1000)
	f := newZones(b, nodes, *benchChains, func(i int) placement.Spec { return placement.Spec{Desired: 3, SizeBytes: int64(1+i*7919%1024) << 20} })
	var zone []placement.NodeID
	for i := 0; i < nodes; i += 3 {
		zone = append(zone, nodeID(i))
	}
	for _, c := range []struct {
		name   string
		change whatif.Change
	}{
		{"nothing", whatif.Change{}},
		{"drain", draining(nodeID(0))},
		{"lose", whatif.Change{Lose: zone[:1]}},
		{"add", whatif.Change{Like: []placement.NodeID{nodeID(0), nodeID(1), nodeID(2)}}},
		{"lose-zone", whatif.Change{Lose: zone}},
	} {
		b.Run(c.name, func(b *testing.B) {
			before := heap()
			for b.Loop() {
				opts, began := unlimited(), time.Now()
				opts.Bandwidth, opts.Expired = 100<<20, func() bool { return time.Since(began) > 30*time.Second }
				out := f.run(c.change, opts)
				b.StopTimer()
				b.ReportMetric(float64(int64(heap())-int64(before))/(1<<20), "MiB") //nolint:gosec // far below the limit
				b.ReportMetric(float64(out.Moves), "moves")
				b.Logf("stopped by %q after %v of cluster time", out.Stopped, out.Took)
				b.StartTimer()
			}
		})
	}
}
