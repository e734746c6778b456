package scorer

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"

	"github.com/holdfast-cluster/holdfast/internal/relief"
)

// curves are the axes as functions of one or more numbers, which are joined by "/" in test
// data.
var curves = map[string]func(x []float64) float64{
	"slope":  func(x []float64) float64 { return slopeAt(x[0]) },
	"score":  func(x []float64) float64 { return scoreForPriceExcess(x[0]) },
	"busy":   func(x []float64) float64 { return relief.QueueHealth(x[0]) },
	"memory": func(x []float64) float64 { return relief.MemoryHealth(x[0] / 100) },
	"near":   func(x []float64) float64 { return rttScore(time.Duration(x[0] * float64(time.Millisecond))) },
}

// slopeAt returns the score of a node with that share of the mean load, in per cent, beside one that
// has the mean.
func slopeAt(percent float64) float64 {
	l := resourceTable{resources: []resource{{meanUtilization: 100, toBands: 1 / (100 * deviationBand)}}}
	return scoreForPriceExcess(l.penaltySlope(&node{gauges: []resourceGauge{{use: int64(percent), invCapacity: 1}}}, 0, 0))
}

// Each case in testdata/curves describes an axis and plots it over some points.
func TestCurves(t *testing.T) {
	datadriven.RunTest(t, "testdata/curves", func(t *testing.T, d *datadriven.TestData) string {
		var b strings.Builder
		for _, word := range strings.Fields(d.Input) {
			var x []float64
			for part := range strings.SplitSeq(strings.TrimSuffix(strings.TrimSuffix(word, "%"), "ms"), "/") {
				f, err := strconv.ParseFloat(part, 64)
				if err != nil {
					t.Fatal(err)
				}
				x = append(x, f)
			}
			y := curves[d.Cmd](x)
			fmt.Fprintf(&b, "%12s %.3f %s\n", word, y, strings.Repeat("#", int(math.Round(40*y))))
		}
		return b.String()
	})
}

// Every curve must be within 0..1 and must not rise when things get worse: more load, a higher
// price, a longer run queue, more memory in use, a longer round trip. The test draws two values of
// each.
func TestAxesFallWithTrouble(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		number := rapid.OneOf(rapid.Float64Range(0, 2), rapid.Float64Range(0, 1e12))
		worse := func(what string, f func(x float64) float64, x, y float64) {
			fx, fy := f(min(x, y)), f(max(x, y))
			if !(0 <= fy && fy <= fx && fx <= 1) {
				t.Errorf("%s is %v at %v and %v at %v", what, fx, min(x, y), fy, max(x, y))
			}
		}
		x, y := number.Draw(t, "x"), number.Draw(t, "y")
		worse("slope", slopeAt, 100*x, 100*y)
		worse("score", scoreForPriceExcess, x, y)
		worse("busy", relief.QueueHealth, x, y)
		worse("memory", relief.MemoryHealth, x, y)
		worse("near", func(x float64) float64 { return rttScore(time.Duration(min(x, 1e18))) }, x*1e6, y*1e6)
	})
}

// The price of a copy must be the change of the penalty, however the copy is cut into pieces.
// Otherwise moves could go round in circles.
func TestPriceIsAPotential(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := resourceTable{resources: []resource{{meanUtilization: 1000, toBands: 1 / (1000 * deviationBand)}}}
		use := rapid.Int64Range(0, 1500)
		rise := func(from, to int64) float64 {
			return float64(to-from) * l.penaltySlope(&node{gauges: []resourceGauge{{use: from, invCapacity: 1}}}, 0,
				float64(to-from))
		}
		a, b, c := use.Draw(t, "a"), use.Draw(t, "b"), use.Draw(t, "c")
		if round := rise(a, b) + rise(b, c) + rise(c, a); math.Abs(round) > 1e-6 {
			t.Errorf("from %d over %d and %d back, the potential rises by %v", a, b, c, round)
		}
	})
}
