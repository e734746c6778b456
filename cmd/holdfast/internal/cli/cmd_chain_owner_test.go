package cli

import (
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// primaryOn returns a chain with acks. serving is nil if the node that answers does not know.
func primaryOn(node string, serving *bool) api.Chain {
	c := ownedBy(node, 57, "active")
	c.Spec.Acks, c.Replication = ptr(1), &api.Replication{Members: []string{node}, Serving: serving}
	return c
}

// chain owner must print nothing but an address that serves, and else fail with the reason on stderr.
func TestChainOwner(t *testing.T) {
	vacant, plain, worker := ownedBy("", 0, ""), ownedBy("", 0, ""), ownedBy("rooms:7", 57, "active")
	vacant.Owner, vacant.Vacant, plain.Owner = nil, &api.Vacancy{Why: "it waits for the seal of n2"}, nil
	worker.Spec.Pool, worker.Owner.Address = "rooms", ""
	c := newCluster(t, map[string]any{
		"GET /v1/chains/web": ownedBy("n1", 57, "active"), "GET /v1/chains/vacant": vacant, "GET /v1/chains/plain": plain,
		"GET /v1/chains/worker": worker, "GET /v1/chains/serves": primaryOn("n1", ptr(true)),
		"GET /v1/chains/new": primaryOn("n1", ptr(false)), "GET /v1/chains/stale": primaryOn("n1", nil),
	})
	for _, test := range []struct {
		args, out, err string
		code           int
	}{
		{"web", "10.0.0.1:9000\n", "", kit.ExitDone},
		{"serves", "10.0.0.1:9000\n", "", kit.ExitDone},
		{"stale", "10.0.0.1:9000\n", "", kit.ExitDone},
		{"new", "", "does not let clients in", kit.ExitFailed},
		{"vacant", "", "has no owner: it waits for the seal of n2", kit.ExitFailed},
		{"vacant --wait 1ms -o json", "", "has no owner", kit.ExitFailed},
		{"plain --wait 1h", "", "needs no owner", kit.ExitRefused},
		{"worker", "", "worker rooms:7 owns chain web, but has no address", kit.ExitFailed},
		{"web --wait -1s", "", "--wait: -1s is negative", kit.ExitUsage},
	} {
		r := execute(t, c.environ(), "", strings.Fields("chain owner "+test.args)...)
		if r.code != test.code || r.out != test.out || !strings.Contains(r.err, test.err) || (r.err == "") != (test.err == "") {
			t.Errorf("%s: exit %d, %q, %q; want %+v", test.args, r.code, r.out, r.err, test)
		}
	}
	if r := execute(t, c.environ(), "", "chain", "owner", "web", "-o", "json"); !strings.Contains(r.out, `"address":"10.0.0.1:9000"`) {
		t.Errorf("-o json prints %q", r.out)
	}
}

// With --wait, chain owner must ask until the primary serves.
func TestChainOwnerWaits(t *testing.T) {
	c := newCluster(t, map[string]any{"GET /v1/chains/web": primaryOn("n1", ptr(false))})
	c.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.serve(w, r)
		c.answers["GET /v1/chains/web"] = primaryOn("n1", ptr(true))
	})
	if r := execute(t, c.environ(), "", "chain", "owner", "web", "--wait", "1h"); r.code != kit.ExitDone ||
		r.out != "10.0.0.1:9000\n" {
		t.Errorf("exit %d, %q, %q", r.code, r.out, r.err)
	}
}

// chain show must say next to the owner that its node is dead.
func TestChainShowMarksDeadOwner(t *testing.T) {
	for owner, want := range map[string]string{"n1": "token 57\n", "n2": "token 57; the node is dead\n"} {
		answers, dead := exampleAnswers(), exampleNode()
		dead.ID, dead.State = "n2", "dead"
		answers["GET /v1/chains/web"], answers["GET /v1/nodes/n2"] = ownedBy(owner, 57, "active"), dead
		if r := execute(t, newCluster(t, answers).environ(), "", "chain", "show", "web"); !strings.Contains(r.out, want) {
			t.Errorf("owner %s: want %q in:\n%s%s", owner, want, r.out, r.err)
		}
	}
}
