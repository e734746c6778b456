package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
)

// No text of a server reaches the terminal raw, in a table, in JSON or in an error. Content does.
func TestTextStaysText(t *testing.T) {
	const raw, shown = "Zürich\x1b[2J\u009b\u202e\nleader\tn9", `Zürich\u001b[2J\u009b\u202e\nleader\tn9`
	c := newCluster(t, map[string]any{
		"GET /v1/audit":            api.ActList{Acts: []api.ActRecord{{Actor: raw, Reason: raw}}},
		"GET /v1/chains/x":         api.NewProblem(api.Invalid, "%s", raw),
		"GET /v1/chains/x/content": []byte(raw + "\xff"),
	})
	for _, args := range []string{"audit", "audit -o wide", "audit -o json", "chain show x"} {
		r := execute(t, c.environ(), "", strings.Fields(args)...)
		want := shown
		if r.code != kit.ExitDone {
			want, _, _ = strings.Cut(shown, `\n`)
		}
		if all := r.out + r.err; !strings.Contains(all, want) || strings.ContainsAny(all, "\x1b\u009b\u202e\t") {
			t.Errorf("%s: %q", args, all)
		}
	}
	var l api.ActList
	if err := json.Unmarshal([]byte(execute(t, c.environ(), "", "audit", "-o", "json").out), &l); err != nil || l.Acts[0].Reason != raw {
		t.Errorf("the JSON means %+v, %v", l, err)
	}
	if r := execute(t, c.environ(), "", "content", "get", "x"); r.out != raw+"\xff" {
		t.Errorf("content: %q, %s", r.out, r.err)
	}
}

// The audit shows reasons, labels and conditions as they were typed.
func TestAuditAsTyped(t *testing.T) {
	const typed = `R&D "wait" <a\b>`
	c := newCluster(t, map[string]any{"GET /v1/audit": api.ActList{Acts: []api.ActRecord{{
		Reason: typed, After: map[string]any{"labels": map[string]any{"team": typed}, "require": []any{"cores>=8"}},
	}}}})
	r := execute(t, c.environ(), "", "audit")
	want := `labels {team:` + typed + `}, require [cores>=8]; "` + typed + `"`
	if !strings.Contains(strings.Join(strings.Fields(r.out), " "), want) {
		t.Errorf("got %s%s, want %s", r.out, r.err, want)
	}
}

// The commands that set conditions print the warnings of the answer.
func TestWarningsArePrinted(t *testing.T) {
	const warning = "require zone=A matches no node"
	c := newCluster(t, map[string]any{
		"GET /v1/chains/x":      api.Chain{ID: "x"},
		"PUT /v1/chains/x":      api.Chain{ID: "x", Warnings: []string{warning}},
		"POST /v1/chains:batch": api.BatchResults{Results: []api.BatchResult{{ID: "x", Warning: warning}, {ID: "y", Warning: warning}}},
	})
	for _, args := range []string{"create x", "update x", "create --file -"} {
		r := execute(t, c.environ(), "x\ny\n", strings.Fields("chain "+args+" --require zone=A")...)
		if r.code != kit.ExitDone || strings.Count(r.err, "Warning: "+warning) != 1 {
			t.Errorf("%s: %+v", args, r)
		}
	}
}
