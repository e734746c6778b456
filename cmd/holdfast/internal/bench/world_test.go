package bench

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// A built state is at rest at every size, also with a number of nodes that the
// zones do not divide: each chain has a live copy in each zone, no node
// holds more than its share of its zone, and the first plan decides nothing.
func TestWorldIsAtRest(t *testing.T) {
	for _, size := range []struct{ chains, nodes int }{{1, 4}, {7, 4}, {1000, 4}, {1000, 5}, {3, 9}, {999, 9}, {1000, 10}, {2000, 11}, {500, 100}, {5000, 101}} {
		cfg := tiny(t)
		cfg.Chains, cfg.Nodes = size.chains, size.nodes
		w, err := newWorld(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		v := w.Machine.View()
		if v.Chains.Len() != cfg.Chains {
			t.Fatalf("%v: %d chains", size, v.Chains.Len())
		}
		v.Chains.Ascend("", func(id placement.ChainID, c *placement.Chain) bool {
			seen := map[string]bool{}
			for _, h := range c.Holders {
				seen[v.Node(h.Node).Zone] = true
			}
			if v.LiveCount(c) != copies || len(seen) != zones || len(c.Moves) != 0 {
				t.Errorf("%v: chain %s has %d live copies in %d zones, %d moves open", size, id, v.LiveCount(c), len(seen), len(c.Moves))
			}
			return !t.Failed()
		})
		for i, id := range w.nodes {
			inZone := (cfg.Nodes - i%zones + zones - 1) / zones
			if got := v.Usage(id).Ready; got < cfg.Chains/inZone || got > cfg.Chains/inZone+1 {
				t.Errorf("%v: node %s holds %d copies, one of %d nodes of its zone", size, id, got, inZone)
			}
		}
		in := scheduler.Input{View: &v.View, Facts: w.facts(), Now: v.Now, Config: v.Config, Scorer: scorer.New()}
		if plan := scheduler.Decide(in); len(plan.Decisions) > 0 {
			t.Errorf("%v: the first plan decides %d times: %+v", size, len(plan.Decisions), plan.Decisions[0])
		}
	}
}
