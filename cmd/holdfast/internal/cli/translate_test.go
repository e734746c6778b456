package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Older servers get new conditions in the stored grammar, and those of the chain as they are.
func TestConditionsForOlderServers(t *testing.T) {
	for _, c := range []struct {
		level      int
		line, want string
	}{
		{8, "create mix --require zone!=a,b", `"require":["zone!=a","zone!=b"]`},
		{8, "create --file - --require zone!=a,b", `"require":["zone!=a","zone!=b"]`},
		{8, "update mix --require zone!=x,y --require disk==ssd", `"require":["zone!=x,y","disk=ssd"]`},
		{8, "create mix --require tags=p,q", `"require":["tags=p,q"]`},
		{8, "create mix --require zone=a,b", "cannot allow several values"},
		{8, `create mix --require tags!="a,b"`, "until every server is upgraded"},
		{placement.QuotaLevel, "create mix --require zone!=a,b", `"require":["zone!=a,b"]`},
	} {
		cluster := newCluster(t, map[string]any{
			"GET /v1/status":     api.ClusterStatus{Cluster: api.Cluster{FeatureLevel: c.level}, State: new(api.StateSize)},
			"GET /v1/nodes":      api.NodeList{Nodes: []api.Node{{ID: "n1", Labels: map[string]string{"tags": "p,q"}}}},
			"GET /v1/chains/mix": api.Chain{ID: "mix", Spec: api.Spec{Require: []string{"zone!=x,y"}}},
		})
		r := execute(t, cluster.environ(), "mix\n", strings.Fields("chain "+c.line)...)
		if got := fmt.Sprint(cluster.asked, strings.Fields(r.err)); !strings.Contains(got, c.want) {
			t.Errorf("level %d, %s: want %s in %s", c.level, c.line, c.want, got)
		}
	}
}

// Numbers of YAML stay numbers, and its quotes keep a version a text and an item whole.
func TestQuotesAndNumbersInSettings(t *testing.T) {
	t.Chdir(t.TempDir())
	startAgent(t, `bootstrap-expect: 1
capability: {a: 100_000, b: 0xff, c: "12.10", d: "12.1", e: "8", f: "1.5GiB", g: 1.10, h: "5G"}
resource: {cpu: 0x10}
label: ["dn=cn=a,dn=b", {x: "a,x=b"}]`).mustLog(t, 0, "starting", "cpu=16",
		`a=100000,b=255,c=\"12.10\",d=\"12.1\",e=8,f=1.5GiB,g=1.10,h=\"5G\"`)
}
