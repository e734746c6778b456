package clustercmd

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
)

// A plan must name what would not work, and then not end with the reassurance about copies.
func TestPlanTextNamesOutages(t *testing.T) {
	for want, service := range map[string]api.PlanService{
		"NO QUORUM\tn3 is behind": {WhyNoQuorum: "n3 is behind"},
		"1 of 2 would take NO WRITES until a present fault ends\n\tshop: m3 lags\n\t1 of 2 would take writes": {
			Databases: api.PlanOutcomes{
				Total: 2, Waits: 1, First: []api.PlanOutcome{{ID: "shop", Outcome: api.ServiceWaits, Why: "m3 lags"}},
			},
		},
		"owned chains\t1 of 1 would have NO OWNER": {Owned: api.PlanOutcomes{Total: 1, Stops: 1}},
		"pools\t1 of 1 may or may not go on":       {Pools: api.PlanOutcomes{Total: 1, Unknown: 1}},
	} {
		p := clitest.ExamplePlan(3)
		p.Service = &service
		p.NoQuorum = service.WhyNoQuorum != ""
		var text strings.Builder
		writePlan(&text, &p, false)
		if got := text.String(); !strings.Contains(got, want) || strings.Contains(got, "all of its copies") {
			t.Errorf("want %q and no reassurance in:\n%s", want, got)
		}
	}
}

// A plan must say what happens to the chains of a pool, and not reassure if some are stuck.
func TestPlanTextOfPool(t *testing.T) {
	p := clitest.ExamplePlan(3)
	p.Pools = []api.PlanPool{{
		ID: "rooms", Workers: 2, Chains: 6, Moved: 3, Stuck: 2, FirstStuck: []api.PlanChain{{Chain: "rooms-1", Why: "w0"}},
		Vacant: api.PlanChains{After: 1, First: []api.PlanChain{{Chain: "rooms-0", Why: "all are full"}}},
	}}
	var text strings.Builder
	writePlan(&text, &p, false)
	const want = "pool rooms\t3 of 6 chains would move; 2 workers in the end\n\t1 would have no owner (now 0)\n" +
		"\trooms-0: all are full\n\t2 could not leave their worker\n\trooms-1: w0\n"
	if got := text.String(); !strings.Contains(got, want) || strings.Contains(got, "all of its copies") {
		t.Errorf("want %q and no reassurance in:\n%s", want, got)
	}
}

// --set-pool must give each value its type, collect lists, and refuse what it cannot read.
func TestPlanPoolFlags(t *testing.T) {
	for words, want := range map[string]string{
		"a/workers-min=3 a/cooldown=5s b/weight=": `{"a":{"cooldown":"5s","workers_min":3},"b":{"weight":null}}`,
		"a/require=zone=x a/require=gpu":          `{"a":{"require":["zone=x","gpu"]}}`,
		"a/weight=1 a/weight=2":                   "null",
		"weight=1":                                "null",
	} {
		change, err := (&changeFlags{setPool: strings.Fields(words)}).change()
		if got, _ := json.Marshal(change.SetPool); string(got) != want || (err != nil) != (want == "null") {
			t.Errorf("%s: got %s, %v", words, got, err)
		}
	}
}
