package cli

import (
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// Commands must say what would otherwise surprise the user, within the width of the screen.
func TestWarnings(t *testing.T) {
	n := drainingNode("draining")
	n.Rack, n.Owners, n.NoSpace = "r1", 1, true
	n.Resources, n.UsedResources = map[string]float64{"cpu": 4, "memory": 16 << 30}, map[string]float64{"memory": 17 << 30}
	answers := exampleAnswers()
	status := answers["GET /v1/status"].(api.ClusterStatus)
	status.OverCapacity = []api.Excess{
		{Node: "n1", Resource: "memory", Used: 17 << 30, Capacity: 16 << 30, Advice: "add nodes"},
		{Node: "n2", Resource: "bytes", Used: 3 << 30, Capacity: 2 << 30, Advice: "add nodes"},
	}
	answers["GET /v1/status"], answers["GET /v1/nodes"] = status, api.NodeList{Nodes: []api.Node{n}}
	answers["PATCH /v1/config"] = api.Config{}
	answers["POST /v1/plan"], answers["POST /v1/plan/apply"] = clitest.ExamplePlan(3), api.Done{}
	answers["PUT /v1/chains/mid"] = api.Chain{ID: "mid", Spec: api.Spec{Desired: ptr(1)}, NeedsRoom: "too little cpu"}
	const unknown = "no node has the resource cpus; there are: load, bytes, copies, cpu, memory"
	for _, c := range []struct{ line, want string }{
		{"status", "n1 holds 17GiB of 16GiB memory"},
		{"status", "n2 holds 3.0 GiB of 2.0"},
		{"status", "Add nodes."},
		{"chain create mid", "It has to wait: too little cpu"},
		{"config set balance_resources=cpus", unknown},
		{"plan --set balance_resources=cpu,cpus", unknown},
		{"plan apply 1 --set balance_resources=cpus", unknown},
		{"plan apply 1 --drain n1", "nothing moves until the freeze ends: holdfast thaw"},
		{"node list", "alive, draining, disk full"},
	} {
		r := execute(t, newCluster(t, answers).environ(), "", strings.Fields(c.line)...)
		if r.code != kit.ExitDone || !strings.Contains(r.out+r.err, c.want) {
			t.Errorf("holdfast %s: exit %d, want %q in\n%s%s", c.line, r.code, c.want, r.out, r.err)
		}
		clitest.Fits(t, r.out+r.err)
		t.Log(r.out + r.err)
	}
	if r := execute(t, newCluster(t, answers).environ(), "", "config", "set", "balance_resources=load,cpu,*"); r.err != "" {
		t.Errorf("resources that exist: %s", r.err)
	}
}
