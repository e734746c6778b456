package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// For a chain of a pool that the scorer places, explain shows its demands, the checks and the workers' scores by
// their names, and show its last_rebalance.
func TestChainOfAScoredPool(t *testing.T) {
	chain := pooledChain("rooms-7", 7)
	chain.Spec.Weight, chain.Spec.Require = new(2.0), []string{"zone=a"}
	chain.LastRebalance, chain.CooldownRemaining = seconds(100), api.Seconds(time.Minute)
	answers := poolAnswers()
	answers["GET /v1/chains/rooms-7"] = chain
	answers["GET /v1/chains/rooms-7/explain"] = api.Explanation{
		Chain: "rooms-7", Pool: "rooms", Action: "move", Cause: "balance", Owner: chain.Owner, Spec: &chain.Spec,
		Quarantine: &api.Quarantine{Error: "its owner crashed again"},
		Gates:      []api.Gate{{Name: "floor", Cause: "balance", Pass: true, Text: "it is below"}},
		Holders:    []api.Candidate{{Node: "rooms:7", Name: "Pod-7", Eligible: true, Score: new(0.1)}},
	}
	for line, wanted := range map[string][]string{
		"chain show rooms-7": {"(last_rebalance 100.000)"},
		"chain explain rooms-7": {
			"weight 2", "zone=a", "its owner crashed again", "hand it over (balance)", "it is below", "rooms:7 (Pod-7)",
		},
	} {
		c := newCluster(t, answers)
		r := execute(t, c.environ(), "", strings.Fields(line)...)
		for _, want := range wanted {
			if !strings.Contains(r.out, want) {
				t.Errorf("%s lacks %q:\n%s%s", line, want, r.out, r.err)
			}
		}
	}
}
