package cli

import (
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
)

// Answers about databases must fit the line, and suggest no lack of data or of copies.
func TestAnswersAboutDatabases(t *testing.T) {
	answers := exampleAnswers()
	answers["GET /v1/chains/db/versions"] = api.VersionList{Chain: "db", Exists: true}
	answers["GET /v1/nodes/n1/can-stop"] = api.CanStop{Blockers: []api.StopBlocker{{Code: api.BelowMinReady}}}
	cluster := newCluster(t, answers)
	for _, c := range []struct{ line, want, not string }{
		{"chain versions db", "no others", "none"},
		{"node can-stop n1 n2", "fewer nodes", "missing copies"},
	} {
		r := execute(t, cluster.environ(), "", strings.Fields(c.line)...)
		clitest.Fits(t, r.out)
		if !strings.Contains(r.out, c.want) || strings.Contains(r.out, c.not) {
			t.Errorf("holdfast %s:\n%s%s", c.line, r.out, r.err)
		}
	}
}
