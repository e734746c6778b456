package scheduler_test

import (
	"cmp"
	"encoding/csv"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

var (
	loopTrace = flag.String("loads", "", "CSV `file` for BenchmarkLoop: a row for each chain, a load for every 5 minutes")
	loopDelay = flag.Duration("delay", time.Minute, "by how much the scores of BenchmarkLoop are late at most")
)

const (
	loopNodes  = 10
	loopMean   = 0.7 // CPU use of a node
	loopStep   = 10 * time.Second
	loopSample = 5 * time.Minute // for which a load stays level
	loopLength = 2 * time.Hour
)

// loop is a cluster whose scores follow the CPU use of its nodes, and arrive late. The floor is at 80 %. A chain uses
// the CPU of its only copy or, if it has three, of its owner.
type loop struct {
	loads [][]float64 // by chain and sample
	homes [][]int     // the nodes of each chain at the start; the first one does its work
	delay lateness
}

// lateness is the range of the age of a score.
type lateness struct{ least, most time.Duration }

// outcome sums up some runs of a loop.
type outcome struct {
	moves             int // of copies and of owners
	overloaded, steps int // node-time, in steps
}

func (o outcome) overload() float64 { return 100 * float64(o.overloaded) / float64(o.steps) }

// rule places the chains of a loop. It is called at each step, with new scores or nil. It returns the node that does
// the work of each chain, and the number of moves so far.
type rule func(now time.Duration, scores []float64) (at []int, moves int)

// newLoop scales the loads so that the nodes are at loopMean on average, and gives all nodes as many chains.
func newLoop(loads [][]float64, copies int, delay lateness) *loop {
	total := 0.0
	for _, row := range loads {
		for _, x := range row {
			total += x / float64(len(row))
		}
	}
	l := &loop{delay: delay}
	for i, row := range loads {
		scaled := make([]float64, len(row))
		for k, x := range row {
			scaled[k] = x * loopMean * loopNodes / total
		}
		homes := []int{i % loopNodes}
		for k := 1; k < copies; k++ {
			homes = append(homes, (i+1+(i/loopNodes+3*k)%(loopNodes-1))%loopNodes)
		}
		l.loads = append(l.loads, scaled)
		l.homes = append(l.homes, homes)
	}
	return l
}

// run adds one run under a rule to an outcome.
func (l *loop) run(place rule, sum *outcome) {
	rng := rand.New(rand.NewPCG(1, 1))
	at, moves := place(0, nil)
	var past [][loopNodes]float64
	for now := time.Duration(0); now < loopLength; now += loopStep {
		var cpu [loopNodes]float64
		for chain, node := range at {
			cpu[node] += l.loads[chain][now/loopSample]
		}
		past = append(past, cpu)
		var scores []float64
		for node, use := range cpu {
			sum.steps++
			if use > 1 {
				sum.overloaded++
			}
			if now%time.Minute == 0 {
				late := int(l.delay.least/loopStep) + rng.IntN(int((l.delay.most-l.delay.least)/loopStep)+1)
				old := past[max(len(past)-1-late, 0)][node]
				scores = append(scores, min(max((1-old)/0.4, 0), 1))
			}
		}
		at, moves = place(now, scores)
	}
	sum.moves += moves
}

func (l *loop) start() (at []int) {
	for _, homes := range l.homes {
		at = append(at, homes[0])
	}
	return at
}

// nothing is the rule that never moves a chain.
func (l *loop) nothing() rule {
	at := l.start()
	return func(time.Duration, []float64) ([]int, int) { return at, 0 }
}

// simple is the rule that moves one chain from each low node to the best node, every two minutes.
func (l *loop) simple() rule {
	at, moves, rng := l.start(), 0, rand.New(rand.NewPCG(2, 2))
	var all []int
	for node := range loopNodes {
		all = append(all, node)
	}
	return func(now time.Duration, scores []float64) ([]int, int) {
		if now%(2*time.Minute) != 0 {
			return at, moves
		}
		for node, score := range scores {
			for _, chain := range rng.Perm(len(at)) {
				candidates := all
				if len(l.homes[chain]) > 1 {
					candidates = l.homes[chain]
				}
				best := slices.MaxFunc(candidates, func(a, b int) int { return cmp.Compare(scores[a], scores[b]) })
				if at[chain] == node && score < 0.5 && scores[best] > score+0.2 {
					at[chain] = best
					moves++
					break
				}
			}
		}
		return at, moves
	}
}

// planner is the rule that pushes the scores to the real state machine and planner.
func (l *loop) planner(tb testing.TB, share float64) rule {
	f := newScoredFleet(tb, loopNodes)
	f.configure(func(c *placement.Config) { c.EvictShare = share })
	ids, numbers := []placement.ChainID{}, map[placement.NodeID]int{}
	for i, homes := range l.homes {
		var nodes []placement.NodeID
		for _, n := range homes {
			nodes = append(nodes, placement.NodeID(fmt.Sprint("n", n+1)))
			numbers[nodes[len(nodes)-1]] = n
		}
		prefix := fmt.Sprintf("c%03d-", i)
		ids = append(ids, placement.ChainID(prefix+"00000"))
		f.create(placement.Spec{}, prefix, 1, nodes...)
		owner := f.Machine.View().Node(nodes[0])
		f.do(&fsm.GrantOwners{Node: owner.ID, Incarnation: owner.Incarnation, Chains: ids[i:]})
	}
	at, moves := l.start(), 0
	return func(_ time.Duration, scores []float64) ([]int, int) {
		if scores != nil {
			f.push(5*time.Minute, rowsOf("*", scores...))
		}
		f.decided = nil
		moves += f.run(loopStep)
		for _, d := range f.decided {
			if d.Reason.Name == placement.ReasonBelowFloor || d.Kind == placement.KindOpenMove {
				moves++
			}
		}
		v := f.Machine.View()
		for i, id := range ids {
			at[i] = numbers[v.Owner(id).Node]
		}
		return at, moves
	}
}

// generatedLoads returns the loads of 200 chains of very different sizes. Each one wanders around its own mean.
func generatedLoads(seed uint64, length time.Duration) (loads [][]float64) {
	rng := rand.New(rand.NewPCG(seed, 0))
	for range 200 {
		mean, swing := math.Exp(0.8*rng.NormFloat64()), 0.0
		var row []float64
		for range length / loopSample {
			swing = 0.8*swing + 0.3*rng.NormFloat64()
			row = append(row, mean*math.Exp(swing))
		}
		loads = append(loads, row)
	}
	return loads
}

func readTrace(tb testing.TB, path string) (loads [][]float64) {
	tb.Helper()
	file, err := os.Open(path)
	if err != nil {
		tb.Fatal(err)
	}
	defer file.Close()
	rows, err := csv.NewReader(file).ReadAll()
	if err != nil || len(rows) == 0 {
		tb.Fatalf("%s has %d rows: %v", path, len(rows), err)
	}
	for _, cells := range rows {
		row := make([]float64, len(cells))
		for i, cell := range cells {
			row[i], err = strconv.ParseFloat(cell, 64)
			if err != nil {
				tb.Fatalf("%s: %v", path, err)
			}
		}
		loads = append(loads, row)
	}
	return loads
}

// replay runs a new loop for each two hours of the loads.
func replay(loads [][]float64, copies int, delay lateness, newRule func(*loop) rule) (sum outcome) {
	const samples = int(loopLength / loopSample)
	for first := 0; first+samples <= len(loads[0]); first += samples {
		var part [][]float64
		for _, row := range loads {
			part = append(part, row[first:first+samples])
		}
		l := newLoop(part, copies, delay)
		l.run(newRule(l), &sum)
	}
	return sum
}

// Under scores that follow the load, evict_share must make a tenth of the moves of the plain rule at most, and lower
// the overload.
func TestLoop(t *testing.T) {
	t.Parallel()
	loads := generatedLoads(1, loopLength)
	delay := lateness{most: time.Minute}
	for _, copies := range []int{1, 3} {
		nothing := replay(loads, copies, delay, (*loop).nothing)
		plain := replay(loads, copies, delay, func(l *loop) rule { return l.planner(t, 1) })
		paced := replay(loads, copies, delay, func(l *loop) rule { return l.planner(t, 0.05) })
		if paced.moves > plain.moves/10 || paced.overload() >= nothing.overload() {
			t.Errorf("with %d copies: %+v in rounds, %+v at once, %+v without moves", copies, paced, plain, nothing)
		}
	}
}

// BenchmarkLoop compares rules under scores that follow the load. It reports the moves in two hours, and the share of
// the time in which a node is above 100 % CPU. Without -loads, it generates the loads. The late cases have
// scores that are all five minutes old. It fails if evict_share causes more overload than doing nothing.
func BenchmarkLoop(b *testing.B) {
	loads := generatedLoads(1, 2*loopLength)
	if *loopTrace != "" {
		loads = readTrace(b, *loopTrace)
	}
	runs := len(loads[0]) / int(loopLength/loopSample)
	if runs == 0 {
		b.Fatalf("the trace is shorter than %v", loopLength)
	}
	late := lateness{5 * time.Minute, 5 * time.Minute}
	for _, c := range []struct {
		name   string
		copies int
		delay  lateness
	}{
		{"copies", 1, lateness{most: *loopDelay}},
		{"owners", 3, lateness{most: *loopDelay}},
		{"late-copies", 1, late},
		{"late-owners", 3, late},
	} {
		measure := func(name string, limit float64, newRule func(*loop) rule) {
			b.Run(c.name+"/"+name, func(b *testing.B) {
				var sum outcome
				for b.Loop() {
					sum = replay(loads, c.copies, c.delay, newRule)
				}
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(float64(sum.moves)/float64(runs), "moves")
				b.ReportMetric(sum.overload(), "%overload")
				if sum.overload() > limit {
					b.Errorf("%.2f %% overload, want at most %.2f %%", sum.overload(), limit)
				}
			})
		}
		idle := replay(loads, c.copies, c.delay, (*loop).nothing).overload()
		measure("nothing", 100, (*loop).nothing)
		measure("simple", 100, (*loop).simple)
		measure("share=0.05", idle+0.1, func(l *loop) rule { return l.planner(b, 0.05) })
		measure("share=1", 100, func(l *loop) rule { return l.planner(b, 1) })
	}
}
