package cli

import (
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
)

// Raft commands must use the words of the node list and of the user, and a wide status must wrap its findings.
func TestWordsOfRaftAndStatus(t *testing.T) {
	answers := exampleAnswers()
	answers["GET /v1/raft"] = api.RaftState{Servers: []api.RaftServer{{Node: "n4", NonVoter: true}}}
	answers["POST /v1/raft/transfer"] = api.InvalidField("to", "to: node n4 is no voter")
	answers["GET /v1/status"] = api.ClusterStatus{
		Cluster: api.Cluster{ID: "c"}, Node: "n1", Leader: &api.Leader{Node: "n1"},
		Findings: []api.Finding{{Severity: api.SeverityWarning, Cause: strings.Repeat("Long. ", 40)}},
	}
	cluster := newCluster(t, answers)
	if r := execute(t, cluster.environ(), "", "raft", "peers"); !strings.Contains(r.out, "non-voter") {
		t.Errorf("peers: %s%s", r.out, r.err)
	}
	if r := execute(t, cluster.environ(), "", "raft", "transfer", "n4"); !strings.Contains(r.err, "no voter") || strings.Contains(r.err, "to: ") {
		t.Errorf("transfer: %s", r.err)
	}
	r := execute(t, cluster.environ(), "", "status", "-o", "wide")
	if clitest.Fits(t, r.out); strings.Count(r.out, "Long.") != 40 {
		t.Errorf("status: %s%s", r.out, r.err)
	}
}
