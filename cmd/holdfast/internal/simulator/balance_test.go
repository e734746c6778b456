package simulator

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/testing/invariant"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// outcome is what a run measured, and the state at its end.
type outcome struct {
	*Result
	end *fsm.View
}

// play runs a scenario given as YAML. The invariants are checked on every entry of
// its log; one of them is that balance brings no copy back.
func play(t *testing.T, yaml string) outcome {
	t.Helper()
	s, err := Parse([]byte(yaml))
	if err != nil {
		t.Fatal(err)
	}
	checker := invariant.New()
	r, err := run(t.Context(), s, checker.Entry)
	if err != nil {
		t.Fatal(err)
	}
	return outcome{r, checker.View()}
}

// settled fails unless the run ended quiet and with every copy there, after at most
// so many moves, and the utilisation of the fullest and the emptiest node differs by
// at most so much of the mean: the band of 0.072 and the heaviest copy.
func settled(t *testing.T, r outcome, moves int, apart float64) {
	t.Helper()
	last := r.Samples[len(r.Samples)-1]
	t.Logf("%d moves, utilisation %.3f to %.3f", r.Moves.Total, last.Min, last.Max)
	if !r.Quiet || !r.Refilled {
		t.Errorf("quiet: %v, all copies there: %v", r.Quiet, r.Refilled)
	}
	if r.Moves.Total > moves {
		t.Errorf("%d moves, want at most %d", r.Moves.Total, moves)
	}
	if last.Max-last.Min > apart {
		t.Errorf("utilisation is %.3f to %.3f, want a difference of at most %.3f", last.Min, last.Max, apart)
	}
}

// A new empty node attracts work until the cluster is even within the band, with
// the fewest moves, whether it is the fourth node or the 1,001st.
func TestJoin(t *testing.T) {
	sizes := []struct{ nodes, chains, moves int }{{3, 60, 29}, {10, 200, 35}, {100, 2000, 37}, {1000, 10_000, 19}}
	for _, c := range sizes[:sweep.Seeds(3, 4)] {
		t.Run(fmt.Sprintf("%d and one more", c.nodes), func(t *testing.T) {
			r := play(t, fmt.Sprintf(`
name: join
duration: 4h
nodes: [{count: %d, capacity_bytes: 1TiB}]
chains: [{count: %d, desired: 2, size: {fixed: 1GiB}}]
events: [{at: 1m, add: {count: 1}}]`, c.nodes, c.chains))
			settled(t, r, c.moves, 0.0721+float64(c.nodes+1)/float64(2*c.chains))
			added := placement.NodeID(fmt.Sprintf("n%d", c.nodes+1))
			if got := r.end.Usage(added).Ready; r.Moves.Balance != r.Moves.Total || got != r.Moves.Total {
				t.Errorf("moves: %+v, want only balance, all to the new node, which has %d copies", r.Moves, got)
			}
		})
	}
}

// A new node beside three that hold every chain takes its share within the band. It
// gets every move, and keeps what it gets.
func TestFourthNode(t *testing.T) {
	for _, c := range []struct {
		name   string
		chains int
		more   string
	}{
		{"4 chains", 4, ""},
		{"12 chains", 12, ""},
		{"100 chains", 100, ""},
		{"400 chains", 400, ""},
		{"evict-first", 60, "config: {swap_mode: evict-first}"},
		{"all of low weight", 40, "nodes: [{count: 3, weight: 0.2}]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if !strings.Contains(c.more, "nodes") {
				c.more += "\nnodes: [{count: 3}]"
			}
			r := play(t, fmt.Sprintf(`
name: fourth
duration: 12h
chains: [{count: %d, size: {fixed: 1MB}}]
events: [{at: 1m, add: {count: 1}}]
%s`, c.chains, c.more))
			share := 3 * c.chains / 4
			settled(t, r, share, 0.0721+1/float64(share))
			if got := r.end.Usage("n4").Ready; got == 0 || got != r.Moves.Total {
				t.Errorf("the new node has %d copies after %d moves", got, r.Moves.Total)
			}
		})
	}
}

// Without a cause nothing moves.
func TestEvenClusterIsQuiet(t *testing.T) {
	settled(t, play(t, "name: even\nnodes: [{count: 3}]\nchains: [{count: 50}]"), 0, 0)
}

// A node whose weight is turned down to 0.2 is emptied, and takes nothing.
func TestLowWeightEmptiesNode(t *testing.T) {
	r := play(t, `
name: low
duration: 12h
nodes: [{count: 3}]
chains: [{count: 40}]
events: [{at: 1m, add: {count: 1}}, {at: 1m, weight: {nodes: [n1], weight: 0.2}}]`)
	if got := r.end.Usage("n1").Ready; got != 0 || !r.Quiet || r.Moves.Total > 40 {
		t.Errorf("node n1 has %d copies after %d moves, want none after at most 40; quiet %v", got, r.Moves.Total, r.Quiet)
	}
	r.end.Decisions(0, func(record *placement.Record) bool {
		if d := &record.Decision; d.Kind == placement.KindOpenMove && d.To == "n1" {
			t.Errorf("%s moves to the node of low weight", d.Chain)
		}
		return true
	})
}

// A chain heavier than the gap that it would close stays where it is.
func TestHeavyChainStays(t *testing.T) {
	r := play(t, `
name: heavy
nodes: [{count: 2}]
placement: on-first-1
chains: [{name: heavy, count: 1, desired: 1, weight: {fixed: 100}}, {name: light, count: 1, desired: 1}]`)
	if heavy := r.end.Chain("heavy1"); heavy.Holder("n1") == nil || r.Moves.Total != 1 || !r.Quiet {
		t.Errorf("heavy1 is on %+v after %d moves, want n1 after the light chain's only", heavy.Holders, r.Moves.Total)
	}
}

// The copies of a node that dies are made again, and a drained node empties.
func TestLossAndDrain(t *testing.T) {
	r := play(t, `
name: loss and drain
duration: 12h
nodes: [{count: 5}]
chains: [{count: 40}]
events: [{at: 1m, lose: {nodes: [n2]}}, {at: 3h, drain: {nodes: [n3]}}]`)
	if u2, u3 := r.end.Usage("n2"), r.end.Usage("n3"); !r.Quiet || !r.Refilled || u2.Ready+u3.Ready != 0 {
		t.Errorf("quiet %v, all copies there %v, on the lost node %+v, on the drained one %+v", r.Quiet, r.Refilled, u2, u3)
	}
}

// Nodes of unequal size end evenly full for their size: all copies start on the
// smallest nodes, and another large node joins later.
func TestUnequalNodes(t *testing.T) {
	sweep.Long(t)
	size := int(sweep.Seeds(1, 4)) // more and smaller chains, with the same bytes
	r := play(t, fmt.Sprintf(`
name: unequal
duration: 8h
placement: on-first-4
nodes:
- {name: small, count: 4, capacity_bytes: 500GiB}
- {name: middle, count: 4, capacity_bytes: 1TiB}
- {name: large, count: 4, capacity_bytes: 2TiB}
chains: [{count: %d, desired: 2, size: {fixed: %dMiB}}]
events: [{at: 2h, add: {count: 1, like: large}}]`, 175*size, 2000/size))
	settled(t, r, 425*size, 0.12)

	r = play(t, `
name: unequal and few
duration: 8h
nodes: [{name: small, count: 1, capacity_bytes: 500MB}, {name: large, count: 2, capacity_bytes: 1GB}]
chains: [{count: 90, size: {fixed: 1MB}}]
events: [{at: 1m, add: {count: 1, like: small}}, {at: 1m, add: {count: 1, like: large}}]`)
	settled(t, r, 110, 0.12)
}

// With skewed sizes and weights (Zipf) the heavy copies move, not many light ones.
func TestSkewedChains(t *testing.T) {
	r := play(t, `
name: skewed
duration: 8h
nodes: [{count: 10, capacity_bytes: 10TiB}]
chains: [{count: 1000, desired: 2, size: {zipf: {s: 0.8, max: 100GiB}}, weight: {zipf: {s: 0.8, max: 100}}}]
events: [{at: 1m, add: {count: 1}}]`)
	settled(t, r, 30, 0.12)

	r = play(t, `
name: skewed and few
duration: 8h
nodes: [{count: 3}]
chains: [{count: 30, size: {fixed: 1MB}, weight: {uniform: [1, 17]}}]
events: [{at: 1m, add: {count: 2}}]`)
	settled(t, r, 45, 0.12)
}

// A load that varies by ten per cent around the level at which a node's health
// matters moves nothing but what a new node attracts.
func TestNoisyLoad(t *testing.T) {
	r := play(t, `
name: noise
duration: 3h
nodes: [{count: 20, capacity_bytes: 1TiB, load: 3, noise: 0.1}]
chains: [{count: 500, desired: 2, size: {fixed: 500MiB}}]
events: [{at: 30m, add: {count: 1}}, {at: 2h, noise: 0}]`)
	settled(t, r, 45, 0.12)
}

// A node that is drained and removed leaves an even cluster: each of its copies
// moves once.
func TestRemoveNode(t *testing.T) {
	r := play(t, `
name: remove
duration: 4h
nodes: [{count: 10, capacity_bytes: 1TiB}]
chains: [{count: 500, desired: 2, size: {fixed: 500MiB}}]
events: [{at: 1m, drain: {nodes: [n3], then: remove}}]`)
	settled(t, r, 106, 0.072)
	if r.Nodes != 9 || r.Moves.Drain != 100 {
		t.Errorf("%d nodes after %+v, want 9 after 100 drain moves", r.Nodes, r.Moves)
	}
}

// The copies of a lost zone are made in the others after the repair pause. When the
// zone comes back, its old copies are surplus, and balance fills it again.
func TestZoneLost(t *testing.T) {
	r := play(t, `
name: zone
duration: 12h
zones: [a, b, c, d]
config: {moves_max: 200, balance_moves_max: 64}
nodes: [{count: 20, capacity_bytes: 1TiB}]
chains: [{count: 400, desired: 3, size: {fixed: 500MiB}}]
events: [{at: 1m, lose: {zone: d}}, {at: 4h, return: {zone: d}}]`)
	settled(t, r, 700, 0.12)
	if r.Peak.Under != 300 || r.Peak.Unavailable != 0 || r.Moves.Repair < 290 {
		t.Errorf("at worst %+v, moves %+v: want the 300 chains of the zone under and repaired", r.Peak, r.Moves)
	}
}

// A zone that comes back within the repair pause moves nothing: its copies are
// still there.
func TestZoneBackInTime(t *testing.T) {
	r := play(t, `
name: zone back
duration: 4h
zones: [a, b, c]
nodes: [{count: 9}]
chains: [{count: 90, desired: 3}]
events: [{at: 1m, lose: {zone: b}}, {at: 10m, return: {zone: b}}]`)
	settled(t, r, 0, 0.1)
	if r.Peak.Under != 90 {
		t.Errorf("at worst %+v, want 90 chains under", r.Peak)
	}
}

// Draining every node in turn moves each copy about once: what leaves a node fills
// the one before, which is not balanced first and drained again.
func TestRollingDrain(t *testing.T) {
	sweep.Long(t)
	r := play(t, `
name: rolling
duration: 24h
nodes: [{count: 10, capacity_bytes: 1TiB}]
chains: [{count: 300, desired: 2, size: {fixed: 100MiB}}]
events: [{at: 1m, drain: {all: true, at_once: 1, then: uncordon}}]`)
	settled(t, r, 850, 0.12)
}

// The scheduler places new chains evenly, and deleted ones leave nothing behind.
func TestPlaceAndDelete(t *testing.T) {
	r := play(t, `
name: placing
duration: 8h
config: {repair_moves_in_max: 16}
zones: [a, b, c]
nodes: [{count: 9, capacity_bytes: 1TiB}]
chains: [{count: 1}]
events:
- {at: 1m, put: {name: new, count: 300, desired: 3, size: {fixed: 10MiB}}}
- {at: 1h, put: {name: more, count: 60, desired: 2, size: {fixed: 10MiB}}}
- {at: 2h, delete: {group: new, count: 150}}`)
	settled(t, r, 1020, 0.12)
	if r.Chains != 211 || r.Moves.Repair != 1020 {
		t.Errorf("%d chains after %+v, want 211 after 1,020 first copies", r.Chains, r.Moves)
	}
}

// Equal scenarios give equal bytes, and another seed gives others, also with noise,
// failures and random sizes.
func TestRepeats(t *testing.T) {
	simulate := func(seed uint64) []byte {
		s, err := Parse([]byte(`
name: again
duration: 1h
zones: [a, b, c]
nodes: [{count: 9, load: 3, noise: 0.2}]
chains: [{count: 200, size: {uniform: [1MB, 1GB]}, weight: {zipf: {s: 1, max: 50}}}]
events: [{at: 1m, lose: {count: 1}}, {at: 5m, add: {count: 1}}, {at: 20m, return: {all: true}}]`))
		if err != nil {
			t.Fatal(err)
		}
		s.Seed = seed
		r, err := Run(t.Context(), s)
		if err != nil {
			t.Fatal(err)
		}
		data, err := json.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		return append(data, r.SVG()...)
	}
	one := simulate(1)
	if !bytes.Equal(one, simulate(1)) {
		t.Error("seed 1 gave other bytes the second time")
	}
	if bytes.Equal(one, simulate(2)) {
		t.Error("seed 2 gave the bytes of seed 1")
	}
}

// Chains of very unequal weight on random nodes are levelled by few moves, and so is a node
// that joins later. More are needed if balance takes the lightest or the heaviest chains
// first, or does not begin with the fullest node.
func TestRandomStart(t *testing.T) {
	start, join := 0, 0
	for seed := range 8 {
		r := play(t, fmt.Sprintf(`
name: random
seed: %d
duration: 2h
placement: random
nodes: [{count: 10}]
chains: [{count: 500, desired: 1, size: {fixed: 100MiB}, weight: {zipf: {s: 1.1, max: 1000, cap: 110}}}]
events: [{at: 1h, add: {count: 1}}]`, seed))
		settled(t, r, 25, 0.12)
		start, join = start+r.Moves.Total-r.Events[0].Moves, join+r.Events[0].Moves
	}
	if start > 60 || start+join > 135 {
		t.Errorf("%d moves to level 8 clusters and %d after a node joined, want at most 60, and 135 in all", start, join)
	}
}

// While weights change every minute, few moves keep the nodes level, and no copy returns to a
// node that it has left, even after the return ban has ended.
func TestDriftingWeights(t *testing.T) {
	moves := 0
	for seed := range 4 {
		r := play(t, fmt.Sprintf(`
name: drift
seed: %d
duration: 2h
sample: 7s
nodes: [{count: 10}]
chains: [{count: 500, desired: 1, size: {fixed: 100MiB}, weight: {zipf: {s: 1.1, max: 1000, cap: 110}}}]
events: [{at: 0s, drift: {share: 0.02, factor: [0.3, 3]}}]`, seed))
		moves += r.Moves.Total
		level := 0.0
		for _, s := range r.Samples {
			level += s.Max / float64(len(r.Samples))
		}
		if level > 1.06 {
			t.Errorf("seed %d: the fullest node is at %.3f of the mean on average, want at most 1.06", seed, level)
		}
		entered := map[string]bool{} // chain and node, from the newest move to the oldest
		r.end.Decisions(0, func(record *placement.Record) bool {
			if d := &record.Decision; d.Kind == placement.KindOpenMove {
				entered[fmt.Sprint(d.Chain, d.To)] = true
				if entered[fmt.Sprint(d.Chain, d.From)] {
					t.Errorf("seed %d: %s returns to %s", seed, d.Chain, d.From)
				}
			}
			return true
		})
	}
	if moves > 405 {
		t.Errorf("%d moves in 4 runs, want at most 405", moves)
	}
}

// With "placement: scheduled" all copies are there at the start, where the chains prefer them, so
// nothing is left to move.
func TestScheduledPlacement(t *testing.T) {
	r := play(t, `
name: scheduled
placement: scheduled
nodes: [{name: fast, count: 4, labels: {disk: ssd}}, {name: slow, count: 4}]
chains: [{count: 100, desired: 2, spec: {prefer: [disk=ssd]}}, {name: d, count: 100, desired: 2, spec: {require: ["!disk"]}}]`)
	if first := r.Samples[0]; first.Under != 0 || first.Unavailable != 0 {
		t.Errorf("at the start: %+v", first)
	}
	settled(t, r, 0, 0.1)
}

// Without capacities, any copy evens out the load as well as another. A new node then gets its share of each table,
// whatever the names and the sizes of the shards.
func TestJoinMixesTablesOfAnySize(t *testing.T) {
	for _, c := range []struct{ events, users string }{
		{"10MiB", "20GiB"},
		{"4GiB", "1GiB"},
		{"1000MiB", "1050MiB"},
		{"1500MiB", "1000MiB"},
		{"10KiB", "1MiB"},
	} {
		t.Run(c.events+" and "+c.users, func(t *testing.T) {
			r := play(t, fmt.Sprintf(`
name: tables
tick: 5s
nodes: [{count: 1}]
chains:
  - {name: events, count: 32, desired: 1, size: {fixed: %s}}
  - {name: users, count: 32, desired: 1, size: {fixed: %s}}
events: [{at: 1m, add: {count: 1}}]`, c.events, c.users))
			added := r.PerNode[1]
			if added.Copies < 30 {
				t.Fatalf("the new node has %d copies, want about 32", added.Copies)
			}
			if got := 100 * added.Groups["events"] / added.Copies; got < 40 || got > 60 {
				t.Errorf("the new node has %v, want about as many of each table", added.Groups)
			}
		})
	}
}

// A few large copies hold most of the data. New nodes take their share of them, so that the old disks are relieved.
// The small copies do not wait for that.
func TestJoinSharesLargeCopies(t *testing.T) {
	for _, name := range []string{"archive", "videos"} {
		for _, c := range []struct{ old, added, large, small, desired, largeMin, largeMax int }{
			{3, 1, 12, 84, 1, 2, 4},
			{3, 2, 12, 84, 1, 2, 3},
			{3, 3, 12, 84, 1, 2, 2},
			{4, 1, 12, 84, 3, 6, 8},
			{12, 1, 24, 168, 3, 5, 6},
			{20, 1, 8, 400, 1, 0, 1},
			{20, 1, 20, 400, 1, 0, 1},
		} {
			scenario := fmt.Sprintf(`
name: large
tick: 5s
nodes: [{count: %[1]d}]
chains:
  - {name: %[2]s, count: %[5]d, desired: %[3]d, size: {fixed: 20GiB}}
  - {name: small, count: %[6]d, desired: %[3]d, size: {fixed: 200MiB}}
events: [{at: 1m, add: {count: %[4]d}}]`, c.old, name, c.desired, c.added, c.large, c.small)
			early := play(t, scenario+"\nduration: 6m").PerNode
			for i, n := range play(t, scenario).PerNode {
				if large := n.Groups[name]; large < c.largeMin || large > c.largeMax || 3*early[i].Copies < 2*n.Copies {
					t.Errorf("%+v: node %d has %v after five minutes, and then %v", c, i+1, early[i].Groups, n.Groups)
				}
			}
		}
	}
}
