package cli

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/testing/golden"
)

// troubledPlan returns a plan with every problem and every column.
func troubledPlan() api.Plan {
	p := clitest.ExamplePlan(4)
	p.ID, p.Frozen, p.RestoreGuard, p.NoQuorum, p.OpenMoves, p.OwnerChanges = "", true, true, true, 2, 7
	p.Service = nil // as from an older server
	p.RepairPause, p.Away, p.Returning = ptr(api.Seconds(30*time.Minute)), []string{"n7"}, []string{"n8"}
	p.Nodes[1].After = api.PlanUsage{State: "dead"}
	p.Nodes[3].ID, p.Nodes[3].Before = "new-1", nil
	n := &p.Nodes[2]
	n.ID, n.Resources = "storage-eu-central-1c-17", map[string]float64{"cpu": 32, "memory": 64}
	n.After.Load, n.After.Owned, n.After.Uses = 512.25, 7, map[string]float64{"cpu": 24, "memory": 16}
	chains := func(count int, why func(int) string, obstacles ...api.Obstacle) api.PlanChains {
		out := api.PlanChains{After: count}
		for i := range min(count, 100) {
			out.First = append(out.First, api.PlanChain{Chain: fmt.Sprint("c", i), Why: why(i), Obstacles: obstacles})
		}
		return out
	}
	p.Unavailable = chains(5, func(i int) string { return fmt.Sprint("its only copies are on n", i) })
	p.Short = chains(250, func(int) string { return "2 of 3 copies are live" }, api.Obstacle{Nodes: 1, Why: "the node has no room", Examples: []string{"n3"}})
	p.Exposed, p.Crowded.Before = chains(6, func(int) string { return `all copies are in zone "c"` }), 4
	p.Drains = []api.PlanDrain{{Node: "n1", Left: 5, Stuck: exampleDrain().Stuck}}
	return p
}

// Plans must send their flags, fit the screen with any number of nodes, and print the command that
// applies them.
func TestPlanText(t *testing.T) {
	stopped, idle := clitest.ExamplePlan(3), clitest.ExamplePlan(1000)
	stopped.Stopped, stopped.Drains = "time", []api.PlanDrain{{Node: "n1", Left: 9}}
	idle.ID, idle.Moves, idle.Causes = "", 0, nil
	for i := range idle.Nodes {
		idle.Nodes[i].After = *idle.Nodes[i].Before
	}
	var all strings.Builder
	for _, c := range []struct {
		line   string
		answer any
	}{
		{"plan --drain n1", clitest.ExamplePlan(4)},
		{"plan --drain n1 --drain n2 --weight n3=0.5 --set move_bandwidth=1GiB --set balance_resources=load,* " +
			"--set cooldown=1h", clitest.ExamplePlan(1000)},
		{"plan", idle},
		{"plan --lose n2 --lose-zone b --lose-rack a/r1 --add 1 --like n1 --add 2 --like n3 --bandwidth 1GB", troubledPlan()},
		{"plan --drain n1 --wait 1s --consistency stale", stopped},
		{
			"plan apply " + clitest.ExamplePlanID + " --drain n1 --weight n3=0.5 --set cooldown=1h --reason why",
			api.Done{Revision: 7},
		},
	} {
		cluster := newCluster(t, map[string]any{"POST /v1/plan": c.answer, "POST /v1/plan/apply": c.answer})
		r := execute(t, cluster.environ(), "", strings.Fields(c.line)...)
		if r.code != kit.ExitDone || r.err != "" {
			t.Errorf("holdfast %s: exit %d, %s", c.line, r.code, r.err)
		}
		clitest.Fits(t, r.out)
		fmt.Fprintf(&all, "$ holdfast %s\n> %s\n%s\n", c.line, strings.Join(cluster.asked, "\n> "), r.out)
		want, err := json.Marshal(c.answer)
		if r = execute(t, cluster.environ(), "", append(strings.Fields(c.line), "-o", "json")...); err != nil || r.out != string(want)+"\n" {
			t.Errorf("holdfast %s -o json: %.200s%s", c.line, r.out, r.err)
		}
	}
	golden.Compare(t, *update, "plan.txt", all.String())
}

// Wrong flags must be refused before the cluster is asked.
func TestPlanUsage(t *testing.T) {
	for line, want := range map[string]string{
		"plan n1":                                  "unknown command",
		"plan --add 2":                             "--add and --like go together",
		"plan --add 0 --like n1":                   "not a number of nodes",
		"plan --drain=":                            "need the name of a node",
		"plan --weight n1":                         "not NODE=WEIGHT",
		"plan --weight n1=NaN":                     "not NODE=WEIGHT",
		"plan --weight n1=1 --weight n1=0":         "given twice",
		"plan --set cooldown":                      "not KEY=VALUE",
		"plan --set moves_max=1 --set moves_max=2": "given twice",
		"plan --wait 0s":                           "not above 0",
		"plan --bandwidth 0":                       "above 0",
		"plan apply --drain n1":                    "ID is missing",
	} {
		c := newCluster(t, nil)
		if r := execute(t, c.environ(), "", strings.Fields(line)...); r.code != kit.ExitUsage ||
			!strings.Contains(r.err, want) || len(c.asked) > 0 {
			t.Errorf("holdfast %s: exit %d, %q; want %q", line, r.code, r.err, want)
		}
	}
}
