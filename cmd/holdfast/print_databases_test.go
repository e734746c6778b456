package main

import (
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
)

// Answers about databases must fit the line with whole tokens, and suggest no lack of data or of copies.
func TestAnswersAboutDatabases(t *testing.T) {
	chain := withAcks()
	chain.Holders = []api.Holder{{Node: "n1", Phase: "pulling"}, {Node: "n2", Phase: "pulling"}}
	answers := exampleAnswers()
	answers["GET /v1/chains"] = api.ChainList{Chains: []api.Chain{chain}}
	answers["GET /v1/chains/db/versions"] = api.VersionList{Chain: "db", Exists: true}
	answers["GET /v1/nodes/n1/can-stop"] = api.CanStop{Blockers: []api.StopBlocker{{Code: api.BelowMinReady}}}
	cluster := newCluster(t, answers)
	for _, c := range []struct{ line, want, not string }{
		{"chain list", "1790000000000000", "…"},
		{"chain versions db", "no others", "none"},
		{"node can-stop n1 n2", "fewer nodes", "missing copies"},
	} {
		r := execute(t, cluster.environ(), "", strings.Fields(c.line)...)
		fits(t, r.out)
		if !strings.Contains(r.out, c.want) || strings.Contains(r.out, c.not) {
			t.Errorf("holdfast %s:\n%s%s", c.line, r.out, r.err)
		}
	}
}
