package server

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
)

// R2, R6: a plan must say whether a database takes writes, from its copies as they are, and promise no
// repair without a primary.
func TestPlanOfDatabase(t *testing.T) {
	spare := func(f *replicated) { f.addMachine(9) }
	lags := func(f *replicated) { f.delay("m3", 5*time.Second) }
	empty := func(f *replicated) {
		spare(f)
		f.said["m3"].Position = nil
	}
	announced := func(f *replicated) {
		f.must(&fsm.StartMaintenance{Node: "m3", For: time.Hour, Voters: f.Server.cfg.Leadership.Status().Voters})
	}
	away := func(f *replicated) {
		announced(f)
		f.kill("m3")
	}
	for _, c := range []struct {
		name         string
		acks         int
		prepare      func(*replicated)
		lose         string
		outcome, why string
		moves        int
	}{
		{"a replica", 1, spare, `"m2"`, "", "", 1},
		{"the primary", 1, spare, `"m1"`, api.ServiceFailover, "every confirmed write", 1},
		{"too few seals", 1, spare, `"m1","m2"`, api.ServiceStops, "no primary", 0},
		{"acks 0", 0, lags, `"m1","m2"`, api.ServiceFailover, "may be lost", 0},
		{"both replicas", 1, spare, `"m2","m3"`, api.ServiceRepair, "needs 2 copies", 1},
		{"no spare", 1, lags, `"m2","m3"`, api.ServiceStops, "adapter", 0},
		{"the other lags", 1, lags, `"m2"`, api.ServiceWaits, "m3 lags", 0},
		{"the other is empty", 1, empty, `"m1"`, api.ServiceStops, "lost its data", 0},
		{"the other is in maintenance", 1, away, `"m1"`, api.ServiceWaits, "m3", 0},
		{"a replica, and the other may have stopped", 1, announced, `"m2"`, api.ServiceWaits, "maintenance", 0},
		{"the primary, and a replica may have stopped", 1, announced, `"m1"`, api.ServiceWaits, "no primary", 0},
		{"the quorum", 1, spare, `"n2","n3","m3"`, api.ServiceStops, "quorum", 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newReplicated(t, 3, c.acks)
			c.prepare(f)
			p := askPlan(t, f.Server, `{"lose":[`+c.lose+`]}`)
			var got api.PlanOutcome
			if all := p.Service.Databases.First; len(all) > 0 {
				got = all[0]
			}
			if got.Outcome != c.outcome || !strings.Contains(got.Why, c.why) || p.Moves != c.moves || p.Stopped != "" {
				t.Errorf("got %+v with %d moves, stopped by %q", got, p.Moves, p.Stopped)
			}
		})
	}
}

// A replica that lags stops doing so when it becomes the primary. So the plan must say that writes wait only for
// a new replica.
func TestPlanPromotesReplicaThatLags(t *testing.T) {
	f := newReplicated(t, 2, 1)
	f.addMachine(9)
	f.delay("m2", 5*time.Second)
	all := askPlan(t, f.Server, `{"lose":["m1"]}`).Service.Databases.First
	if len(all) != 1 || all[0].Outcome != api.ServiceRepair || !strings.HasSuffix(all[0].Why, "1 would be left") {
		t.Errorf("got %+v", all)
	}
}

// R1: no forecast may let a copy leave whose chain has no primary.
func TestDrainWithoutPrimaryIsStuck(t *testing.T) {
	f := newReplicated(t, 3, 1)
	f.addMachine(4)
	f.kill("m2")
	f.kill("m1")
	f.vacate()
	p := askPlan(t, f.Server, `{"drain":["m3"]}`)
	if p.Moves > 0 || len(p.Drains) != 1 || len(p.Drains[0].Stuck) != 1 {
		t.Errorf("the plan has %d moves and the drains %+v", p.Moves, p.Drains)
	}
	if d := fetch[api.DrainForecast](t, f.Server, "/v1/nodes/m3/drain"); d.StuckAll != 1 {
		t.Errorf("the forecast is %+v", d)
	}
}

// Nodes that may each stop must be refused together, and one whose replica lags must say so.
func TestCanStopSeveral(t *testing.T) {
	f := newReplicated(t, 3, 1)
	for query, want := range map[string]bool{
		"": true, "?with=m2": true, "?with=m3": false, "?with=m2&with=m3": false,
	} {
		if got := fetch[api.CanStop](t, f.Server, "/v1/nodes/m2/can-stop"+query); got.OK != want {
			t.Errorf("%q: %+v", query, got)
		}
	}
	f.refuses(ask(t, f, http.MethodGet, "/v1/nodes/m2/can-stop?with=m3,m7", ""), api.UnknownNode, "m7")
	f.delay("m3", 5*time.Second)
	if n := fetch[api.Node](t, f.Server, "/v1/nodes/m3"); !strings.Contains(n.Behind, "lags by 5s") {
		t.Errorf("behind: %q", n.Behind)
	}
}

// A plan must not rely on a voter in maintenance, although that still counts as alive.
func TestPlanWithVoterInMaintenance(t *testing.T) {
	f := newReplicated(t, 3, 1)
	f.must(&fsm.StartMaintenance{Node: "n3", For: time.Hour, Voters: f.Server.cfg.Leadership.Status().Voters})
	p := askPlan(t, f.Server, `{"lose":["n2"]}`)
	f.says(string(p.Service.WhyNoQuorum), "n3 is in maintenance")
}
