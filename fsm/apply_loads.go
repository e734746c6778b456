package fsm

import (
	"slices"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// SetLoads commits the measured loads of chains, and sets their long-term averages to the same values
// (docs/concepts/scoring.md#measured-load). Only the leader sends it. The result has a code for each chain.
// Added in feature level 4.
type SetLoads struct {
	Chains []placement.ChainID `cbor:"1,keyasint"` // at most ItemsMax
	Loads  []int64             `cbor:"2,keyasint"` // in the same order, see placement.Load
}

// SetAverages is like [SetLoads], but sets the long-term average of each load separately. Added in feature
// level 13.
type SetAverages struct {
	Chains   []placement.ChainID `cbor:"1,keyasint"`
	Loads    []int64             `cbor:"2,keyasint"`
	Averages []int64             `cbor:"3,keyasint"`

	Variation uint8 `cbor:"4,keyasint,omitempty"` // of all loads, see placement.Loads
}

func (*SetLoads) kind() opKind    { return opSetLoads }
func (*SetAverages) kind() opKind { return opSetAverages }

func (t *tx) setLoads(b *SetLoads) Result { return t.storeLoads(b.Chains, b.Loads, b.Loads) }

func (t *tx) setAverages(b *SetAverages) Result {
	if t.level < feature.Steady {
		return refuse(placement.Unsupported,
			"averages: every server must first be upgraded; the cluster is at feature level %d", t.level)
	}
	if len(b.Averages) != len(b.Chains) {
		return refuse(placement.Invalid, "averages: %d given for %d chains", len(b.Averages), len(b.Chains))
	}
	r := t.storeLoads(b.Chains, b.Loads, b.Averages)
	if r.OK() {
		t.loads.variation = b.Variation
	}
	return r
}

// storeLoads stores measured loads and their averages. The chains keep their revisions, because only the
// scheduler waits for a new load.
func (t *tx) storeLoads(chains []placement.ChainID, loads, averages []int64) Result {
	if len(chains) > ItemsMax || len(loads) != len(chains) {
		return refuse(placement.Invalid, "loads: %d given for %d chains, at most %d fit one operation",
			len(loads), len(chains), ItemsMax)
	}
	r := Result{Items: make([]placement.Code, len(chains))}
	rev := t.nextRevision()
	for i, id := range chains {
		c := t.chain(id)
		switch {
		case c == nil:
			r.Items[i] = placement.UnknownChain
		case min(loads[i], averages[i]) < 0 || max(loads[i], averages[i]) > placement.LoadMax:
			r.Items[i] = placement.Invalid
		default:
			t.loads.set(c, loads[i], averages[i], t.owners.of(id))
			t.noteChange(Change{Revision: rev, Kind: ChangeLoad, ID: string(c.ID), Pool: c.Spec.Pool})
		}
	}
	hasCopies := func(id placement.ChainID) bool { return t.chain(id).MayHaveCopies().OK() }
	if len(chains) == 0 || slices.ContainsFunc(chains, hasCopies) { // the chains of pools do not affect the unit
		t.loads.latest.adjustUnit()
		t.loads.average.adjustUnit()
	}
	return r
}

// loadTables has the latest loads, which decide hand-overs, and their long-term averages, which decide
// moves of copies. The chains of pools have no average. Below feature level 13, the averages equal the
// latest loads.
type loadTables struct {
	latest, average loadTable
	variation       uint8 // see placement.Loads
}

func (t *loadTables) set(c *placement.Chain, load, average int64, o *placement.Owner) {
	t.latest.set(c, load, o)
	if c.Spec.Pool == "" {
		t.average.set(c, average, o)
	}
}

func (t *loadTables) updateChain(before, after *placement.Chain, o *placement.Owner) {
	t.latest.updateChain(before, after, o)
	t.average.updateChain(before, after, o)
}

func (t *loadTables) copyTo(v *placement.View) {
	v.Loads = t.latest.view()
	v.Averages = t.average.view()
	v.Averages.Variation = t.variation
}

// loadTable has the measured load of chains. Only the values and the unit are encoded; the
// rest is derived from them, the chains and their owners.
type loadTable struct {
	chains        *btree.Map[placement.ChainID, placement.Load]
	nodes         *btree.Map[placement.NodeID, placement.LoadTotal] // the total load of the measured copies on each node
	total         placement.LoadTotal                               // the total load of the measured chains
	loadPerWeight int64                                             // see placement.Loads
	poolChains    *btree.Map[placement.ChainID, placement.Load]     // the chains of pools, which are in no total
}

func newLoadTable() loadTable {
	return loadTable{
		chains: new(btree.Map[placement.ChainID, placement.Load]), nodes: new(btree.Map[placement.NodeID, placement.LoadTotal]),
		poolChains: new(btree.Map[placement.ChainID, placement.Load]),
	}
}

// set stores the load of c.
func (t *loadTable) set(c *placement.Chain, value int64, o *placement.Owner) {
	if c.Spec.Pool != "" {
		t.poolChains.Set(c.ID, placement.Load{Value: value})
		return
	}
	if old, ok := t.chains.Get(c.ID); ok {
		t.addToTotals(c, old, -1)
	}
	l := placement.Load{Value: value, Owner: nextOwner(o)}
	t.chains.Set(c.ID, l)
	t.addToTotals(c, l, +1)
}

// updateChain updates the totals after a chain or its owner has changed. The first two arguments are the
// chain before and after the change; nil means that it does not exist.
func (t *loadTable) updateChain(before, after *placement.Chain, o *placement.Owner) {
	if after == nil && before.Spec.Pool != "" {
		t.poolChains.Delete(before.ID)
	}
	if t.chains.Len() == 0 || before == nil {
		return
	}
	l, ok := t.chains.Get(before.ID)
	if !ok {
		return
	}
	t.addToTotals(before, l, -1)
	if after == nil {
		t.chains.Delete(before.ID)
		return
	}
	if owner := nextOwner(o); owner != l.Owner {
		l.Owner = owner
		t.chains.Set(after.ID, l)
	}
	t.addToTotals(after, l, +1)
}

// nextOwner returns the node that is charged with an owned chain's load: the successor during a hand-over,
// and otherwise the owner.
func nextOwner(o *placement.Owner) placement.NodeID {
	switch {
	case o == nil:
		return ""
	case o.To != "":
		return o.To
	}
	return o.Node
}

// addToTotals adds (sign +1) or subtracts (-1) a chain and its copies.
func (t *loadTable) addToTotals(c *placement.Chain, l placement.Load, sign int64) {
	t.total = t.total.Add(placement.LoadTotal{Load: sign * l.Value, Weight: sign * c.Spec.Weight})
	for i := range c.Holders {
		h := &c.Holders[i]
		if h.Phase == placement.Dropping {
			continue
		}
		sum, _ := t.nodes.Get(h.Node)
		sum = sum.Add(placement.LoadTotal{Load: sign * l.On(c, h.Node), Weight: sign * c.Spec.Weight})
		if sum == (placement.LoadTotal{}) {
			t.nodes.Delete(h.Node)
			continue
		}
		t.nodes.Set(h.Node, sum)
	}
}

// adjustUnit resets the unit, the load that counts as a chain weight of 1, to the mean load per weight. It
// does so only if the two differ by more than a quarter.
func (t *loadTable) adjustUnit() {
	if t.total.Weight == 0 {
		return
	}
	mean := int64(float64(t.total.Load) / float64(t.total.Weight) * float64(placement.ScoreOne))
	if d := max(mean-t.loadPerWeight, t.loadPerWeight-mean); d > t.loadPerWeight/4 {
		t.loadPerWeight = max(mean, 1)
	}
}

// view returns an immutable copy of the table.
func (t *loadTable) view() placement.Loads {
	l := placement.Loads{Total: t.total, Unit: t.loadPerWeight}
	if t.chains.Len() > 0 {
		l.Chains, l.Nodes = t.chains.Copy(), t.nodes.Copy()
	}
	if t.poolChains.Len() > 0 {
		l.Pooled = t.poolChains.Copy()
	}
	return l
}

// forkLoads returns a writable copy of a view's table.
func forkLoads(l *placement.Loads) loadTable {
	t := newLoadTable()
	t.total, t.loadPerWeight = l.Total, l.Unit
	if pooled, ok := l.Pooled.(*btree.Map[placement.ChainID, placement.Load]); ok {
		t.poolChains = forkTree(pooled)
	}
	if chains, ok := l.Chains.(*btree.Map[placement.ChainID, placement.Load]); ok {
		t.chains = forkTree(chains)
	}
	if nodes, ok := l.Nodes.(*btree.Map[placement.NodeID, placement.LoadTotal]); ok {
		t.nodes = forkTree(nodes)
	}
	return t
}

// loadsRecord is a part of the tables in a snapshot.
type loadsRecord struct {
	Chains   []placement.ChainID `cbor:"1,keyasint"`
	Loads    []int64             `cbor:"2,keyasint"`
	Averages []int64             `cbor:"3,keyasint,omitempty"` // none = the same as Loads; level 13
}

// loadsPerRecord is how many loads one record has.
const loadsPerRecord = 4096

// writeLoads writes a table of loads, together with their averages. A nil table writes nothing.
func (w *recordWriter) writeLoads(chains, averages placement.Table[placement.ChainID, placement.Load]) {
	if chains == nil {
		return
	}
	var r loadsRecord
	flush := func() {
		if slices.Equal(r.Averages, r.Loads) {
			r.Averages = nil
		}
		w.writeRecord(recLoads, r)
		r = loadsRecord{}
	}
	chains.Ascend("", func(id placement.ChainID, load placement.Load) bool {
		average, _ := averages.Get(id)
		r.Chains = append(r.Chains, id)
		r.Loads = append(r.Loads, load.Value)
		r.Averages = append(r.Averages, average.Value)
		if len(r.Chains) == loadsPerRecord {
			flush()
		}
		return w.err == nil
	})
	if len(r.Chains) > 0 {
		flush()
	}
}

// loadLoads reads one record of loads from a snapshot. The chains and owners must be loaded already.
func (s *loader) loadLoads(r *loadsRecord) {
	if len(r.Averages) != len(r.Loads) {
		r.Averages = r.Loads
	}
	for i, id := range r.Chains {
		if c := s.chain(id); c != nil && i < len(r.Loads) {
			s.loads.set(c, r.Loads[i], r.Averages[i], s.owners.of(id))
		}
	}
}
