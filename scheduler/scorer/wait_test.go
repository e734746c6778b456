package scorer_test

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// A copy waits for a busy node if it could not stay on the free ones, but never longer than
// is safe. Here b is the only node of its zone, or the preferred one, and busy with a repair.
func TestCopyWaitsForBusyNode(t *testing.T) {
	for _, c := range []struct {
		name, chain string
		size        int64 // of the content
		awaits      bool
		to          placement.NodeID // "" = the copy waits
	}{
		{"empty", "desired=2 : a1", 0, false, ""},
		{"preferred", "desired=2 spread=none prefer=zone=b : a1", 0, false, ""},
		{"no preference", "desired=2 spread=none : a1", 0, false, "a2"},
		{"first copy", "desired=1 ever_ready=false spread=none prefer=zone=b", 0, false, "a2"},
		{"one live copy of data", "desired=2 : a1", 100, false, "a2"},
		{"small, another copy", "desired=3 max_per_zone=2 : a1 a2", 100, false, ""},
		{"large, another copy", "desired=3 max_per_zone=2 : a1 a2", 2 << 20, false, ""},
		{"a client waits", "desired=2 : a1", 0, true, "a2"},
		{"drain", "desired=1 spread=none prefer=zone=b : d", 2 << 20, false, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := sceneOf(t, `config repair_moves_in_max=1 node_moves_in_max=1
				node a1 zone=a
				node a2 zone=a
				node a3 zone=a
				node b zone=b
				node d zone=b eligibility=draining
				chain load desired=4 policy=pinned : a1 a2 a3 b
				chain in desired=2 weight=0.01 size_bytes=64MiB : a1 b>
				move in 7 repair >b pulling
				chain out desired=1 weight=0.01 : a1 b>
				move out 8 balance a1>b pulling
				chain more desired=1 weight=0.01 : a2 b>
				move more 9 balance a2>b pulling
				chain x `+c.chain)
			x := s.Chains["x"]
			x.AwaitsContent = c.awaits
			if c.size > 0 {
				x.Content = &placement.Content{Version: 1, SHA256: sha, Size: c.size}
				for i := range x.Holders {
					x.Holders[i].SHA256, x.Holders[i].SizeBytes = sha, c.size
				}
			}
			plan := scheduler.Decide(scheduler.Input{View: s.View(), Now: s.Now, Config: s.Config, Scorer: scorer.New()})
			to := placement.NodeID("")
			for _, d := range plan.Decisions {
				if d.Chain == "x" {
					to = d.To
				}
			}
			if to != c.to {
				t.Errorf("the copy goes to %q, want %q: %+v", to, c.to, plan.Decisions)
			}
		})
	}
}

const sha = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
