package scheduler

import (
	"fmt"
	"maps"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Thresholds below which a new load is not committed.
const (
	loadChangeDivisor = 4   // a quarter of the committed load
	nodeLoadDivisor   = 100 // 1 % of the mean load of a node
)

// ChangedLoads returns, sorted by id, the chains whose measured load differs enough from the committed load to
// matter for placement. The difference must be at least a quarter of the committed load, and at least 1 % of a
// node's mean load. A chain without a committed load is always included.
func ChangedLoads(v *placement.View, measured map[placement.ChainID]int64) []placement.ChainID {
	total := int64(0)
	v.Nodes.Ascend("", func(id placement.NodeID, _ *placement.Node) bool {
		total += v.Weight(id)
		return true
	})
	least := total / int64(max(v.Nodes.Len(), 1)) / nodeLoadDivisor
	return slices.DeleteFunc(slices.Sorted(maps.Keys(measured)), func(id placement.ChainID) bool {
		if v.Chain(id) == nil {
			return true
		}
		old, known := v.Measured(id)
		change := max(measured[id]-old.Value, old.Value-measured[id])
		return known && (change == 0 || change < old.Value/loadChangeDivisor || v.Loads.WeightOf(change) < least)
	})
}

// usesAverages reports whether copies are placed by the long-term averages of measured loads, instead of the latest
// values.
func (in *Input) usesAverages() bool {
	return in.Scorer != nil && in.Scorer.Traits().Averages &&
		in.View.Averages.Chains != nil && in.Config.LoadHalfLife != placement.NoAverage
}

// placementView returns the state with the loads by which copies are placed: the averages, or the latest values.
func (in *Input) placementView() *placement.View {
	if !in.usesAverages() {
		return in.View
	}
	v := *in.View
	v.Loads = v.Averages
	return &v
}

// laggingAverageText explains that a holder's load has risen, but its long-term average does not show that yet. ok is
// false if the chain has no such holder.
func (p *pass) laggingAverageText(c *placement.Chain) (text, change string, ok bool) {
	if !p.usesAverages() {
		return "", "", false
	}
	for _, h := range c.Holders {
		latest, _ := p.View.Loads.Nodes.Get(h.Node)
		average, _ := p.View.Averages.Nodes.Get(h.Node)
		if latest.Load-average.Load > average.Load/loadChangeDivisor {
			text = fmt.Sprintf(
				"node %s has a measured load of %g, but copies follow its slow average of %g (load_half_life %s)",
				h.Node, float64(latest.Load)/1000, float64(average.Load)/1000,
				briefDuration(p.view.Config.LoadHalfLife.Duration()))
			return text, "that load lasts", true
		}
	}
	return "", "", false
}
