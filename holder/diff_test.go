package holder

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/holdfast-cluster/holdfast/placement"
)

// The table lists what Diff starts, removes and reports in each situation. Times are in
// seconds.
func TestDiffTable(t *testing.T) {
	datadriven.RunTest(t, "testdata/diff.txt", func(t *testing.T, td *datadriven.TestData) string {
		now := 0
		if td.HasArg("now") {
			td.ScanArgs(t, "now", &now)
		}
		d := placement.Tasks{EmptyReady: td.HasArg("built-in")}
		var held []Copy
		for line := range strings.Lines(td.Input) {
			words := strings.Fields(line)
			switch words[0] {
			case "task":
				d.List = append(d.List, parseTask(t, words[1:]))
			case "discard":
				d.Discard = append(d.Discard, parseDiscard(t, words[1:]))
			case "keep":
				c := parseCopy(t, words[1:])
				d.Keep = append(d.Keep, placement.Kept{Chain: c.Chain, Epoch: c.Epoch, SHA256: c.SHA256})
			case "held":
				held = append(held, parseCopy(t, words[1:]))
			default:
				t.Fatalf("unknown line %q", line)
			}
		}
		return printPlan(Diff(d, held, at(now)))
	})
}

func at(seconds int) time.Time { return time.Unix(int64(seconds), 0) }

func number(t *testing.T, s string) int {
	t.Helper()
	n, err := strconv.Atoi(s)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// parseDiscard reads: chain epoch [foreign] [to=n sha].
func parseDiscard(t *testing.T, w []string) placement.Discard {
	t.Helper()
	d := placement.Discard{Chain: placement.ChainID(w[0]), Epoch: placement.Epoch(number(t, w[1]))}
	for _, arg := range w[2:] {
		if node, ok := strings.CutPrefix(arg, "to="); ok {
			d.Successor.Node = placement.NodeID(node)
		} else if arg == "foreign" {
			d.Foreign = true
		} else {
			d.SHA256 = arg
		}
	}
	return d
}

// parseTask reads: chain phase epoch [sha/version] [from=n] [first] [settled]
// [after=s] [prove] [to=n].
func parseTask(t *testing.T, w []string) placement.Task {
	t.Helper()
	d := placement.Task{Phase: placement.Pulling}
	for d.Phase.String() != w[1] {
		d.Phase++
	}
	d.Chain, d.Epoch = placement.ChainID(w[0]), placement.Epoch(number(t, w[2]))
	for _, arg := range w[3:] {
		key, value, _ := strings.Cut(arg, "=")
		switch key {
		case "from":
			d.Sources = append(d.Sources, placement.Source{Node: placement.NodeID(value)})
		case "first":
			d.First = true
		case "settled":
			d.Settled = true
		case "after":
			d.DropAfter = at(number(t, value))
		case "prove":
			d.Prove = true
		case "to":
			d.Successors = append(d.Successors, placement.Source{Node: placement.NodeID(value)})
		default:
			sha, version, _ := strings.Cut(arg, "/")
			d.Content = &placement.Content{SHA256: sha, Version: placement.Revision(number(t, version))}
		}
	}
	return d
}

// parseCopy reads: chain epoch [sha] [base=version] [foreign].
func parseCopy(t *testing.T, w []string) Copy {
	t.Helper()
	c := Copy{Chain: placement.ChainID(w[0]), Epoch: placement.Epoch(number(t, w[1]))}
	for _, arg := range w[2:] {
		if base, ok := strings.CutPrefix(arg, "base="); ok {
			c.Staged, c.Base = true, placement.Revision(number(t, base))
			continue
		}
		if arg == "foreign" {
			c.Foreign = true
			continue
		}
		c.SHA256 = arg
	}
	return c
}

func printPlan(p Plan) string {
	var b strings.Builder
	for _, a := range p.Pulls {
		fmt.Fprintf(&b, "pull %s %d %s\n", a.Chain, a.Epoch, orDash(a.SHA256()))
	}
	for _, c := range p.Drops {
		fmt.Fprintf(&b, "drop %s %d %s\n", c.Chain, c.Epoch, orDash(c.SHA256))
	}
	for _, c := range p.Proofs {
		fmt.Fprintf(&b, "drop %s %d %s when %s has proved it\n", c.Chain, c.Epoch, orDash(c.SHA256), c.Successor.Node)
	}
	for _, r := range p.Reports {
		fmt.Fprintf(&b, "report %s %d %s %s\n", r.Chain, r.Epoch, r.Phase, orDash(r.SHA256))
	}
	if !p.Next.IsZero() {
		fmt.Fprintf(&b, "again at %d\n", p.Next.Unix())
	}
	if b.Len() == 0 {
		return "nothing\n"
	}
	return b.String()
}

func orDash(sha string) string {
	if sha == "" {
		return "-"
	}
	return sha
}

// drawSituation draws tasks, discards and copies from few ids, so that they often refer to
// the same copy.
func drawSituation(t *rapid.T) (placement.Tasks, []Copy) {
	shas := rapid.SampledFrom([]string{"", "v1", "v2", "v3"})
	epochs := rapid.Custom(func(t *rapid.T) placement.Epoch { return placement.Epoch(rapid.IntRange(1, 4).Draw(t, "epoch")) })
	chains := rapid.SampledFrom([]placement.ChainID{"a", "b", "c"})
	task := rapid.Custom(func(t *rapid.T) placement.Task {
		d := placement.Task{Phase: rapid.SampledFrom([]placement.Phase{placement.Pulling, placement.Ready, placement.Dropping}).Draw(t, "phase")}
		d.Chain, d.Epoch = chains.Draw(t, "chain"), epochs.Draw(t, "task epoch")
		if sha := shas.Draw(t, "content"); sha != "" {
			d.Content = &placement.Content{SHA256: sha, Version: placement.Revision(rapid.IntRange(1, 4).Draw(t, "version"))}
		}
		if rapid.Bool().Draw(t, "source") {
			d.Sources = []placement.Source{{Node: "n1"}}
		}
		d.First, d.Settled = rapid.Bool().Draw(t, "first"), rapid.Bool().Draw(t, "settled")
		d.Prove = rapid.Bool().Draw(t, "prove")
		if rapid.Bool().Draw(t, "successor") {
			d.Successors = []placement.Source{{Node: "n2"}}
		}
		if rapid.Bool().Draw(t, "grace") {
			d.DropAfter = at(rapid.IntRange(1, 3).Draw(t, "after"))
		}
		return d
	})
	held := rapid.SliceOfNDistinct(rapid.Custom(func(t *rapid.T) Copy {
		c := Copy{Chain: chains.Draw(t, "held chain"), Epoch: epochs.Draw(t, "held epoch"), SHA256: shas.Draw(t, "sha")}
		if c.SHA256 != "" && rapid.Bool().Draw(t, "staged") {
			c.Staged, c.Base = true, placement.Revision(rapid.IntRange(0, 4).Draw(t, "base"))
		}
		c.Foreign = rapid.Bool().Draw(t, "foreign")
		if rapid.IntRange(0, 9).Draw(t, "made by hand") == 0 {
			c.Epoch = 0
		}
		return c
	}), 0, 12, func(c Copy) Copy { c.Staged, c.Base, c.Foreign = false, 0, false; return c }).Draw(t, "held")
	return placement.Tasks{
		List: rapid.SliceOfNDistinct(task, 0, 3, func(d placement.Task) placement.ChainID { return d.Chain }).Draw(t, "tasks"),
		Discard: rapid.SliceOfN(rapid.Custom(func(t *rapid.T) placement.Discard {
			d := placement.Discard{Chain: chains.Draw(t, "discard chain"), Epoch: epochs.Draw(t, "discard epoch"), Foreign: rapid.Bool().Draw(t, "discard foreign")}
			if rapid.Bool().Draw(t, "discard successor") {
				d.Successor, d.SHA256 = placement.Source{Node: "n2"}, shas.Draw(t, "discard content")
			}
			return d
		}), 0, 3).Draw(t, "discards"),
	}, held
}

// S1: a copy is dropped only if a dropping task, a discard, or a newer version that is held
// allows it. The last copy is dropped only after a proof. No pull starts from nothing.
func TestDiffDropsOnlyWhatIsNamed(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d, held := drawSituation(t)
		now := at(rapid.IntRange(0, 4).Draw(t, "now"))
		plan := Diff(d, held, now)
		for _, c := range plan.Drops {
			if !slices.Contains(held, c) {
				t.Fatalf("drops %+v, which is not held", c)
			}
			if !named(d, held, c, now) {
				t.Fatalf("drops %+v, which no rule allows", c)
			}
		}
		for _, p := range plan.Proofs {
			if p.Successor.Node == "" || p.SHA256 == "" || !slices.Contains(held, p.Copy) {
				t.Fatalf("wants an impossible proof: %+v", p)
			}
		}
		for _, a := range plan.Pulls {
			here := slices.ContainsFunc(held, func(c Copy) bool { return c.Chain == a.Chain && c.SHA256 == a.SHA256() })
			if !here && len(a.Sources) == 0 && (!a.First || a.Content != nil) {
				t.Fatalf("pulls %+v from nothing", a)
			}
		}
		if diff := cmp.Diff(plan, Diff(d, held, now)); diff != "" {
			t.Fatalf("a second call returns another plan: %s", diff)
		}
	})
}

// named is a simple version of the three rules.
func named(d placement.Tasks, held []Copy, c Copy, now time.Time) bool {
	var task *placement.Task
	for i := range d.List {
		if d.List[i].Chain == c.Chain {
			task = &d.List[i]
		}
	}
	foreign := c.Foreign || c.Epoch == 0
	// Another cluster may have used the task's epoch for other bytes.
	if task == nil || task.Epoch != c.Epoch || (foreign && c.SHA256 != task.SHA256()) {
		if slices.ContainsFunc(d.Discard, func(x placement.Discard) bool {
			return x.Chain == c.Chain && x.Epoch == c.Epoch && x.Foreign == foreign &&
				(x.Successor.Node == "" || c.SHA256 != x.SHA256 || c.SHA256 == "")
		}) {
			return true
		}
	}
	if task == nil || foreign || (task.Content == nil && c.SHA256 != "" && c.Epoch < task.Epoch) {
		return false
	}
	if task.Phase == placement.Dropping {
		last := task.Prove && c.SHA256 == task.SHA256() && c.SHA256 != ""
		return task.Epoch == c.Epoch && !task.DropAfter.IsZero() && !now.Before(task.DropAfter) && !last
	}
	holdsCurrent := slices.ContainsFunc(held, func(h Copy) bool {
		return h.Chain == c.Chain && h.Epoch == task.Epoch && h.SHA256 == task.SHA256()
	})
	if task.Phase != placement.Ready || !task.Settled || !holdsCurrent || c.Epoch > task.Epoch {
		return false
	}
	if c.Epoch < task.Epoch {
		return true
	}
	mayStillBeCommitted := c.Staged && (task.Content == nil || task.Content.Version <= c.Base)
	return c.SHA256 != task.SHA256() && !mayStillBeCommitted
}
