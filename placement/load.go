package placement

import "math"

// Load is the committed measurement of the load that one copy of a chain causes. The service chooses the
// unit, such as requests or CPU, and Value is in thousandths of that unit. For a chain with an owner, Value
// is the owner's load, and each other copy counts as a tenth of Value.
type Load struct {
	Value int64
	Owner NodeID // the node whose entry in Loads.Nodes includes the owner's load
}

// LoadMax is the largest measured load, in thousandths.
const LoadMax = 1_000_000_000_000_000

// LoadOf returns a measured load in thousandths. ok is false if it is not a number from 0 to
// 10^12.
func LoadOf(value float64) (load int64, ok bool) {
	if !(value >= 0 && value <= LoadMax/1000) {
		return 0, false
	}
	return int64(math.Round(value * 1000)), true
}

// On returns the load that a copy of the chain causes, or would cause, on the node.
func (l Load) On(c *Chain, node NodeID) int64 {
	if c.Spec.Owned && (node == "" || node != l.Owner) {
		return l.Value / 10
	}
	return l.Value
}

// LoadTotal is the sum of the measured loads, and the sum of the declared weights, of some chains or
// copies.
type LoadTotal struct{ Load, Weight int64 }

// Add returns the sum of two totals.
func (t LoadTotal) Add(u LoadTotal) LoadTotal { return LoadTotal{t.Load + u.Load, t.Weight + u.Weight} }

// Neg returns the negated total.
func (t LoadTotal) Neg() LoadTotal { return LoadTotal{-t.Load, -t.Weight} }

// Loads are the measured loads of a state. The zero value has none.
type Loads struct {
	Chains Table[ChainID, Load]     // the measured chains outside pools; nil = none
	Nodes  Table[NodeID, LoadTotal] // totals of the measured copies on each node
	Total  LoadTotal                // total of the measured chains, each counted once
	// Unit is the measured load that equals a chain weight of 1. It follows the mean load per weight of the
	// measured chains. A change of Unit reweighs every measured chain, so Unit changes only in steps of a
	// quarter.
	Unit int64
	// Pooled has the measured chains of pools, which count in none of the above. nil = none.
	Pooled Table[ChainID, Load]
	// Variation is how far the latest loads are from their averages, in per cent of the total; 0 = the loads
	// are steady. Only [View.Averages] has it.
	Variation uint8
}

// WeightOf converts a measured load to a weight in millionths.
func (l *Loads) WeightOf(load int64) int64 {
	return int64(min(float64(load)*(float64(ScoreOne)/float64(max(l.Unit, 1))), LoadMax))
}

// Measured returns the committed load of a chain. ok is false if it is not measured.
func (v *View) Measured(chain ChainID) (l Load, ok bool) {
	if v.Loads.Chains != nil {
		l, ok = v.Loads.Chains.Get(chain)
	}
	if !ok && v.Loads.Pooled != nil {
		l, ok = v.Loads.Pooled.Get(chain)
	}
	return l, ok
}

// WeightOn returns what a copy of c weighs on node, in millionths: its measured load, or else
// the declared weight.
func (v *View) WeightOn(c *Chain, node NodeID) int64 {
	if l, ok := v.Measured(c.ID); ok {
		return v.Loads.WeightOf(l.On(c, node))
	}
	return c.Spec.Weight
}

// OwnerWeight returns how much weight a holder gains, in millionths, when it becomes the owner of a chain with
// that load.
func (l *Loads) OwnerWeight(load Load) int64 {
	return l.WeightOf(load.Value) - l.WeightOf(load.Value/10)
}

// Weight returns the total weight of the copies on a node, in millionths.
func (v *View) Weight(node NodeID) int64 { return v.Usage(node).Weight + v.Loads.Excess(node) }

// Excess returns the measured weight of a node's copies minus their declared weight, in millionths. Copies
// without a measurement do not count.
func (l *Loads) Excess(node NodeID) int64 {
	if l.Chains == nil {
		return 0
	}
	t, _ := l.Nodes.Get(node)
	return l.WeightOf(t.Load) - t.Weight
}
