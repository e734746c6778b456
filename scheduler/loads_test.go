package scheduler_test

import (
	"slices"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/internal/scene"
)

// A load is committed if it is the first one of its chain, or has changed by a quarter and by
// 1 % of the mean load of a node. Anything less must not reach the log.
func TestChangedLoads(t *testing.T) {
	s := scene.New()
	s.AddNode("n1")
	s.AddNode("n2")
	s.AddChain("hot", 1, "n1")
	s.AddChain("small", 1, "n2")
	s.AddChain("new", 1, "n2")
	v := *s.View()
	v.Loads = placement.Loads{
		Chains: placement.TableOf(map[placement.ChainID]placement.Load{"hot": {Value: 100_000}, "small": {Value: 100}}),
		Nodes: placement.TableOf(map[placement.NodeID]placement.LoadTotal{
			"n1": {Load: 100_000, Weight: int64(placement.ScoreOne)}, "n2": {Load: 100, Weight: int64(placement.ScoreOne)},
		}),
		Unit: 50_000,
	}
	for _, test := range []struct {
		chain placement.ChainID
		load  int64
		want  bool
	}{
		{"hot", 100_000, false},
		{"hot", 124_000, false},
		{"hot", 125_000, true},
		{"hot", 76_000, false},
		{"hot", 75_000, true},
		{"hot", 0, true},
		{"small", 800, false},
		{"small", 2_000, true},
		{"new", 0, true},
		{"deleted", 100_000, false},
	} {
		if got := scheduler.ChangedLoads(&v, map[placement.ChainID]int64{test.chain: test.load}); slices.Contains(got, test.chain) != test.want {
			t.Errorf("chain %s with load %d: committed %v, want %v", test.chain, test.load, !test.want, test.want)
		}
	}
}
