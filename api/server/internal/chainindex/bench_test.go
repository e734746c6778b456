package chainindex

import (
	"fmt"
	"testing"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// BenchmarkExposure counts chains that have both copies in one zone.
func BenchmarkExposure(b *testing.B) {
	nodes := map[placement.NodeID]*placement.Node{}
	for id, zone := range map[placement.NodeID]string{"n1": "a", "n2": "b", "n3": "c", "n4": "a"} {
		nodes[id] = &placement.Node{
			ID: id, Zone: zone, State: placement.NodeAlive, Eligibility: placement.Eligible, Weight: 1,
		}
	}
	v := *fsm.New().View()
	v.Nodes = placement.TableOf(nodes)
	spec := &placement.Spec{Desired: 2, Spread: placement.SpreadEven}
	holders := []placement.Holder{{Node: "n1", Phase: placement.Ready}, {Node: "n4", Phase: placement.Ready}}
	chains := map[placement.ChainID]*placement.Chain{}
	for i := range 50_000 {
		id := placement.ChainID(fmt.Sprintf("chain-%07d", i))
		chains[id] = &placement.Chain{ID: id, Spec: spec, Holders: holders}
	}
	v.Chains = placement.TableOf(chains)
	var ix Index
	ix.Counts(&v)
	b.Run("zone-joins", func(b *testing.B) {
		for b.Loop() {
			ix.exposure.rebuild(&v)
		}
	})
	b.Run("reasons", func(b *testing.B) {
		for b.Loop() {
			ix.exposure.result = nil
			ix.Exposed(&v)
		}
	})
}
