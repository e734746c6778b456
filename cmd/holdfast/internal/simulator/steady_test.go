package simulator

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// sixNodes has ten chains of the group hot on n1, and fifty others evenly on the rest.
const sixNodes = `
name: x
duration: 12h
tick: 5s
sample: 1m
nodes: [{count: 6}]
chains:
- {name: hot, count: 10, desired: 1, size: {fixed: 20GiB}, load: {fixed: 100}, start: {nodes: [n1]}}
- {count: 50, desired: 1, size: {fixed: 20GiB}, load: {fixed: 100}, start: {nodes: [n2, n3, n4, n5, n6]}}
`

// Loads that only fluctuate move next to nothing, and many copies without the slow average. That also holds if
// hand-overs take the loads from copy to copy.
func TestNoiseMovesNoCopies(t *testing.T) {
	sweep.Long(t)
	for _, chains := range []string{"desired: 1", "desired: 2, spec: {owned: true}"} {
		moves := func(config string) int {
			return play(t, `
name: x
duration: 3h
tick: 5s
config: {`+config+`}
nodes: [{count: 6}]
chains: [{count: 60, `+chains+`, size: {fixed: 5GiB}, load: {fixed: 100}}]
events: [{at: 1m, drift: {share: 1, factor: [0.4, 2], every: 3m}}]`).Moves.Total
		}
		if steady, eager := moves(""), moves("load_half_life: 0s"); steady > 5 || eager < 50 {
			t.Errorf("%s: %d moves, and %d without the slow average", chains, steady, eager)
		}
	}
}

// A node that is 6 % above the mean gives up copies if the loads are steady, but not while they vary.
func TestSmallDifferenceStaysWhileLoadsVary(t *testing.T) {
	moves := func(swing int) int {
		var csv strings.Builder
		for chain := range 200 {
			csv.WriteString("100")
			mean := []int{106, 94}[chain%2] // on n1 and n2
			for step := range 72 {
				sign := []int{1, -1}[(chain/2+step)%2] // the swings on a node cancel out
				fmt.Fprint(&csv, ",", mean+sign*swing)
			}
			csv.WriteString("\n")
		}
		return replay(t, `
name: x
loads: {file: f, every: 5m}
nodes: [{count: 2}]
chains: [{count: 200, desired: 1, start: {holders: [[n1], [n2]]}}]`, csv.String()).Moves.Total
	}
	if steady, varying := moves(0), moves(30); steady == 0 || varying > 0 {
		t.Errorf("%d moves with steady loads, and %d with varying ones", steady, varying)
	}
}

// A large shift is answered within minutes, and levelled within an hour. A short burst is not answered at all.
func TestShiftAndBurst(t *testing.T) {
	for _, factor := range []float64{1.5, 2, 3} {
		r := play(t, sixNodes+fmt.Sprintf("events: [{at: 1h, load: {group: hot, factor: %v}}]", factor))
		first := r.Samples[slices.IndexFunc(r.Samples, func(s Sample) bool { return s.Open.Total > 0 })]
		later := r.Samples[slices.IndexFunc(r.Samples, func(s Sample) bool { return s.Seconds >= 2*3600 })]
		if first.Seconds > 3600+12*60 || later.Max > 1.15 || r.Moves.Total > 12 || !r.Quiet {
			t.Errorf("factor %v: the first of %d moves at %v s, the busiest node after an hour %.2f, quiet %v",
				factor, r.Moves.Total, first.Seconds, later.Max, r.Quiet)
		}
	}
	r := play(t, sixNodes+`events:
- {at: 60m, load: {group: hot, to: {fixed: 300}}}
- {at: 63m, load: {group: hot, to: {fixed: 100}}}`)
	if r.Moves.Total > 0 {
		t.Errorf("a burst of three minutes caused %d moves", r.Moves.Total)
	}
}

// A new leader goes on from the committed averages: it neither takes a burst for the average, nor loses a shift.
func TestAveragesSurviveFailover(t *testing.T) {
	s, err := Parse([]byte(sixNodes + "events: [{at: 1m, load: {group: hot, factor: 1.26}}]"))
	if err != nil {
		t.Fatal(err)
	}
	w, err := begin(t.Context(), s, nil)
	if err != nil {
		t.Fatal(err)
	}
	for minute := 11; minute <= 41; minute += 10 {
		if err := w.runUntil(t.Context(), func() bool { return w.seconds() >= float64(60*minute) }); err != nil {
			t.Fatal(err)
		}
		average, _ := w.Machine.View().Averages.Chains.Get("hot1")
		want := 126_000 - 26_000*math.Exp2(-float64(minute-1)/40)
		if got := float64(average.Value); got > want || got < want-3_000 {
			t.Errorf("after %d minutes the average is %v, want a little less than %.0f", minute, got, want)
		}
		w.loads.log = nil // the next pass is that of a new leader, to which the nodes send all loads
		for id, load := range w.loads.values {
			w.loads.sent[id], _ = placement.LoadOf(load)
		}
		w.planBy(w.Clock)
	}
}

// A small shift moves copies only after much longer than three cooldowns, and the run waits for that. It also counts
// if each chain is far too small to matter by itself.
func TestNotQuietWhileAveragesMove(t *testing.T) {
	r := play(t, `
name: x
duration: 12h
nodes: [{count: 2}]
chains:
- {name: hot, count: 300, desired: 1, size: {fixed: 0}, load: {fixed: 100}, start: {nodes: [n1]}}
- {count: 300, desired: 1, size: {fixed: 0}, load: {fixed: 100}, start: {nodes: [n2]}}
events: [{at: 1m, load: {group: hot, factor: 1.2}}]`)
	settled(t, r, 30, 0.1) // from 0.18
}

// Hand-overs spread a shift over many nodes at once. What they cannot level, copies still do soon.
func TestShiftOfOwnedChains(t *testing.T) {
	r := play(t, `
name: x
duration: 200m
tick: 5s
nodes: [{count: 9, capacity_bytes: 4TiB}]
chains:
- {name: hot, count: 10, size: {fixed: 20GiB}, spec: {owned: true}, load: {fixed: 100}, start: {nodes: [n1, n2, n3]}}
- {count: 20, size: {fixed: 20GiB}, spec: {owned: true}, load: {fixed: 100}, start: {nodes: [n4, n5, n6, n7, n8, n9]}}
events: [{at: 3h, load: {group: hot, factor: 3}}]`)
	if last := r.Samples[len(r.Samples)-1]; last.Max > 1.35 {
		t.Errorf("after 20 minutes, the busiest node has %.2f of the mean", last.Max)
	}
}

// Hand-overs level a lasting shift of owned chains that are each too small to matter by themselves.
func TestShiftOfSmallOwnedChains(t *testing.T) {
	r := play(t, `
name: x
nodes: [{count: 2}]
chains:
- {name: hot, count: 300, desired: 2, spec: {owned: true}, load: {fixed: 100}, start: {owners: [n1]}}
- {count: 300, desired: 2, spec: {owned: true}, load: {fixed: 100}, start: {owners: [n2]}}
events: [{at: 10m, load: {group: hot, factor: 2}}]`)
	settled(t, r, 0, 0.2) // from 0.55
}

// S35: copies that take longer than the deadline wait for their turn without being called off. A repair leaves a node
// that crawls, but not if all nodes are as slow, or no other can take it.
func TestQueueOfCopies(t *testing.T) {
	const lose = "\nname: x\nduration: 480h\nevents: [{at: 1m, lose: {nodes: [n1]}}]\n"
	for _, c := range []struct {
		name, yaml string
		calledOff  bool
		refillMax  float64 // hours
	}{
		{"waiting", "nodes: [{count: 4}]\nchains: [{count: 20, size: {fixed: 60GiB}}]", false, 2},
		{"one slot", "pulls: 1\nnodes: [{count: 4}]\nchains: [{count: 20, size: {fixed: 90GiB}}]", false, 2},
		{"one node crawls", `config: {balance_moves_max: 0}
nodes: [{count: 4}, {name: slow, count: 1, bandwidth: 20kB}]
chains: [{count: 8, desired: 2, size: {fixed: 10GiB}, start: {group: n}}]`, true, 0.5},
		{"five nodes crawl", `config: {balance_moves_max: 0}
nodes: [{count: 5}, {name: slow, count: 5, bandwidth: 20kB}]
chains: [{count: 20, size: {fixed: 20GiB}, start: {group: n}}]`, true, 1.5},
		{"all are slow", `bandwidth: 1MB
nodes: [{count: 6}]
chains: [{count: 12, desired: 2, size: {fixed: 20GiB}}]`, false, 24},
		{"nowhere else", `nodes: [{count: 2}, {name: slow, count: 1, bandwidth: 20kB}]
chains: [{count: 1, desired: 2, size: {fixed: 1GiB}, start: {group: n}}]`, false, 40},
	} {
		r := play(t, c.yaml+lose)
		if !r.Refilled || *r.RefillSeconds > c.refillMax*3600 || c.calledOff != (r.CalledOff.Total > 0) {
			t.Errorf("%s: refilled %v in a run of %v s, %d moves called off",
				c.name, r.Refilled, r.SimulatedSeconds, r.CalledOff.Total)
		}
	}
}

// A crawling move of the rebalancer does not hold up a node that must be emptied.
func TestCrawlingMoveGivesWay(t *testing.T) {
	for _, event := range []string{"drain: {nodes: [n1]}", "weight: {nodes: [n1], weight: 0.2}"} {
		r := play(t, `
name: x
duration: 3h
nodes: [{count: 5}, {name: slow, count: 1, bandwidth: 20kB}]
chains: [{count: 20, size: {fixed: 10GiB}, start: {group: n}}]
events: [{at: 5m, `+event+`}]`)
		if left := r.PerNode[0].Copies; left > 0 {
			t.Errorf("%s: %d copies are left", event, left)
		}
	}
}

// If no node is faster after all, a repair is begun again only a few times.
func TestSlowCopyIsNotTriedEverywhere(t *testing.T) {
	r := play(t, `
name: x
duration: 480h
bandwidth: 20kB
nodes: [{count: 12}]
chains: [{count: 1, desired: 2, size: {fixed: 1GiB}, start: {holders: [[n1, n2]]}}]
events: [{at: 1m, lose: {nodes: [n1]}}]`)
	if !r.Refilled || r.CalledOff.Total == 0 || r.CalledOff.Total > 10 {
		t.Errorf("refilled %v, after %d moves were called off", r.Refilled, r.CalledOff.Total)
	}
}

// A node that has just joined gets some of the new chains, but at most twice its share, however they are created.
func TestNoHerdOnNewNode(t *testing.T) {
	oneByOne := ""
	for i := range 24 {
		oneByOne += fmt.Sprintf("- {at: %ds, put: {name: new, count: 1, desired: DESIRED, size: {fixed: 0}}}\n", 70+5*i)
	}
	for _, c := range []struct {
		nodes, desired int
		zones          string
	}{{3, 1, ""}, {11, 3, ""}, {15, 3, "a, b, c"}} {
		const atOnce = "- {at: 70s, put: {name: new, count: 24, desired: DESIRED, size: {fixed: 0}}}"
		for _, puts := range []string{oneByOne, atOnce} {
			r := play(t, strings.ReplaceAll(fmt.Sprintf(`
name: x
duration: 4m
zones: [%s]
nodes: [{count: %d}]
chains: [{count: 200, desired: DESIRED, size: {fixed: 100GiB}}]
events:
- {at: 1m, add: {count: 1}}
`, c.zones, c.nodes)+puts, "DESIRED", strconv.Itoa(c.desired)))
			share := 24 * c.desired / (c.nodes + 1)
			if got := r.PerNode[c.nodes].Groups["new"]; got < share || got > 2*share || r.Sharing.Zone > 0 {
				t.Errorf("%+v: the new node has %d of the new copies, its share is %d", c, got, share)
			}
		}
	}
}

// S36: a node that stays overloaded is emptied, but in rounds.
func TestOverloadedNodeIsRelieved(t *testing.T) {
	r := play(t, `
name: x
nodes: [{count: 3}, {name: busy, count: 1, load: 4.2}]
chains: [{count: 200, desired: 1, size: {fixed: 1MB}}]`)
	if !r.Quiet {
		t.Fatal("the run is not quiet")
	}
	if left := r.PerNode[3].Copies; left > 0 || *r.RestSeconds < 6*60 || *r.RestSeconds > 10*60 || r.Refused > 0 {
		t.Errorf("%d copies are left after %v s; %d decisions were refused", left, *r.RestSeconds, r.Refused)
	}
}
