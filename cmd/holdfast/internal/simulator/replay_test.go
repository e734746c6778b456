package simulator

import (
	"io"
	"math"
	"strings"
	"testing"
)

// fileOf returns files that all have the same text.
func fileOf(text string) Files {
	return func(string) (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(text)), nil }
}

func replay(t *testing.T, yaml, csv string) *Result {
	t.Helper()
	s, err := fileOf(csv).Parse([]byte(yaml))
	if err != nil {
		t.Fatal(err)
	}
	r, err := Run(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

const (
	twoNodes = "name: x\nnodes: [{count: 2}]\nloads: {file: f, every: 3h}\n"
	// With heating, the chains of n1 become three times as busy as those of n2 after the first step.
	alternate = twoNodes + "chains: [{count: 8, desired: 1, start: {holders: [[n1], [n2]]}}]\n"
	heating   = "10,30\n10,\n10,30\n10,\n10,30\n10,\n10,30\n10,\n"
)

// The run lasts as long as the file, and only the one with the rebalancer moves copies, even if an
// event turns it on.
func TestReplayComparesWithoutRebalancer(t *testing.T) {
	for _, more := range []string{
		"",
		"events: [{at: 5h, resume_repair: true}]",
		"config: {balancemovesmax: 4}\nevents: [{at: 1m, config: {balance_moves_max: 8}}]",
	} {
		r := replay(t, alternate+more, heating)
		with, without := r.Loads.With, r.Loads.Without
		if r.SimulatedSeconds != 6*3600 {
			t.Errorf("%q: the run took %v s", more, r.SimulatedSeconds)
		}
		if with.Moves == 0 || with.Moves != r.Moves.Total || with.Bytes != r.Bytes || with.BusiestAverage > 1.1 {
			t.Errorf("%q: with the rebalancer: %+v", more, with)
		}
		if without.Moves != 0 || math.Abs(without.BusiestAverage-1.25) > 0.03 || math.Abs(without.BusiestPeak-1.5) > 0.03 {
			t.Errorf("%q: without it: %+v", more, without)
		}
	}
}

// The start placement knows the first loads: it gives the busy chain a node of its own.
func TestReplayBeginsBeforePlacement(t *testing.T) {
	r := replay(t, twoNodes+"chains: [{count: 4, desired: 1}]", "10\n10\n10\n30\n")
	if fewest := min(r.PerNode[0].Copies, r.PerNode[1].Copies); fewest != 1 || r.Moves.Total != 0 {
		t.Errorf("the emptiest node has %d copies, after %d moves", fewest, r.Moves.Total)
	}
}

// A longer run is not quiet before the file ends, and a shorter one says that it is cut.
func TestReplayWithDuration(t *testing.T) {
	level := strings.Repeat("1,1\n", 8)
	r := replay(t, alternate+"duration: 24h\nevents: [{at: 1m, delete: {group: c, count: 2}}]", level)
	if !r.Quiet || r.SimulatedSeconds != 6*3600 {
		t.Errorf("quiet %v after %v s", r.Quiet, r.SimulatedSeconds)
	}
	r = replay(t, alternate+"duration: 1h", level)
	const want = "f has 2 steps in 6h for 8 of 8 chains, matched by order; the run ends after 1h"
	if r.Quiet || len(r.Notes) != 1 || r.Notes[0] != want {
		t.Errorf("quiet %v, notes %q", r.Quiet, r.Notes)
	}
}

// Loads that are too small for the cluster get a note, because they would look like a perfect balance.
func TestReplayOfTinyLoads(t *testing.T) {
	r := replay(t, twoNodes+"chains: [{count: 3, desired: 1}]", "0.0001\n0.0004\n0\n")
	if len(r.Notes) != 2 || !strings.HasPrefix(r.Notes[1], "f has 2 loads of 0.0004 or less") {
		t.Errorf("notes %q", r.Notes)
	}
}

// A file changes the chains of a snapshot that it names, from the start. The others keep their loads.
func TestReplayFromSnapshot(t *testing.T) {
	saved := savedAt(t, fleet, 0)
	s, err := fileOf("time,c10,c2\n0s,107,7\n1h,,57").ParseFrom(saved, []byte("loads: {file: f}"))
	if err != nil {
		t.Fatal(err)
	}
	r, err := Run(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	sum := 0.0
	for _, n := range r.PerNode {
		sum += n.MeasuredLoad
	}
	const want = 1.1 * (22*7 + 107 + 57) // the copy that is not the owner's carries a tenth
	if math.Abs(sum-want) > want/20 {
		t.Errorf("the copies have a load of %v, want %v", sum, want)
	}
}
