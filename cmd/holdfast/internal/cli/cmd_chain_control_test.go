package cli

import (
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// An error must name what the user typed, and what to do instead. The test provokes refusals
// that name a field of the API, a chain that exists, and a negative number.
func TestErrorsNameWhatWasTyped(t *testing.T) {
	invalid := func(field, text string) *api.Problem { return api.InvalidField(field, "%s", text) }
	for _, c := range []struct {
		command string
		answer  *api.Problem
		want    string
	}{
		{"chain create web --desired 12", invalid("spec.desired", "spec.desired: 12 is not within 1..9"), "--desired: 12 is not within 1..9 (invalid)"},
		{"chain create web --size 1EB", invalid("size_bytes", "size_bytes: too large"), "--size: too large (invalid)"},
		{"chain create web --min-ready 5", invalid("spec.min_ready", "min_ready: 5 is not within 1..desired (3)"), "--min-ready: 5 is not"},
		{"chain create web", invalid("body", "body: something else"), "body: something else (invalid)"},
		{"chain create web", api.NewProblem(api.Exists, "chain web exists already"), "chain web exists already (exists); to change its settings: holdfast chain update web"},
		{"node weight n2 -1", nil, "-1: a negative number is not possible here: holdfast node weight NODE WEIGHT"},
	} {
		r := execute(t, newCluster(t, map[string]any{"PUT /v1/chains/web": c.answer}).environ(), "", strings.Fields(c.command)...)
		if r.code == kit.ExitDone || !strings.HasPrefix(r.err, "holdfast: "+c.want) {
			t.Errorf("%s: exit %d, %q, want %q", c.command, r.code, r.err, c.want)
		}
	}
}
