package sim

import (
	"testing"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// However reports are reordered, the parts of an inventory must reach the log in their order, as those of a real
// node do. Otherwise the last part makes the first one outdated, and the state never learns of its copies.
func TestPartsOfInventoryKeepTheirOrder(t *testing.T) {
	for seed := range uint64(20) {
		w := New(Options{Seed: seed, Nodes: 1, Quiet: true})
		n := w.nodes[0]
		n.find(w.newPiece("c1", true))
		n.find(w.newPiece("c2", true))
		w.scripted = map[string]int{"inventory in parts": 1, "reports reordered": 1}
		if err := w.found(placement.DefaultConfig()); err != nil {
			t.Fatal(err)
		}
		if err := w.step(stepMin); err != nil {
			t.Fatal(err)
		}
		known := 0
		w.Machine.View().UnlistedCopies(n.id, func(fsm.UnlistedCopy) bool {
			known++
			return true
		})
		if known != 2 {
			t.Errorf("seed %d: the state knows %d of 2 copies", seed, known)
		}
	}
}
