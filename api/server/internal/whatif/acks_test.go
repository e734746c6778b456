package whatif_test

import (
	"fmt"
	"testing"

	"github.com/holdfast-cluster/holdfast/api/server/internal/whatif"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// A forecast must place each chain on nodes of its kind, and play the primaries of chains with acks: after a drain
// or a loss, their members are again their holders.
func TestForecastWithAcks(t *testing.T) {
	f := newZones(t, 3, 0, nil)
	for i := 3; i < 8; i++ {
		f.do(fsm.NewAnnounce(&placement.Node{
			ID: nodeID(i), Instance: fmt.Sprint("disk-", i), Process: "run", Role: placement.RoleServer, FeatureLevel: fsm.Level,
			Capabilities: placement.Capabilities{{Key: placement.CapabilityAdapter, Text: "yes"}, {Key: placement.CapabilityOwner, Text: "yes"}},
		}))
		f.commit(f.Report(nodeID(i), true, nil)...)
	}
	const chains = 12
	for i := range chains {
		spec := placement.Spec{Owned: true}
		if i > 1 {
			spec.Acks = new(1)
		}
		f.do(fsm.NewPutChain(chainID(i), spec))
	}
	f.configure(func(c *placement.Config) { c.SwapMode = placement.EvictFirst })
	leader := simcluster.Leader{Planner: scheduler.NewPlanner(), Scorer: scorer.New()}
	for range 20 {
		f.decide(&leader)
		if err := f.Work(); err != nil {
			t.Fatal(err)
		}
		f.commit(simcluster.PrimaryOps(&f.Machine.View().View, func(*placement.Node) bool { return true })...)
	}
	gone := nodeID(3)
	if f.Machine.View().OwnedOn(gone).Len() == 0 {
		t.Fatalf("node %s has no primary", gone)
	}
	for _, change := range []whatif.Change{draining(gone), {Lose: []placement.NodeID{gone}}} {
		v := f.forecast(change).After.View
		for i := range chains {
			c, o := v.Chain(chainID(i)), v.Owner(chainID(i))
			if v.LiveCount(c) != 3 || o.Vacant() || o.Node == gone || o.Replication != nil && len(o.Replication.Members) != 3 {
				t.Fatalf("after %+v, the chain is %+v, and its owner %+v with %+v", change, c, o, o.Replication)
			}
			for _, h := range c.Holders {
				if h.Phase == placement.Dropping && h.Lost { // it goes when its node returns
					continue
				}
				if h.Node == gone || (o.Replication.Member(h.Node) != nil) != v.Node(h.Node).HasAdapter() {
					t.Errorf("after %+v, chain %s with %+v has the holder %+v", change, c.ID, o.Replication, h)
				}
			}
		}
	}
}

// A forecast must move only as many copies off a full volume as it takes to make room there.
func TestForecastOfFullVolume(t *testing.T) {
	f := newZones(t, 1, 0, nil)
	for i := 1; i < 5; i++ {
		a := &fsm.Announce{
			Node: nodeID(i), Instance: fmt.Sprint("disk-", i), Process: "run",
			Role: placement.RoleServer, FeatureLevel: fsm.Level,
		}
		a.SetCapabilities(placement.Capabilities{
			{Key: placement.CapabilityAdapter, Text: "yes"}, {Key: placement.CapabilityOwner, Text: "yes"},
		})
		f.do(a)
		f.commit(f.Report(nodeID(i), true, nil)...)
	}
	for i := range 16 {
		f.do(fsm.NewPutChain(chainID(i), placement.Spec{Owned: true, Acks: new(1), SizeBytes: copyBytes}))
	}
	leader := simcluster.Leader{Planner: scheduler.NewPlanner(), Scorer: scorer.New()}
	for range 30 {
		f.decide(&leader)
		if err := f.Work(); err != nil {
			t.Fatal(err)
		}
		f.commit(simcluster.PrimaryOps(&f.Machine.View().View, func(*placement.Node) bool { return true })...)
	}
	v := f.Machine.View()
	full := v.Node(nodeID(1))
	f.do(&fsm.Report{
		Node: full.ID, Lineage: v.Lineage, Incarnation: full.Incarnation, Revision: v.Revision, NoSpace: true,
	})
	v = f.Machine.View()
	before := v.Usage(full.ID)
	in := scheduler.Input{View: &v.View, Now: v.Now, Config: v.Config, Scorer: scorer.New()}
	in.Facts.Samples = placement.TableOf(map[placement.NodeID]placement.Sample{full.ID: {RoomBytes: before.UsedBytes}})
	opts := whatif.Options{Bandwidth: bandwidth, MovesMax: 100, Expired: func() bool { return false }}
	forecast, err := whatif.Run(v, in, &whatif.Change{}, opts)
	if err != nil {
		t.Fatal(err)
	}
	if left := forecast.After.View.Usage(full.ID).Ready; left >= before.Ready || left < before.Ready/2 {
		t.Errorf("%d of %d copies stay", left, before.Ready)
	}
}
