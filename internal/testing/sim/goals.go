package sim

import (
	"math/rand/v2"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// newGoals returns the source for racks, named resources, isolation and growth, or nil for a world
// without them. It is a source of its own, so that the seeds of other worlds keep their histories.
func newGoals(o Options) *rand.Rand {
	if o.Seed%3 != 2 || o.Quiet {
		return nil
	}
	return rand.New(rand.NewPCG(o.Seed, placement.GoalsLevel))
}

func (w *World) hasGoals() bool {
	return w.goals != nil && w.Machine.View().FeatureLevel >= placement.GoalsLevel
}

// equip draws the rack, the named resources and the load capacity of a machine.
func (w *World) equip(h *hardware) {
	rng := w.goals
	if rng == nil {
		return
	}
	h.rack = []string{"", "r1", "r2", "r3"}[rng.IntN(4)]
	if rng.IntN(6) > 0 {
		h.resources = placement.Resources{{Name: "cpu", Amount: placement.Amount(2+rng.IntN(10)) * placement.AmountOne}}
	}
	if rng.IntN(3) == 0 {
		h.loadCapacity = placement.Amount(1+rng.IntN(4)) * placement.AmountOne
	}
}

// demand lets some specs use cpu, or isolate their copies.
func (w *World) demand(spec *placement.Spec) {
	if !w.hasGoals() {
		return
	}
	if w.goals.IntN(3) == 0 {
		spec.Uses = placement.Resources{{Name: "cpu", Amount: placement.Amount(1+w.goals.IntN(6)) * placement.AmountOne / 2}}
		w.Faults["chain uses a resource"]++
	}
	if w.goals.IntN(3) == 0 {
		spec.Isolate = []placement.Isolation{placement.IsolateZone, placement.IsolateRack}[w.goals.IntN(2)]
		w.Faults["chain isolated"]++
	}
}

// grow lets a copy without content change its size in place, now and then. Its node reports that.
func (w *World) grow() {
	if !w.hasGoals() || w.healed || w.goals.IntN(4) > 0 {
		return
	}
	n := w.nodes[w.goals.IntN(len(w.nodes))]
	if !n.up || len(n.disk) == 0 || n.inventoried.incarnation == 0 {
		return
	}
	x := &n.disk[w.goals.IntN(len(n.disk))]
	isContent := x.SHA256 != "" || x.Version != 0 // adopted data without a hash is known by its size
	if isContent || x.Foreign || x.SizeBytes >= existingMin || n.wrong[*x] {
		return
	}
	x.SizeBytes = 1 + w.goals.Int64N(existingMin-1)
	w.Faults["copy grown"]++
	w.note("%s on %s has %d bytes", x.Chain, n.id, x.SizeBytes)
	d := placement.Tasks{Lineage: n.view.Lineage, Incarnation: n.inventoried.incarnation, Revision: n.view.Revision}
	n.send(d, false, []placement.ReportItem{x.Item()})
}

// mayGet reports whether its named resources and its isolation let c get another copy on n.
func mayGet(v *fsm.View, c *placement.Chain, n *placement.Node) bool {
	for _, r := range c.Spec.Uses {
		if v.Used(n.ID).Get(r.Name)+r.Amount > n.Resources.Get(r.Name) {
			return false
		}
	}
	return v.Isolated(c, "", n)
}
