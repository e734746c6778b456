package main

import (
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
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
		p := examplePlan(3)
		p.Service = &service
		p.NoQuorum = service.WhyNoQuorum != ""
		var text strings.Builder
		writePlan(&text, &p, false)
		if got := text.String(); !strings.Contains(got, want) || strings.Contains(got, "all of its copies") {
			t.Errorf("want %q and no reassurance in:\n%s", want, got)
		}
	}
}
