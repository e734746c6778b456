package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/testing/golden"
)

// withAcks returns a chain whose primary n1 has one replica that lags, and one that has lost its data.
func withAcks() api.Chain {
	const token = 1_790_000_000_000_000 // as after a restore
	c := api.Chain{ID: "db", Health: "healthy", Spec: api.Spec{Desired: new(3), Acks: new(1)}}
	c.Owner = &api.Owner{Node: "n1", Address: "10.20.30.41:6379", Token: token, Since: seconds(3715), State: "active"}
	c.Replication = &api.Replication{
		Members: []string{"n1", "n2", "n3"}, Serving: new(true),
		NoWrites: "a write needs 1 replica, and 0 can confirm it: n2 lags by 7s, n3 has lost its data",
		Copies: []api.CopyStand{
			{Role: "primary", Position: &api.Position{Token: token, Offset: 900_000}},
			{Role: "replica", Position: &api.Position{Token: token, Offset: 860_000}, Lag: new(uint64(40_000)), LagTime: new(api.Seconds(7e9))},
			{Role: "replica", Trouble: "has lost its data"},
		},
	}
	for i, node := range c.Replication.Members {
		x := &c.Replication.Copies[i]
		x.Node, x.Member, x.Address = node, true, api.NullString(fmt.Sprintf("10.20.30.4%d:6379", i+1))
		c.Holders = append(c.Holders, api.Holder{Node: node, Phase: "ready", Live: true})
	}
	return c
}

// The commands must show positions and lag, call no chain healthy that takes no writes, and grant many
// chains although one is refused.
func TestReplication(t *testing.T) {
	var all strings.Builder
	for _, c := range []struct {
		line string
		code int
	}{
		{"chain show db", kit.ExitDone},
		{"chain list", kit.ExitDone},
		{"chain explain db", kit.ExitDone},
		{"node drain n1", kit.ExitDone},
		{"chain grant db --allow-data-loss --to n1 --reason fire", kit.ExitDone},
		{"chain grant db --allow-data-loss", kit.ExitUsage},
		{"chain grant busy db --allow-data-loss --reason fire", kit.ExitRefused},
	} {
		answers, chain, node := exampleAnswers(), withAcks(), exampleNode()
		const waits = "the primary n1 hands over once a replica has caught up: n2 lags by 7s"
		node.Eligibility, node.Drain = "draining", &api.Drain{Left: 1, Total: 1, Waiting: []api.WaitingCopy{{Chain: "db", Why: waits}}}
		answers["GET /v1/nodes/n1"] = node
		answers["GET /v1/chains/db"], answers["POST /v1/chains/db/grant"] = chain, chain
		answers["POST /v1/chains/busy/grant"] = api.NewProblem(api.StaleDecision, "chain busy is not vacant: node n2 owns it")
		answers["GET /v1/chains"] = api.ChainList{Chains: []api.Chain{chain}}
		answers["GET /v1/chains/db/explain"] = api.Explanation{
			Chain: "db", Action: "none", Text: "a move is open", Owner: chain.Owner,
			Primary: "n1 was granted the chain at position 7/100", Waits: []string{waits},
		}
		cluster := newCluster(t, answers)
		r := execute(t, cluster.environ(), "", strings.Fields(c.line)...)
		if r.code != c.code {
			t.Errorf("holdfast %s: exit %d, %s", c.line, r.code, r.err)
		}
		clitest.Fits(t, r.out)
		fmt.Fprintf(&all, "$ holdfast %s\n", c.line)
		for _, asked := range cluster.asked {
			if strings.HasPrefix(asked, "POST") {
				fmt.Fprintf(&all, "> %s\n", asked)
			}
		}
		all.WriteString(r.err + r.out + "\n")
	}
	golden.Compare(t, *update, "replication.txt", all.String())
}

// A chain that takes no writes must be shown as such, also if it lacks copies. One that will confirm none
// without a copy must be pointed out when it is created.
func TestOutageOfChainThatLacksCopies(t *testing.T) {
	answers, chain := exampleAnswers(), withAcks()
	status, _ := answers["GET /v1/status"].(api.ClusterStatus)
	chain.Health, chain.Spec.Acks = "under", new(2)
	status.Replication = &api.ReplicationStatus{Chains: 3, NoWrites: api.Affected{Chains: 1}}
	answers["GET /v1/chains"], answers["PUT /v1/chains/db"] = api.ChainList{Chains: []api.Chain{chain}}, chain
	answers["GET /v1/status"] = status
	cluster := newCluster(t, answers)
	for line, want := range map[string]string{
		"chain list":               "no writes",
		"status":                   "none in 1 of 3 databases",
		"chain create db --acks 2": "holdfast chain update db --desired 4",
		"chain create db --acks 1": "It confirms no writes while one of them is down",
	} {
		r := execute(t, cluster.environ(), "", strings.Fields(line)...)
		if !strings.Contains(r.out+r.err, want) {
			t.Errorf("holdfast %s lacks %q:\n%s%s", line, want, r.out, r.err)
		}
	}
}

// A grant must print the warnings of its answer.
func TestGrantWarns(t *testing.T) {
	chain := withAcks()
	chain.Warnings = []string{"an empty copy"}
	answers := exampleAnswers()
	answers["POST /v1/chains/db/grant"] = chain
	r := execute(t, newCluster(t, answers).environ(), "", "chain", "grant", "db", "--allow-data-loss", "--reason", "x")
	if !strings.Contains(r.err, chain.Warnings[0]) {
		t.Errorf("got %q and %q", r.out, r.err)
	}
}
