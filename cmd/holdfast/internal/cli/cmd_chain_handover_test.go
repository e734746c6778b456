package cli

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/testing/golden"
)

// took is the real duration of a hand-over.
var took = regexp.MustCompile(`which took \S+`)

// ownedBy returns a chain that a node owns.
func ownedBy(node string, token uint64, state string) api.Chain {
	c := exampleChain()
	c.Health, c.Moves, c.Quarantine, c.Spec.Owned = "healthy", nil, nil, ptr(true)
	c.Owner = &api.Owner{Node: node, Address: "10.0.0.1:9000", Token: token, Since: seconds(3600), State: state}
	return c
}

// The commands must show who owns what, hand chains over, and say why a chain has no owner.
func TestOwners(t *testing.T) {
	vacant := ownedBy("", 0, "")
	vacant.ID, vacant.Owner, vacant.Vacant = "idle", nil, &api.Vacancy{Since: seconds(3715), Why: "no node with a live copy runs a service that can own it"}
	node := exampleNode()
	node.Owners = 12
	last := api.Decision{Chain: "web", Kind: "hand-over", Cause: "owner", From: "n1", To: "n2", Reason: "operator: n1 is slow", Verdict: "accepted", WallTime: time.Date(2031, 2, 3, 4, 5, 6, 0, time.UTC)}
	granted := last
	granted.Kind, granted.From, granted.Reason = "grant", "", "successor"
	act := api.ActRecord{
		Actor: "ann", Reason: "n1 is slow", Act: "hand-over", Target: "web", WallTime: last.WallTime,
		Before: map[string]any{"owner": "n1"}, After: map[string]any{"owner": "n2"},
	}
	var all strings.Builder
	for _, line := range []string{
		"status", "nodes", "node show n1", "node maintenance n1 --reason why",
		"chain list", "chain list --owner n1", "chain list --vacant", "chain show web", "chain show idle", "chain explain web", "chain explain idle --node n1",
		"chain handover web --reason why", "chain handover web --to n3", "decisions --cause owner", "audit",
	} {
		answers := exampleAnswers()
		status := answers["GET /v1/status"].(api.ClusterStatus)
		status.Owned = api.OwnedCounts{Total: 40, Vacant: 2, Down: []string{"n2"}, Stuck: []string{"n3"}}
		answers["GET /v1/status"] = status
		answers["GET /v1/nodes"], answers["GET /v1/nodes/n1"] = api.NodeList{Nodes: []api.Node{node, {ID: "n2"}}}, node
		answers["POST /v1/nodes/n1/maintenance"] = node
		answers["GET /v1/nodes/n1/can-stop"] = api.CanStop{OK: true, Notes: []string{"pool rooms may lose all its workers"}}
		answers["GET /v1/chains"] = api.ChainList{Chains: []api.Chain{ownedBy("n1", 57, "active"), vacant, {ID: "x", Health: "healthy"}}}
		answers["GET /v1/chains/web"], answers["GET /v1/chains/idle"] = ownedBy("n1", 57, "active"), vacant
		answers["GET /v1/chains/web/explain"] = api.Explanation{Chain: "web", Action: "none", Text: "all copies are on nodes that suit them", Owner: ownedBy("n1", 57, "yielding").Owner}
		answers["GET /v1/chains/idle/explain"] = api.Explanation{Chain: "idle", Action: "none", Text: "all copies are on nodes that suit them", Vacant: vacant.Vacant}
		answers["POST /v1/chains/web/handover"] = ownedBy("n1", 57, "yielding")
		answers["GET /v1/decisions"] = api.DecisionList{Decisions: []api.Decision{granted, last}}
		answers["GET /v1/audit"] = api.ActList{Acts: []api.ActRecord{act}}
		c := newCluster(t, answers)
		c.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			c.serve(w, r)
			if r.Method == http.MethodPost { // the next look sees the new owner
				c.answers["GET /v1/chains/web"] = ownedBy("n2", 99, "active")
			}
		})
		r := execute(t, c.environ(), "", strings.Fields(line)...)
		if r.code != kit.ExitDone || r.err != "" {
			t.Errorf("holdfast %s: exit %d, %s", line, r.code, r.err)
		}
		clitest.Fits(t, r.out)
		all.WriteString("$ holdfast " + line + "\n")
		for _, asked := range c.asked {
			all.WriteString("> " + asked + "\n")
		}
		all.WriteString(took.ReplaceAllString(r.out, "which took TIME") + "\n")
	}
	golden.Compare(t, *update, "owners.txt", all.String())
}

// A chain that returns to its old owner was not handed over.
func TestHandOverFails(t *testing.T) {
	c := newCluster(t, exampleAnswers())
	c.answers["GET /v1/chains/web"], c.answers["POST /v1/chains/web/handover"] = ownedBy("n1", 57, "active"), ownedBy("n1", 57, "yielding")
	c.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.serve(w, r)
		if r.Method == http.MethodPost {
			c.answers["GET /v1/chains/web"] = ownedBy("n1", 58, "active")
		}
	})
	r := execute(t, c.environ(), "", "chain", "handover", "web")
	if r.code != kit.ExitFailed || !strings.Contains(r.err, "node n1 owns chain web again") {
		t.Errorf("exit %d, %q, %q", r.code, r.out, r.err)
	}
}

// With --wait, maintenance and drain must also wait until the node owns nothing.
func TestWaitsForOwners(t *testing.T) {
	for _, cmd := range []string{"maintenance", "drain"} {
		busy, free := drainingNode("drained"), drainingNode("drained")
		busy.Owners = 2
		c := newCluster(t, map[string]any{"GET /v1/nodes/n1": busy, "POST /v1/nodes/n1/maintenance": busy, "GET /v1/config": api.Config{}})
		looks := 0
		c.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method+" "+r.URL.Path == "GET /v1/nodes/n1" {
				if looks++; looks == 3 {
					c.answers["GET /v1/nodes/n1"] = free
				}
			}
			c.serve(w, r)
		})
		r := execute(t, c.environ(), "", "node", cmd, "n1", "--wait")
		if r.code != kit.ExitDone || looks != 3 || !strings.Contains(r.err, "waiting: node n1 is handing over 2 chains") {
			t.Errorf("%s: exit %d after %d looks, %q, %q", cmd, r.code, looks, r.out, r.err)
		}
	}
}

// The token must reach the cluster with the content.
func TestPutWithToken(t *testing.T) {
	c := newCluster(t, map[string]any{"GET /v1/chains/web": exampleChain(), "PUT /v1/chains/web/content": api.ContentPut{Size: 3}})
	token := ""
	c.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token += r.Header.Get(api.HeaderOwnerToken)
		c.serve(w, r)
	})
	if r := execute(t, c.environ(), "new", "content", "put", "web", "-", "--token", "57"); r.code != kit.ExitDone ||
		token != "57" {
		t.Errorf("exit %d, token %q, %q", r.code, token, r.err)
	}
}

// A command that may give one database another primary names what only the present one has.
func TestChangeOfPrimaryNamesLosses(t *testing.T) {
	const slot = "not replicated: logical slot s; the archive is late"
	for _, test := range []struct {
		line, warning string
		named         bool
	}{
		{"chain handover web", slot, true},
		{"chain handover web", "the archive is late", false},
		{"chain move web --from n1", slot, true},
		{"chain move web --to n4", slot, true},
		{"chain move web --from n2", slot, false},
	} {
		database := ownedBy("n1", 57, "active")
		database.Replication = &api.Replication{Copies: []api.CopyStand{
			{Node: "n1", Role: "primary", Warning: api.NullString(test.warning)},
			{Node: "n2", Role: "replica", Warning: api.NullString(test.warning)},
		}}
		c := newCluster(t, exampleAnswers())
		c.answers["GET /v1/chains/web"] = database
		c.answers["POST /v1/chains/web/handover"] = ownedBy("n2", 99, "active")
		c.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				c.answers["GET /v1/chains/web"] = ownedBy("n2", 99, "active")
			}
			c.serve(w, r)
		})
		r := execute(t, c.environ(), "", strings.Fields(test.line)...)
		named := strings.Contains(r.out, "not replicated: logical slot s\n")
		if r.code != kit.ExitDone || named != test.named || strings.Contains(r.out, "archive") {
			t.Errorf("%+v: exit %d:\n%s%s", test, r.code, r.out, r.err)
		}
	}
}
