package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clitest"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/clustercmd"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/internal/testing/golden"
)

// takeovers answers chains:adopt with one chain per page.
type takeovers struct {
	t      *testing.T
	chains []api.AdoptedChain // in order; with a code if the copies differ
	asked  []string
	bodies []string
}

func (o *takeovers) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/v1/status" { // without a quota
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, "{}")
		return
	}
	body, err := io.ReadAll(r.Body)
	var in api.AdoptRequest
	if err == nil {
		err = json.Unmarshal(body, &in)
	}
	if err != nil || r.Method+" "+r.URL.Path != "POST /v1/chains:adopt" {
		o.t.Errorf("%s %s: %v", r.Method, r.URL, err)
	}
	o.asked = append(o.asked, strings.TrimSpace(fmt.Sprintf("%t %s %s", in.DryRun, in.Node, in.After)))
	o.bodies = append(o.bodies, string(body))
	out := api.Adoption{Chains: []api.AdoptedChain{}}
	for _, c := range o.chains {
		switch {
		case c.ID <= string(in.After) || in.Node != "" && !slices.Contains(c.Nodes, string(in.Node)):
			continue
		case len(out.Chains) > 0:
			out.Next = api.NullString(out.Chains[0].ID)
		case in.Node != "" && c.Code != "":
			out.Chains = append(out.Chains, api.AdoptedChain{ID: c.ID, Nodes: []string{string(in.Node)}, Size: c.Size, Desired: 1})
		default:
			out.Chains = append(out.Chains, c)
		}
	}
	if in.DryRun && in.After == "" {
		out.Afterwards = &api.Forecast{Moves: 6, Bytes: 5 << 20, More: true, Causes: []api.ForecastCause{
			{Cause: "repair", Moves: 1, Bytes: 1 << 20, Examples: []api.ForecastMove{{Chain: "b", To: "n3"}}},
			{Cause: "excess", Moves: 3, Examples: []api.ForecastMove{{Chain: "a", From: "n2"}}},
			{Cause: "balance", Moves: 2, Bytes: 4 << 20, Examples: []api.ForecastMove{{Chain: strings.Repeat("x", 80), From: "n1", To: "n3"}, {Chain: "y", From: "n1", To: "n3"}}},
		}}
	}
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(out); err != nil {
		o.t.Error(err)
	}
}

// The command must show the chains of all pages before it adopts any, with conflicts and
// with chains that are left out. Only without --dry-run are those an error.
func TestAdopt(t *testing.T) {
	differ := api.NullString(api.CopiesDiffer)
	equal := []api.AdoptedChain{{ID: "a", Nodes: []string{"n1", "n2"}, Size: 1 << 30, Desired: 2}, {ID: "b", Nodes: []string{"n2"}, Size: 1 << 20, Desired: 1}}
	odd := []api.AdoptedChain{
		{ID: "c", Nodes: []string{"n1", "n3"}, Size: 10, Code: differ},
		{ID: "d" + strings.Repeat("d", 90), Nodes: []string{"n2", "n3"}, Size: 10, Code: differ},
	}
	databases := []api.AdoptedChain{
		{ID: "old", Nodes: []string{"n1", "n2"}, Desired: 2, Acks: new(1)},
		{
			ID: "shop", Nodes: []string{"n1", "n2"}, Desired: 3, Acks: new(2),
			Spec:     &api.Spec{Desired: new(3), Acks: new(2), Labels: map[string]string{"port": "6410"}},
			Warnings: []string{"chain new has port 6410 on node n1, too"},
		},
	}
	var text strings.Builder
	all := slices.Concat(equal, odd)
	for _, c := range []struct {
		args                        string
		chains                      []api.AdoptedChain
		code                        int
		refused, conflicts, adopted int
		asked                       []string // dry_run, node and after of each request
	}{
		{"--dry-run --prefix t --desired 2", all, kit.ExitDone, 2, 0, 0, []string{"true", "true  a", "true  b", "true  c"}},
		{
			"--reason why", all, kit.ExitRefused, 2, 0, 2,
			[]string{"true", "true  a", "true  b", "true  c", "false", "false  a", "false  b", "false  c"},
		},
		{
			"--node n1", all, kit.ExitDone, 0, 1, 2,
			[]string{"true n1", "true n1 a", "true", "true  a", "true  b", "true  c", "false n1", "false n1 a"},
		},
		{"--dry-run", odd, kit.ExitDone, 2, 0, 0, []string{"true", "true  c"}},
		{"", odd[1:], kit.ExitRefused, 1, 0, 0, []string{"true"}},
		{"", nil, kit.ExitDone, 0, 0, 0, []string{"true"}},
		{"--node n3 --prefix odd-", nil, kit.ExitDone, 0, 0, 0, []string{"true n3"}},
		{"--dry-run", databases, kit.ExitDone, 0, 0, 0, []string{"true", "true  old"}},
	} {
		o := &takeovers{t: t, chains: c.chains}
		server := httptest.NewServer(o)
		args := append([]string{"chain", "adopt"}, strings.Fields(c.args)...)
		r := execute(t, []string{"HOLDFAST_ADDR=" + server.URL}, "", args...)
		if diff := cmp.Diff(c.asked, o.asked); diff != "" || r.code != c.code {
			t.Errorf("%q: exit %d, want %d\n%s", c.args, r.code, c.code, diff)
		}
		clitest.Fits(t, r.out+r.err)
		fmt.Fprintf(&text, "$ holdfast %s\n> %s\n%s! %s\n", strings.Join(args, " "), o.bodies[len(o.bodies)-1], r.out, r.err)

		var sum clustercmd.Adoption
		r = execute(t, []string{"HOLDFAST_ADDR=" + server.URL}, "", append(args, "-o", "json")...)
		if err := json.Unmarshal([]byte(r.out), &sum); err != nil || r.code != c.code {
			t.Errorf("-o json: exit %d, %v: %s", r.code, err, r.out)
		}
		if len(sum.Refused) != c.refused || len(sum.Conflicts) != c.conflicts || sum.Adopted != c.adopted {
			t.Errorf("%q -o json: %s", c.args, r.out)
		}
		server.Close()
	}
	golden.Compare(t, *update, "adopt.txt", text.String())
}
