package simulator

import (
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
)

// still keeps balance from changing the start.
const still = "name: x\nduration: 1s\nconfig: {balance_moves_max: 0}\n"

func holdersOf(r outcome, chain placement.ChainID) string {
	var nodes []string
	for _, h := range r.end.Chain(chain).Holders {
		nodes = append(nodes, string(h.Node))
	}
	return strings.Join(nodes, " ")
}

func copiesOf(r outcome, group string) []int {
	var list []int
	for _, n := range r.PerNode {
		list = append(list, n.Groups[group])
	}
	return list
}

// Whatever the placement of the other chains, those with a start are where it says, and the given
// nodes own them.
func TestGivenStart(t *testing.T) {
	for _, placing := range []string{"even", "random", "scheduled", "on-first-3"} {
		t.Run(placing, func(t *testing.T) {
			r := play(t, still+"placement: "+placing+`
zones: [a, b]
nodes: [{count: 4}]
chains:
- {name: listed, count: 3, desired: 2, spec: {owned: true}, start: {holders: [[n1, n3], [n2, n3]], owners: [n3]}}
- {name: set, count: 5, desired: 2, start: {zone: b}}
- {name: owned, count: 4, desired: 2, spec: {owned: true}, start: {owners: [n4, n1]}}
- {name: other, count: 6, desired: 1}`)
			for chain, want := range map[placement.ChainID]string{"listed1": "n1 n3", "listed2": "n2 n3", "listed3": "n1 n3", "set5": "n2 n4"} {
				if got := holdersOf(r, chain); got != want {
					t.Errorf("%s is on %s, want %s", chain, got, want)
				}
			}
			for chain, want := range map[placement.ChainID]placement.NodeID{"listed2": "n3", "owned1": "n4", "owned2": "n1", "owned3": "n4"} {
				if got := r.end.Owner(chain).Node; got != want {
					t.Errorf("%s is owned by %q, want %s", chain, got, want)
				}
			}
			if got := copiesOf(r, "set"); !slices.Equal(got, []int{0, 5, 0, 5}) || r.Peak.Under != 0 || r.Moves.Total+r.Surplus != 0 {
				t.Errorf("the set has %v copies, %d chains lacked one, %d moves, %d drops", got, r.Peak.Under, r.Moves.Total, r.Surplus)
			}
		})
	}
}

// A start with too few or too many copies is repaired.
func TestStartWithWrongCounts(t *testing.T) {
	r := play(t, "name: x\nnodes: [{count: 4}]\nchains: [{count: 3, desired: 2, start: {holders: [[n1], [], [n1, n2, n3]]}}]")
	if r.Samples[0].Under != 2 || r.Moves.Repair != 3 || r.Surplus != 1 || !r.Refilled {
		t.Errorf("%d chains lacked a copy; %+v, %d drops, all there: %v", r.Samples[0].Under, r.Moves, r.Surplus, r.Refilled)
	}
}

// A generated start keeps isolation and named capacities, even if copies are missing then.
func TestStartKeepsHardRules(t *testing.T) {
	for _, placing := range []string{"even", "random"} {
		r := play(t, still+"placement: "+placing+`
zones: [a, b]
nodes: [{count: 4, resources: {cpu: 2.5}}]
chains:
- {name: apart, count: 10, spec: {isolate: zone}}
- {name: busy, count: 9, desired: 1, spec: {uses: {cpu: 1}}}`)
		if got := copiesOf(r, "busy"); !slices.Equal(got, []int{2, 2, 2, 2}) || r.Sharing.Zone != 0 || r.Samples[0].Under != 11 {
			t.Errorf("%s: %v busy copies, %+v, %d chains lack a copy", placing, got, r.Sharing, r.Samples[0].Under)
		}
		if n := r.PerNode[0]; n.Uses["cpu"] != 2 || n.Resources["cpu"] != 2.5 {
			t.Errorf("%s: %+v", placing, n)
		}
	}
}

// An even start uses the racks, and gives a node its share of the load capacity.
func TestEvenStart(t *testing.T) {
	r := play(t, still+"zones: [a, b]\nnodes: [{count: 8, racks: [r1, r2]}]\nchains: [{count: 40}]")
	if r.Sharing != (Sharing{Zone: 40}) {
		t.Errorf("%+v", r.Sharing)
	}
	r = play(t, still+`
nodes: [{name: s, count: 1, load_capacity: 1, capacity_bytes: 9TB}, {name: l, count: 1, load_capacity: 3, capacity_bytes: 1TB}]
chains: [{count: 40, desired: 1}]`)
	if got := copiesOf(r, "c"); !slices.Equal(got, []int{10, 30}) || r.Samples[0].Max != 1 {
		t.Errorf("%v copies, utilisation %v", got, r.Samples[0].Max)
	}
}

// Racks of different zones differ, and a lost rack takes only its own nodes.
func TestRacks(t *testing.T) {
	r := play(t, still+`
zones: [a, b]
nodes: [{count: 8, racks: [r1, r2]}]
chains: [{count: 4, desired: 2, start: {holders: [[n1, n5], [n1, n3], [n1, n2], [n4, n8]]}}]
events: [{at: 0s, lose: {zone: b, rack: r2}}]`)
	var got []string
	for _, n := range r.PerNode {
		if n.State != placement.NodeAlive {
			got = append(got, string(n.ID)+" "+n.Zone+" "+n.Rack)
		}
	}
	if !slices.Equal(got, []string{"n4 b r2", "n8 b r2"}) || r.Samples[len(r.Samples)-1].Unavailable != 1 || r.Sharing != (Sharing{Zone: 2, Rack: 1}) {
		t.Errorf("down: %v; %+v", got, r.Sharing)
	}
}

// What only a run can find wrong is an error that names the key.
func TestRunNamesTheKey(t *testing.T) {
	for yaml, want := range map[string]string{
		"[{count: 2, start: {holders: [[n1], [n9]]}}]":                                    `chains[0].start.holders[1]: there is no node "n9"`,
		"[{count: 2, start: {nodes: [n1, m2]}}]":                                          `chains[0].start.nodes: there is no node "m2"`,
		"[{count: 2, start: {nodes: [n1], zone: b}}]":                                     "chains[0].start.nodes: no node matches",
		"[{count: 2, spec: {owned: true}, start: {holders: [[n1], [n2]], owners: [n1]}}]": "chains[0].start.owners: node n1 is none of the holders of chain c2",
		"[{count: 2}]\nevents: [{at: 1s, load: {all: true, factor: 2}}]":                  "factor: chain c1 has no measured load",
		"[{count: 2}]\nevents: [{at: 1s, grow: {chains: [c3], by: 1}}]":                   `chains: there is no chain "c3"`,
		"[{count: 2}]\nevents: [{at: 1s, grow: {prefix: d, by: 1}}]":                      "it selects no chain",
	} {
		s, err := Parse([]byte("name: x\nzones: [a, b]\nnodes: [{count: 3}]\nchains: " + yaml))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Run(t.Context(), s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\n  error %v\n  want  %s", yaml, err, want)
		}
	}
}
