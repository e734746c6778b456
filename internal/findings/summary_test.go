package findings

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/testing/golden"
)

// The summary may say that all is well only without findings, and must not reassure without a leader or
// while chains cannot be read. The golden file has the sentences.
func TestSummarize(t *testing.T) {
	var text strings.Builder
	for _, c := range append(nodeExamples(), chainExamples()...) {
		in := well(c.nodes)
		c.change(in, in.Status)
		in.Status.Findings = Of(in)
		var briefs []api.NodeBrief
		for _, n := range in.Nodes {
			briefs = append(briefs, api.NodeBrief{ID: n.ID, State: n.State, CanStop: true})
		}
		s := Summarize(in, briefs, &Singles{})
		if (s.Headline.Title == "All is well.") != (c.kinds == "") {
			t.Errorf("%s: the headline is %+v", c.name, s.Headline)
		}
		bad := in.Status.Leader == nil || in.has("chains-unavailable")
		if bad && (strings.HasPrefix(s.Safe.Title, "Yes") || strings.Contains(s.Stop.Detail, "would keep")) {
			t.Errorf("%s: %+v", c.name, s)
		}
		if bad || c.kinds == "" || s.Safe.Severity+s.Doing.Severity != "" {
			fmt.Fprintf(&text, "== %s\n", c.name)
			for _, a := range []api.Statement{s.Safe, s.Stop, s.Doing} {
				fmt.Fprintln(&text, join(string(a.Severity), a.Title, a.Detail))
			}
		}
	}
	golden.Compare(t, *update, "summaries.txt", text.String())
}

// The end of a repair is also told while a copy waits below the floor.
func TestRepairedBesideLowCopy(t *testing.T) {
	in := well(5)
	in.Nodes[4].State = "dead"
	in.Status.Balance = &api.Balance{
		BelowFloor: 1, WaitFor: map[string]int{"cooldown": 1}, Lowest: &api.LowCopy{Chain: "web", Node: "n2", Score: 0.2},
	}
	const want = "Every chain has all its copies again. 1 copy is below the floor"
	if got := Summarize(in, nil, &Singles{}).Doing; got.Title != "Waiting." || !strings.HasPrefix(got.Detail, want) {
		t.Errorf("the summary says %+v", got)
	}
}
