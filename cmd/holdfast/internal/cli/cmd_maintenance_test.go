package cli

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/testing/golden"
)

func exampleBlockers() []api.StopBlocker {
	return []api.StopBlocker{
		{Code: api.NoQuorum, Text: "1 of 3 voters would be left, and 2 are needed to change anything"},
		{Code: api.BelowMinReady, Chain: "web", Text: "chain web would have only 1 of the 2 live copies that it needs"},
	}
}

func maintained() api.Node {
	n := exampleNode()
	n.Eligibility, n.Maintenance = "maintenance", &api.Maintenance{Until: seconds(3725 + 840), Reason: "new kernel"}
	return n
}

// Nodes without a zone stop one at a time, so the advice must not assume that the cluster has zones.
func TestCanStopAdviceNeedsNoZones(t *testing.T) {
	answers := exampleAnswers()
	answers["GET /v1/nodes/n1/can-stop"] = api.CanStop{Blockers: []api.StopBlocker{{Code: api.OtherZone}}}
	cluster := newCluster(t, answers)
	for line, want := range map[string]string{
		"node can-stop n1":    "stop one node at a time; to end a maintenance",
		"node can-stop n1 n2": "stop one node at a time, or only nodes",
	} {
		r := execute(t, cluster.environ(), "", strings.Fields(line)...)
		if r.code != kit.ExitRefused || !strings.Contains(r.out, want) {
			t.Errorf("holdfast %s: exit %d, want a refusal with %q:\n%s%s", line, r.code, want, r.out, r.err)
		}
	}
}

// The commands about planned stops must send the expected requests, and explain a refusal.
func TestMaintenance(t *testing.T) {
	answers := exampleAnswers()
	answers["GET /v1/nodes"] = api.NodeList{Nodes: []api.Node{maintained()}}
	answers["GET /v1/nodes/n1"] = maintained()
	answers["GET /v1/nodes/n1/can-stop"] = api.CanStop{OK: true, VotersLeft: 2, ReadOnlyTotal: 1, ReadOnly: []api.StopBlocker{{Code: api.TooFewHolders, Chain: "web", Text: "chain web cannot take uploads meanwhile"}}}
	answers["GET /v1/nodes/n2/can-stop"] = api.CanStop{Blockers: exampleBlockers(), BlockersTotal: 41_230, VotersLeft: 1}
	answers["POST /v1/nodes/n1/maintenance"] = maintained()
	answers["DELETE /v1/nodes/n1/maintenance"] = exampleNode()
	refusal := api.NewProblem(api.CannotStop, "node n2 may not stop now: 1 of 3 voters would be left")
	refusal.Blockers = exampleBlockers()
	answers["POST /v1/nodes/n2/maintenance"] = refusal
	drained := maintained()
	drained.ID, drained.Eligibility = "n3", "draining"
	answers["GET /v1/nodes/n3"] = drained
	answers["GET /v1/chains/web"] = api.Chain{ID: "web", Health: "under", Holders: []api.Holder{{Node: "n1", Phase: "ready"}}}
	var all strings.Builder
	for _, c := range []struct {
		line string
		code int
	}{
		{"chain show web", kit.ExitDone}, // the copy is not replaced
		{"node show n3", kit.ExitDone},
		{"node list", kit.ExitDone},
		{"node show n1", kit.ExitDone},
		{"node can-stop n1", kit.ExitDone},
		{"node can-stop n2", kit.ExitRefused},
		{"node maintenance n1 --reason why", kit.ExitDone},
		{"node maintenance n2 --for 1h", kit.ExitRefused},
		{"node maintenance n1 --end --reason why", kit.ExitDone},
		{"node maintenance n1 --end --for 1h", kit.ExitUsage},
		{"node maintenance n1 --for 0s", kit.ExitUsage},
	} {
		cluster := newCluster(t, answers)
		r := execute(t, cluster.environ(), "", strings.Fields(c.line)...)
		if r.code != c.code {
			t.Errorf("holdfast %s: exit %d, want %d: %s", c.line, r.code, c.code, r.err)
		}
		all.WriteString("$ holdfast " + c.line + "\n")
		for _, asked := range cluster.asked {
			all.WriteString("> " + asked + "\n")
		}
		clitest.Fits(t, r.out)
		all.WriteString(r.out)
		if r.err != "" {
			all.WriteString("! " + r.err)
		}
		all.WriteString("\n")
	}
	golden.Compare(t, *update, "maintenance.txt", all.String())
}

// With --wait, maintenance must be tried again until it is allowed. With --end --wait, a node
// is back only when its process has answered the leader since the command began: the leader may
// not know yet that the old process has stopped.
func TestMaintenanceWaits(t *testing.T) {
	refusal := api.NewProblem(api.CannotStop, "no")
	refusal.Blockers = exampleBlockers()
	node := exampleNode()
	node.Confirmed = true
	peers := func(contact time.Duration) api.RaftState {
		return api.RaftState{Servers: []api.RaftServer{{Node: "n1", LastContact: ptr(api.Seconds(contact))}}}
	}
	logAt := func(index uint64) api.RaftState {
		state := peers(0)
		state.CommitIndex = 9
		state.Servers[0].Match = &index
		return state
	}
	lagging := node
	lagging.Behind = "in chain db, n1 lags by 5s"
	for _, x := range []struct {
		args          []string
		request       string
		first, second any
		waits         string
	}{
		{nil, "POST /v1/nodes/n1/maintenance", refusal, node, "waiting: 1 of 3 voters would be left"},
		{[]string{"--end"}, "GET /v1/raft", peers(time.Hour), peers(0), "waiting: node n1 has not answered the leader yet"},
		{[]string{"--end"}, "GET /v1/raft", logAt(8), logAt(9), "waiting: node n1 is catching up"},
		{[]string{"--end"}, "GET /v1/nodes/n1", lagging, node, "n1 lags by 5s"},
	} {
		c := newCluster(t, map[string]any{
			"GET /v1/nodes/n1": node, "DELETE /v1/nodes/n1/maintenance": node, "GET /v1/raft": peers(0),
		})
		c.answers[x.request] = x.first
		asked := 0
		c.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method+" "+r.URL.Path == x.request {
				if asked++; asked == 2 {
					c.answers[x.request] = x.second
				}
			}
			c.serve(w, r)
		})
		r := execute(t, c.environ(), "", append([]string{"node", "maintenance", "n1", "--wait"}, x.args...)...)
		if r.code != kit.ExitDone || asked != 2 || !strings.Contains(r.err, x.waits) {
			t.Errorf("%v: exit %d after %d requests, %q", x.args, r.code, asked, r.err)
		}
	}
}

// A command that takes primaries from a node names what they lose, once. The cluster forgets it at the hand-over.
func TestLossesAreNamed(t *testing.T) {
	const loss = "chain db loses its primary on node n1, and with it what is not replicated: logical slot s"
	for _, line := range []string{"node maintenance n1", "node maintenance n1 --wait", "node drain n1"} {
		for _, notes := range [][]string{{loss}, nil} {
			owner := exampleNode()
			owner.Owners = 1
			drained := exampleNode()
			drained.Eligibility = "draining"
			answers := exampleAnswers()
			answers["GET /v1/nodes/n1"] = owner
			answers["GET /v1/nodes/n1/can-stop"] = api.CanStop{OK: true, Notes: notes}
			answers["GET /v1/nodes/n1/drain"] = api.DrainForecast{}
			answers["POST /v1/nodes/n1/maintenance"] = maintained()
			answers["POST /v1/nodes/n1/drain"] = drained
			c := newCluster(t, answers)
			c.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodPost && strings.HasSuffix(line, "--wait") {
					c.answers["GET /v1/nodes/n1/can-stop"] = api.CanStop{OK: true}
				}
				c.serve(w, r)
			})
			r := execute(t, c.environ(), "", strings.Fields(line)...)
			if r.code != kit.ExitDone || strings.Count(r.out, "note: ") != len(notes) ||
				strings.Count(r.out, "not replicated") != len(notes) {
				t.Errorf("holdfast %s with the notes %q: exit %d:\n%s%s", line, notes, r.code, r.out, r.err)
			}
		}
	}
}
