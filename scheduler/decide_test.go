package scheduler_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/internal/scene"
)

// read builds a scene and a table of scores from text: the lines that package scene
// supports, and "score c1 a=0.4 …".
func read(t *testing.T, text string) (*scene.Scene, table) {
	t.Helper()
	s := scene.New()
	scores := table{}
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) < 2 || words[0] != "score" {
			if err := s.Line(strings.TrimSpace(line)); err != nil {
				t.Fatal(err)
			}
			continue
		}
		chain := placement.ChainID(words[1])
		for _, w := range words[2:] {
			node, value, _ := strings.Cut(w, "=")
			f, err := strconv.ParseFloat(value, 64)
			if err != nil {
				t.Fatal(err)
			}
			scores[pair{chain, placement.NodeID(node)}] = f
		}
	}
	return s, scores
}

// inputOf returns the input of a pass over the scene.
func inputOf(s *scene.Scene, scorer scheduler.PlacementScorer) scheduler.Input {
	return scheduler.Input{View: s.View(), Now: s.Now, Config: s.Config, Scorer: scorer}
}

// drainText formats the progress of a drain, with two lines per stuck copy.
func drainText(p scheduler.DrainProgress) string {
	text := fmt.Sprintf("%d left, %d moving, %d stuck\n", p.Left, p.Moving, p.Stuck)
	for _, c := range p.Examples {
		text += fmt.Sprintf("%s: %s\n  %s\n", c.Chain, c.Why, c.Help)
	}
	return text
}

// planText formats a plan, one decision per line.
func planText(p scheduler.Plan) string {
	var b strings.Builder
	for i := range p.Decisions {
		d := &p.Decisions[i]
		fmt.Fprintf(&b, "%s %s %s", d.Kind, d.Cause, d.Chain)
		for _, f := range []struct{ name, value string }{
			{"move", number(uint64(d.Move))},
			{"from", string(d.From)},
			{"to", string(d.To)},
			{"source", string(d.Source)},
			{"mode", string(d.Mode)},
			{"forced", number(uint64(d.Forced))},
		} {
			if f.value != "" {
				fmt.Fprintf(&b, " %s=%s", f.name, f.value)
			}
		}
		fmt.Fprintf(&b, " scores=%v>%v\n  %v\n", d.ScoreFrom, d.ScoreTo, d.Reason)
	}
	if len(p.Decisions) == 0 {
		b.WriteString("nothing\n")
	}
	if p.Wake != placement.Never {
		fmt.Fprintf(&b, "wake %vs\n", p.Wake.Seconds())
	}
	if p.More {
		fmt.Fprintf(&b, "more %+v\n", p.Next)
	}
	return b.String()
}

func number(n uint64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatUint(n, 10)
}

func explanationText(e scheduler.Explanation) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s\n%s\n", e.Action, e.Cause, e.Text)
	for _, g := range e.Gates {
		fmt.Fprintf(&b, "gate %-20s %-5v %s | %s\n", g.Name, g.Pass, g.Value, g.Limit)
	}
	for i, list := range [][]scheduler.NodeRating{e.Holders, e.Candidates} {
		for _, s := range list {
			fmt.Fprintf(&b, "%s %s eligible=%v score=%v", []string{"holder", "candidate"}[i], s.Node, s.Eligible, s.Score)
			if s.Code != placement.Accepted {
				fmt.Fprintf(&b, " code=%s", s.Code)
			}
			b.WriteString("\n")
		}
	}
	for _, w := range e.WouldChange {
		fmt.Fprintf(&b, "would change: %s\n", w)
	}
	return b.String()
}

// Each file in testdata/decide shows what a stage does, and when it does nothing. "scene"
// builds a cluster, "decide" prints its plan, "decide scorer=no" the plan without a scorer,
// "drain node=…" the progress of a drain, and "explain chain=…" the explanation for a chain.
func TestDecideScenes(t *testing.T) {
	datadriven.Walk(t, "testdata/decide", func(t *testing.T, path string) {
		var s *scene.Scene
		var scores table
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "scene":
				s, scores = read(t, d.Input)
				return ""
			case "decide":
				in := inputOf(s, scores.scorer())
				if d.HasArg("scorer") {
					in.Scorer = nil
				}
				if d.HasArg("work") {
					d.ScanArgs(t, "work", &in.Work)
				}
				plan := scheduler.Decide(in)
				if diff := cmp.Diff(plan, scheduler.Decide(in)); diff != "" {
					t.Errorf("the same input gave another plan:\n%s", diff)
				}
				return planText(plan)
			case "drain":
				var id string
				d.ScanArgs(t, "node", &id)
				return drainText(scheduler.ExamineDrain(inputOf(s, scores.scorer()), placement.NodeID(id)))
			case "explain":
				var id string
				d.ScanArgs(t, "chain", &id)
				e, ok := scheduler.Explain(inputOf(s, scores.scorer()), placement.ChainID(id))
				if !ok {
					return "unknown chain\n"
				}
				return explanationText(e)
			}
			t.Fatalf("unknown command %s", d.Cmd)
			return ""
		})
	})
}
