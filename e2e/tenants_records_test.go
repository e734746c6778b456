//go:build e2e

package e2e

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// ownership is what a process has recorded while it owned a chain. See testdata/recorded.go.
type ownership struct {
	chain   string
	token   uint64
	node    string
	periods []period // with a pause between two of them
}

// period has the first and the last moment, by the function awake, at which the process was the owner.
type period struct{ first, last time.Duration }

// resumption is the end of a pause of a node.
type resumption struct {
	node string
	at   time.Duration
}

// lateAfterPause is how long a process may act after a pause before it notices that its lease has
// ended: it looks at the clock every 100 ms.
const lateAfterPause = 106 * time.Millisecond

// build builds the example with testdata/recorded.go, which replaces its function own.
func (s *tenantsService) build() {
	s.t.Helper()
	s.program = filepath.Join(s.dir, "tenants")
	example, err := filepath.Abs("../examples/tenants")
	own, err2 := os.ReadFile(filepath.Join(example, "own.go"))
	recorded, err3 := filepath.Abs("testdata/recorded.go")
	if err := errors.Join(err, err2, err3, os.MkdirAll(s.records(), 0o700)); err != nil {
		s.t.Fatal(err)
	}
	const name = "func (s *service) own("
	if strings.Count(string(own), name) != 1 {
		s.t.Fatalf("the example has no function %q", name)
	}
	renamed, overlay := filepath.Join(s.dir, "own.go"), filepath.Join(s.dir, "overlay.json")
	files, _ := json.Marshal(map[string]any{"Replace": map[string]string{
		filepath.Join(example, "own.go"): renamed, filepath.Join(example, "recorded.go"): recorded,
	}})
	err = errors.Join(
		os.WriteFile(renamed, []byte(strings.Replace(string(own), name, "func (s *service) serveTenant(", 1)), 0o600),
		os.WriteFile(overlay, files, 0o600))
	if err != nil {
		s.t.Fatal(err)
	}
	build := exec.Command("go", "build", "-C", example, "-overlay", overlay, "-tags", "hashicorpmetrics", "-o", s.program, ".")
	if out, err := build.CombinedOutput(); err != nil {
		s.t.Fatalf("%v\n%s", err, out)
	}
}

// records returns the directory of the records.
func (s *tenantsService) records() string { return filepath.Join(s.dir, "records") }

// ownerships reads all records.
func (s *tenantsService) ownerships() []ownership { return readOwnerships(s.t, s.records()) }

// readOwnerships reads the records in a directory.
func readOwnerships(t *testing.T, dir string) (all []ownership) {
	t.Helper()
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join(dir, file.Name()))
		if err != nil {
			t.Fatal(err)
		}
		name := strings.Split(file.Name(), ".")
		o := ownership{chain: name[0], node: name[2]}
		if _, err := fmt.Sscan(name[1], &o.token); err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			var p period
			if _, err := fmt.Sscan(line, &p.first, &p.last); err != nil {
				t.Fatalf("%s: %q: %v", file.Name(), line, err)
			}
			o.periods = append(o.periods, p)
		}
		if len(o.periods) > 0 { // otherwise its process was killed at once
			all = append(all, o)
		}
	}
	return all
}

// checkRecords checks that no chain ever had two owners, and that the tokens have grown.
func (s *tenantsService) checkRecords() string {
	s.t.Helper()
	all := s.ownerships()
	twice, back, late := examine(all, s.resumed)
	for _, what := range slices.Concat(twice, back) {
		s.t.Error(what)
	}
	return fmt.Sprintf("%d times, a process became an owner; moments with two owners: %d; tokens that went back: %d; "+
		"after a pause, a process noticed the end of its lease within %v", len(all), len(twice), len(back), late.Round(time.Millisecond))
}

// examine returns the moments at which a chain had two owners, and the tokens that are not larger
// than an earlier one. late is the longest time for which a process did not notice after a pause that
// its lease had ended.
func examine(all []ownership, resumed []resumption) (twice, back []string, late time.Duration) {
	slices.SortFunc(all, func(a, b ownership) int {
		return cmp.Or(cmp.Compare(a.chain, b.chain), cmp.Compare(a.periods[0].first, b.periods[0].first))
	})
	var before ownership // the one of this chain that ended last
	var until time.Duration
	var token uint64 // the largest one of this chain
	for _, o := range all {
		if o.chain != before.chain {
			before, until, token = o, -1, 0
		}
		if first := o.periods[0].first; first <= until {
			twice = append(twice, fmt.Sprintf("%s: %s with token %d became the owner %v before %s with token %d had stopped",
				o.chain, o.node, o.token, until-first, before.node, before.token))
		}
		if o.token <= token {
			back = append(back, fmt.Sprintf("%s: %s became the owner with token %d after %d", o.chain, o.node, o.token, token))
		}
		token = max(token, o.token)
		last, noticed := o.end(resumed)
		if late = max(late, noticed); last >= until {
			before, until = o, last
		}
	}
	return twice, back, late
}

// end returns the last moment of an ownership. If the process was paused and noticed soon afterwards
// that its lease had ended, this is the last moment before the pause, and late is how soon it noticed.
func (o ownership) end(resumed []resumption) (last, late time.Duration) {
	final := len(o.periods) - 1
	p := o.periods[final]
	for _, r := range resumed {
		if final > 0 && r.node == o.node && r.at <= p.first && p.last <= r.at+lateAfterPause {
			return o.periods[final-1].last, p.last - r.at
		}
	}
	return p.last, 0
}

// TestExamineOwnerships: overlaps and tokens that go back are found. What a process does just after a
// pause does not count, but what it does later does.
func TestExamineOwnerships(t *testing.T) {
	const ms = time.Millisecond
	paused := func(last time.Duration) ownership {
		return ownership{"a", 5, "n1", []period{{0, 1000 * ms}, {8001 * ms, last}}}
	}
	next := func(token uint64, first time.Duration) ownership {
		return ownership{"a", token, "n2", []period{{first, first + 5000*ms}}}
	}
	for _, c := range []struct {
		name        string
		all         []ownership
		twice, back int
	}{
		{"one after the other", []ownership{next(6, 9000*ms), paused(8500 * ms)}, 0, 0},
		{"at the same time", []ownership{paused(8500 * ms), next(6, 8400*ms)}, 1, 0},
		{"just after a pause", []ownership{paused(8050 * ms), next(6, 6000*ms)}, 0, 0},
		{"later after a pause", []ownership{paused(8200 * ms), next(6, 6000*ms)}, 1, 0},
		{"a smaller token", []ownership{paused(8050 * ms), next(4, 6000*ms)}, 0, 1},
		{"the same token", []ownership{paused(8050 * ms), next(5, 6000*ms)}, 0, 1},
		{"during a longer one", []ownership{next(5, 0), next(6, 1000*ms), next(7, 4000*ms), next(8, 6001*ms)}, 3, 0},
		{"another chain", []ownership{paused(8500 * ms), {"b", 1, "n1", []period{{0, 9000 * ms}}}}, 0, 0},
	} {
		twice, back, _ := examine(c.all, []resumption{{"n1", 8000 * ms}})
		if len(twice) != c.twice || len(back) != c.back {
			t.Errorf("%s: got %q and %q, want %d and %d", c.name, twice, back, c.twice, c.back)
		}
	}
}
