package simulator

import "testing"

// New copies land where they can stay, also if the nodes of the smaller zone are busy.
func TestNewCopiesStay(t *testing.T) {
	r := play(t, `
name: new
duration: 4h
nodes: [{name: a, count: 3, zone: a}, {name: b, count: 2, zone: b}]
chains: [{count: 1, desired: 1}]
events: [{at: 1m, put: {name: new, count: 60, desired: 2, size: {fixed: 0}}}]`)
	if r.Moves.Repair != 120 || r.Moves.Total != 120 || !r.Refilled {
		t.Errorf("%+v for 120 new copies; all there: %v", r.Moves, r.Refilled)
	}
}
