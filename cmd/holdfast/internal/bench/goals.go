package bench

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Goals says what a generated state asks of the scheduler besides zones and an even load. The
// state meets these goals.
type Goals struct {
	Racks        bool // the nodes are in racks
	Resources    bool // every chain uses three named resources
	AntiAffinity bool // every chain keeps away from the others of its group
}

// Sizes of groups and racks.
const (
	groupChains = 500
	rackNodes   = 20
)

// grouped reports whether a tenant's chains are a group of neighbours, which is spread evenly.
func (g Goals) grouped() bool { return g.Resources || g.AntiAffinity }

func (w *world) racksPerZone() int { return max(2, len(w.nodes)/zones/rackNodes) }

// specCount returns the number of tenants. Each has its own spec.
func (w *world) specCount() int {
	if w.goals.grouped() {
		return w.tenantOf(w.chains-1) + 1
	}
	return min(tenants, w.chains)
}

// tenantOf returns the tenant of the i-th chain.
func (w *world) tenantOf(i int) int {
	if w.goals.grouped() {
		return i / groupChains
	}
	return i % tenants
}

// turnInGroup returns when the i-th chain gets its node in zone z. The turns of a group follow each
// other, so its copies are spread as evenly as they can be. Their order differs between zones.
func (w *world) turnInGroup(i, z int) int {
	group := w.tenantOf(i)
	first := group * groupChains
	return first + (i-first+z*(group+1))%min(groupChains, w.chains-first)
}

// usualUses returns what the average copy uses.
func usualUses() placement.Resources {
	return placement.Resources{
		{Name: "cpu", Amount: placement.AmountOne / 2},
		{Name: "memory", Amount: 256 * placement.AmountOne},
		{Name: "network", Amount: 10 * placement.AmountOne},
	}
}

// tenantSpec returns the spec of a tenant's chains.
func (w *world) tenantSpec(tenant int) placement.Spec {
	s := specOf(tenant)
	if !w.goals.grouped() {
		return s
	}
	name := fmt.Sprintf("t%02d", tenant)
	s.Labels = placement.Labels{{Key: "tenant", Value: name}}
	if w.goals.AntiAffinity {
		s.AntiAffinity = []string{"tenant=" + name}
	}
	if w.goals.Resources {
		s.Uses = usualUses()
		for i, period := range []int{5, 7, 11} { // 75 to 125 % of the usual, in many combinations
			s.Uses[i].Amount = s.Uses[i].Amount * placement.Amount(75+50*(tenant%period)/(period-1)) / 100
		}
	}
	return s
}

func (w *world) noteGoals(r *Report) {
	if w.goals.Racks {
		r.note("Each zone has up to %d racks.", w.racksPerZone())
	}
	if w.goals.Resources {
		r.note("Every chain uses cpu, memory and network. The amounts differ between groups of %d chains.", groupChains)
	}
	if w.goals.AntiAffinity {
		r.note("Every chain keeps away from the others of its group of %d. Each group is spread evenly.", groupChains)
	}
}
