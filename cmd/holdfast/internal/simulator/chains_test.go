package simulator

import (
	"slices"
	"testing"
)

func ownedOf(r outcome) []int {
	var list []int
	for _, n := range r.PerNode {
		list = append(list, n.Owned)
	}
	return list
}

// Owners are spread by the leader's plan, and leave a node that is lost, restarted or drained.
func TestOwners(t *testing.T) {
	for _, c := range []struct {
		name, more string
		idle       bool // the first node owns nothing in the end
	}{
		{"balance", "", false},
		{"a long cooldown", "config: {owner_cooldown: 1h}", false},
		{"a loss", "events: [{at: 10s, lose: {nodes: [n1]}}]", true},
		{"a restart", "events: [{at: 10s, lose: {nodes: [n1]}}, {at: 11s, return: {all: true}}]", false},
		{"a drain", "events: [{at: 10s, drain: {nodes: [n1]}}]", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := play(t, "name: x\nduration: 12h\nnodes: [{count: 4}]\nchains: [{count: 48, size: {fixed: 1MB}, spec: {owned: true}, start: {owners: [n1]}}]\n"+c.more)
			owned := ownedOf(r)
			if c.idle && owned[0] == 0 {
				owned = owned[1:]
			}
			if share := 48 / len(owned); c.idle != (len(owned) == 3) || slices.Max(owned) > share+2 || r.Vacant != 0 || !r.Quiet {
				t.Errorf("the nodes own %v; %d vacant, quiet: %v", ownedOf(r), r.Vacant, r.Quiet)
			}
			if c.name == "balance" && r.HandOvers < 34 {
				t.Errorf("%d hand-overs", r.HandOvers)
			}
		})
	}
}

// Chains return at once to a node that has crashed, although it keeps the unsaved copies of those that it owned.
func TestReturnToUnsavedCopies(t *testing.T) {
	r := play(t, `
name: x
duration: 20m15s
nodes: [{count: 3}]
chains: [{count: 12, desired: 2, size: {fixed: 1MB}, spec: {owned: true}}]
events:
- {at: 10s, lose: {nodes: [n1]}}
- {at: 10m, return: {all: true}}
- {at: 20m10s, drain: {nodes: [n2]}}`)
	if r.PerNode[0].Copies != 12 || r.CalledOff.Total != 0 || r.end.OrphanCount() != 0 {
		t.Errorf("n1 has %d copies; called off: %+v; %d orphans", r.PerNode[0].Copies, r.CalledOff, r.end.OrphanCount())
	}
}

// Balance follows the measured load, not the equal weights: provoked by one node's chains getting busy.
func TestMeasuredLoad(t *testing.T) {
	for _, change := range []string{"factor: 5", "to: {fixed: 500}"} {
		r := play(t, `
name: x
nodes: [{count: 2}]
chains:
- {name: hot, count: 40, desired: 1, size: {fixed: 0}, load: {fixed: 100}, start: {nodes: [n1]}}
- {name: cold, count: 40, desired: 1, size: {fixed: 0}, load: {fixed: 100}, start: {nodes: [n2]}}
events: [{at: 10m, load: {group: hot, `+change+`}}]`)
		a, b := r.PerNode[0].MeasuredLoad, r.PerNode[1].MeasuredLoad
		if a+b != 24_000 || max(a, b) > 1.1*12_000 || r.Events[0].Moves != r.Moves.Total || !r.Quiet {
			t.Errorf("%s: loads %v and %v after %d moves, quiet: %v", change, a, b, r.Moves.Total, r.Quiet)
		}
	}
}

// A drift changes the measured load of a chain that has one, and leaves its weight.
func TestDriftOfMeasuredLoad(t *testing.T) {
	r := play(t, `
name: x
nodes: [{count: 1}]
chains: [{count: 4, desired: 1, load: {fixed: 10}}]
events: [{at: 1m, drift: {share: 1, factor: [3, 3], for: 5m}}]`)
	if got, weight := r.PerNode[0].MeasuredLoad, r.end.Chain("c1").Spec.Weight; got != 120 || weight != 1_000_000 {
		t.Errorf("load %v, weight %d", got, weight)
	}
}

// A chain that grows counts with its real size on its holders, on one that was away meanwhile, and
// when it is copied.
func TestGrowth(t *testing.T) {
	r := play(t, `
name: x
config: {balance_moves_max: 0, repair_delay: 1h}
nodes: [{count: 3}]
chains: [{count: 2, desired: 2, size: {fixed: 1000}, start: {nodes: [n1, n2]}}]
events:
- {at: 1m, lose: {nodes: [n2]}}
- {at: 2m, grow: {group: c, count: 1, factor: 2, by: 100, every: 1m, for: 3m}}
- {at: 10m, return: {all: true}}
- {at: 20m, drain: {nodes: [n1]}}`)
	const want = 8700 + 1000
	if n := r.PerNode; n[0].Bytes != 0 || n[1].Bytes != want || n[2].Bytes != want || r.Bytes != want || r.end.Chain("c1").Spec.SizeBytes != 1000 {
		t.Errorf("%d bytes moved, want %d; %+v", r.Bytes, want, n)
	}
}

// The refill time of an event does not depend on what the next event takes away.
func TestRefillBeforeALoss(t *testing.T) {
	r := play(t, fewNodes+"events: [{at: 1m, add: {count: 1}}, {at: 1h, lose: {count: 1}}]")
	if got := r.Events[0].RefillSeconds; got == nil || *got != 0 {
		t.Errorf("%v, want 0", got)
	}
}
