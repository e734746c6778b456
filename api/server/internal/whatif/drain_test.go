package whatif_test

import (
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api/server/internal/whatif"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// The forecast of a drain must add up the space that the copies need: each of ten copies of
// 1 MiB fits the other node, but only four do together.
func TestDrainSpace(t *testing.T) {
	f := newFleet(t, 2, 10, func(int) int { return 0 })
	f.exist(10)
	spec, err := placement.Spec{Desired: 1, SizeBytes: 1 << 20}.Normalize()
	if err != nil {
		t.Fatal(err)
	}
	f.do(fsm.NewPutChain(chainID(0), spec))
	if err := f.Work(); err != nil {
		t.Fatal(err)
	}
	small := &fsm.Announce{Node: nodeID(1), Instance: "disk-n0001", Process: "run", Role: placement.RoleServer, CapacityBytes: 4<<20 + 1, FeatureLevel: 2}
	small.SetAddresses(placement.Addresses{Node: "n0001:7400"})
	f.do(small)
	v := f.Machine.View()
	in := scheduler.Input{View: &v.View, Now: v.Now, Config: v.Config, Scorer: scorer.New()}
	p, err := whatif.Drain(v, in, nodeID(0), 1000)
	if err != nil || p.More || p.Left != 10 || p.Moving != 4 || p.Stuck != 6 ||
		!strings.Contains(p.Examples[0].Why, "has no room") || !strings.Contains(p.Examples[0].Help, "free space on n0001") {
		t.Errorf("%+v, more %t, %v", p.DrainProgress, p.More, err)
	}
	if now := f.Machine.View(); now.Revision != v.Revision || now.Node(nodeID(0)).Eligibility != placement.Eligible {
		t.Error("the forecast has changed the cluster")
	}
}
