package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clustercmd"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// leaderless returns the node n1, which knows no leader and answers only stale reads, like a server
// that sends no findings. The other voters have the address others.
func leaderless(t *testing.T, others string, heard ...string) *fakeCluster {
	t.Helper()
	answers := exampleAnswers()
	c := newCluster(t, answers)
	nodes := []api.Node{exampleNode(), exampleNode(), exampleNode()}
	nodes[0].Addresses.HTTP = c.URL
	nodes[1].ID, nodes[1].Addresses.HTTP, nodes[2].ID, nodes[2].Addresses.HTTP = "n2", others, "n3", others
	status := answers["GET /v1/status"].(api.ClusterStatus)
	status.Node, status.Leader, status.Gossip = "n1", nil, &api.Gossip{Alive: append(heard, "n1")}
	answers["GET /v1/status"], answers["GET /v1/nodes"] = status, api.NodeList{Nodes: nodes}
	answers["GET /v1/nodes/n1/can-stop"] = api.CanStop{OK: true}
	c.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("consistency") == api.Stale || r.URL.Path == "/v1/status" && r.URL.RawQuery == "" {
			w.Header().Set(api.HeaderKnownLeader, "false")
			c.serve(w, r)
			return
		}
		w.Header().Set("Content-Type", api.ProblemType)
		w.WriteHeader(http.StatusServiceUnavailable)
		_ = json.NewEncoder(w).Encode(api.NewProblem(api.NoLeader, "none"))
	})
	return c
}

// hangsUp returns the address of a server that closes every connection, as one with a bad certificate does.
func hangsUp(t *testing.T) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	t.Cleanup(s.Close)
	return s.URL
}

// A recovery may be advised only if a majority of the voters is known not to run.
func TestRecoveryIsAdvisedOnlyWhenSafe(t *testing.T) {
	closed := httptest.NewServer(nil)
	for name, c := range map[string]struct {
		cluster *fakeCluster
		advised bool
	}{
		"both refuse connections": {leaderless(t, closed.URL), true},
		"gossip hears one":        {leaderless(t, closed.URL, "n2"), false},
		"both hang up":            {leaderless(t, hangsUp(t)), false},
	} {
		closed.Close() // only now, so that no other server has its port
		r := execute(t, c.cluster.environ(), "", "status", "--timeout", "0s")
		if r.code != kit.ExitFailed || strings.Contains(r.out+r.err, "raft recover") != c.advised ||
			!strings.Contains(r.out, "Nobody leads") {
			t.Errorf("%s: exit %d\n%s%s", name, r.code, r.out, r.err)
		}
	}
}

// Without a leader, a read must say how to do without one, a stale answer must say that it is stale, and
// no stop may be allowed.
func TestReadsWithoutLeader(t *testing.T) {
	c := leaderless(t, hangsUp(t))
	for _, x := range []struct {
		line, want string
		code       int
	}{
		{"chain list", "add --consistency stale", kit.ExitFailed},
		{"node orphans n1", "add --consistency stale", kit.ExitFailed},
		{"node explain n1", "holdfast node show NODE --consistency stale", kit.ExitFailed},
		{"chain list --consistency stale", "knows no leader", kit.ExitDone},
		{"chain show web --consistency stale", "knows no leader", kit.ExitDone},
		{"moves --consistency stale -o json", "knows no leader", kit.ExitDone},
		{"node can-stop n1 --consistency stale", "may not be stopped", kit.ExitRefused},
	} {
		r := execute(t, c.environ(), "", append(strings.Fields(x.line), "--timeout", "0s")...)
		if r.code != x.code || !strings.Contains(r.err, x.want) || strings.Contains(r.out, "may be stopped") {
			t.Errorf("holdfast %s: exit %d, want %d and %q\n%s%s", x.line, r.code, x.code, x.want, r.out, r.err)
		}
	}
}

// Without a leader, can-stop must not advise a stale read, which is a poor basis for stopping a node.
func TestCanStopAdvisesNoStaleRead(t *testing.T) {
	c := leaderless(t, hangsUp(t))
	r := execute(t, c.environ(), "", "node", "can-stop", "n1", "--timeout", "0s")
	if r.code != kit.ExitFailed || !strings.Contains(r.err, "leader") || strings.Contains(r.err, "stale") {
		t.Errorf("exit %d\n%s%s", r.code, r.out, r.err)
	}
}

// Every command that shows a sick or slow node must give the cause.
func TestCausesAreShown(t *testing.T) {
	n := exampleNode()
	n.State, n.Conditions = "sick", []api.Condition{{Kind: "failing", Why: "read-only file system"}, {Kind: "slow-link", Why: "loses packets"}}
	answers := exampleAnswers()
	answers["GET /v1/nodes"], answers["GET /v1/nodes/n1"] = api.NodeList{Nodes: []api.Node{n}}, n
	c := newCluster(t, answers)
	for _, line := range []string{"status", "node list", "node show n1", "chain show web"} {
		r := execute(t, c.environ(), "", strings.Fields(line)...)
		if !strings.Contains(r.out, "read-only file system") || !strings.Contains(r.out, "loses packets") {
			t.Errorf("holdfast %s:\n%s%s", line, r.out, r.err)
		}
		clitest.Fits(t, r.out)
	}
}

// Without a leader, no table calls a chain healthy, also if the server is too old to mark its answer.
func TestNothingIsHealthyWithoutLeader(t *testing.T) {
	c := leaderless(t, hangsUp(t))
	for _, line := range []string{"status", "chain list --consistency stale", "chain show web --consistency stale"} {
		r := execute(t, c.environ(), "", append(strings.Fields(line), "--timeout", "0s")...)
		if strings.Contains(r.out, "healthy") || !strings.Contains(r.out, clustercmd.NotKnown) {
			t.Errorf("holdfast %s:\n%s", line, r.out)
		}
	}
}
