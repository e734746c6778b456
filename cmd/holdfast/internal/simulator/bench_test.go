package simulator

import (
	"cmp"
	"flag"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var scenarios = flag.String("scenarios", "../../../../examples/scenarios", "`directory` with the scenarios of BenchmarkRival")

// rivalChainsMax bounds the scenarios of BenchmarkRival: a swap is chosen among all copies.
const rivalChainsMax = 20_000

// BenchmarkRival compares the scheduler with a plain local search. Both start from the placement
// after the scenario's last change. "hottest" is the highest use of any balanced resource on any
// node, relative to the mean. "rival-moves-to-match" is what the search needs to be as level as the
// scheduler, or -1 if it does not get there. A local search can get stuck, so
// "rival-hottest-from-empty" is what it reaches if it may place all copies anew, the largest first.
func BenchmarkRival(b *testing.B) {
	paths, err := filepath.Glob(filepath.Join(*scenarios, "*.yaml"))
	if err != nil || len(paths) == 0 {
		b.Fatalf("no scenarios in %s: %v", *scenarios, err)
	}
	for _, path := range paths {
		b.Run(strings.TrimSuffix(filepath.Base(path), ".yaml"), func(b *testing.B) {
			data, err := os.ReadFile(path)
			if err != nil {
				b.Fatal(err)
			}
			s, err := Parse(data)
			if err != nil {
				b.Fatal(err)
			}
			if _, chains := sizeOf(s); chains > rivalChainsMax {
				b.Skipf("%d chains are too many for the search", chains)
			}
			for b.Loop() {
				compareWithRival(b, s)
			}
		})
	}
}

func compareWithRival(b *testing.B, s *Scenario) {
	b.Helper()
	w := afterLastChange(b, s)
	r, before := newRival(w.Machine.View()), w.measured.result.Moves.Total+w.gauge.open.Total
	if err := w.runUntil(b.Context(), w.quiet); err != nil {
		b.Fatal(err)
	}
	end := newRival(w.Machine.View())
	_, level := end.hottest()
	_, missing := end.count()
	b.ReportMetric(level, "hottest")
	b.ReportMetric(float64(w.measured.result.Moves.Total-before), "moves")
	b.ReportMetric(float64(missing), "missing")

	r.search(level)
	toMatch, _ := r.count()
	if _, heat := r.hottest(); heat > level {
		toMatch = -1
	}
	r.search(0)
	_, heat := r.hottest()
	moves, missing := r.count()
	b.ReportMetric(heat, "rival-hottest")
	b.ReportMetric(float64(moves), "rival-moves")
	b.ReportMetric(float64(missing), "rival-missing")
	b.ReportMetric(float64(toMatch), "rival-moves-to-match")

	r.clear()
	r.search(0)
	_, heat = r.hottest()
	b.ReportMetric(heat, "rival-hottest-from-empty")
}

// afterLastChange runs a scenario until its last event that is not just noise has happened.
func afterLastChange(tb testing.TB, s *Scenario) *world {
	tb.Helper()
	events := slices.SortedStableFunc(slices.Values(s.Events), func(a, b Event) int { return cmp.Compare(a.At.Duration, b.At.Duration) })
	last := 0
	for i, e := range events {
		if e.Drift != nil || e.Grow != nil || e.Load != nil || e.Drain != nil {
			tb.Skipf("the event %q takes time, and the search knows no time", e.Name)
		}
		if e.Noise == nil {
			last = i + 1
		}
	}
	w, err := begin(tb.Context(), s, nil)
	if err == nil {
		err = w.runUntil(tb.Context(), func() bool { return len(w.measured.result.Events) >= last })
	}
	if err != nil {
		tb.Fatal(err)
	}
	return w
}

// The baseline finds the optimum of cases that can be checked by hand: by moves, by a swap, and
// not at the cost of a zone or a capacity.
func TestRival(t *testing.T) {
	for _, c := range []struct {
		name, yaml     string
		hottest        float64
		moves, missing int
	}{
		{"moves", "nodes: [{count: 3}]\nchains: [{count: 9, desired: 1, start: {nodes: [n1]}}]", 1, 6, 0},
		{"a swap", `nodes: [{count: 2}]
chains:
- {name: a, count: 2, desired: 1, weight: {fixed: 3}, start: {nodes: [n1]}}
- {name: b, count: 2, desired: 1, weight: {fixed: 2}, start: {nodes: [n2]}}`, 1, 2, 0},
		{"zones", `nodes: [{name: a, count: 3, zone: a}, {name: b, count: 1, zone: b}]
chains: [{count: 6, desired: 2, start: {zone: a}}]`, 2, 6, 0},
		{"a capacity", `nodes: [{count: 2, resources: {cpu: 2}}]
chains: [{count: 5, desired: 1, spec: {uses: {cpu: 1}}, start: {nodes: [n1]}}]`, 0.8, 2, 1},
	} {
		s, err := Parse([]byte("name: x\n" + c.yaml))
		if err != nil {
			t.Fatal(err)
		}
		r := newRival(afterLastChange(t, s).Machine.View())
		r.search(0)
		_, heat := r.hottest()
		if moves, missing := r.count(); math.Abs(heat-c.hottest) > 1e-9 || moves != c.moves || missing != c.missing {
			t.Errorf("%s: hottest %v, %d moves, %d missing; want %v, %d, %d", c.name, heat, moves, missing, c.hottest, c.moves, c.missing)
		}
	}
}
