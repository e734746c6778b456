package cli

import (
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// After a drain, a stop is advised only where a running node cannot be removed, and the quorum allows it.
func TestAdviceAfterDrain(t *testing.T) {
	for _, c := range []struct {
		level   int
		mayStop bool
		want    string
	}{
		{8, true, "next: keep its agent running, and run: holdfast node remove n1"},
		{7, true, "next: stop its agent"},
		{7, false, "next: keep it running, as the quorum needs it"},
	} {
		fake := newCluster(t, map[string]any{
			"GET /v1/nodes/n1":          api.Node{ID: "n1", State: api.NodeAlive, Eligibility: "drained", Voter: true},
			"GET /v1/nodes/n1/can-stop": api.CanStop{OK: c.mayStop},
			"GET /v1/status":            api.ClusterStatus{Cluster: api.Cluster{FeatureLevel: c.level}},
		})
		if r := execute(t, fake.environ(), "", "node", "drain", "n1"); r.code != kit.ExitDone ||
			!strings.Contains(r.out, c.want) {
			t.Errorf("level %d: exit %d, %q, %q; want %q", c.level, r.code, r.out, r.err, c.want)
		}
	}
}
