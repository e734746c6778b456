package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// Without a terminal, top must print one picture and end.
func TestTopPiped(t *testing.T) {
	c := newCluster(t, map[string]any{
		"GET /v1/overview": api.Overview{
			Time:   time.Now(),
			Status: api.ClusterStatus{Cluster: api.Cluster{Name: "lab"}, Node: "n1", Leader: &api.Leader{Node: "n1"}, Voters: []string{"n1"}},
			Nodes:  []api.NodeBrief{{ID: "n1", Zone: "a", State: "alive", Eligibility: "eligible", Voter: true}},
		},
		"GET /v1/chains":    api.ChainList{Chains: []api.Chain{exampleChain()}},
		"GET /v1/config":    api.Config{},
		"GET /v1/decisions": api.DecisionList{},
		"GET /v1/audit":     api.ActList{},
		"GET /v1/history":   api.Story{},
	})
	r := execute(t, c.environ(), "", "top")
	if r.code != kit.ExitDone || !strings.Contains(r.out, "lab") ||
		!strings.Contains(r.out, "n1    leads") || strings.Contains(r.out, "\x1b") {
		t.Errorf("exit %d, %q, %s", r.code, r.err, r.out)
	}
	if r := execute(t, c.environ(), "", "top", "-o", "json"); r.code != kit.ExitUsage ||
		!strings.Contains(r.err, "holdfast status -o json") {
		t.Errorf("-o json: exit %d, %q", r.code, r.err)
	}
}
