package fsm

import (
	"slices"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/placement"
)

// SetLoads commits the measured loads of chains (docs/concepts/scoring.md#measured-load). Only the leader
// sends it. The result has a code for each chain. Level 4.
type SetLoads struct {
	Chains []placement.ChainID `cbor:"1,keyasint"` // at most ItemsMax
	Loads  []int64             `cbor:"2,keyasint"` // in the same order, see placement.Load
}

func (*SetLoads) kind() opKind { return opSetLoads }

// setLoads gives the chains no new revision: only the scheduler waits for a new load.
func (t *tx) setLoads(b *SetLoads) Result {
	if len(b.Chains) > ItemsMax || len(b.Loads) != len(b.Chains) {
		return refuse(placement.Invalid, "loads: %d given for %d chains, at most %d fit one operation", len(b.Loads), len(b.Chains), ItemsMax)
	}
	r := Result{Items: make([]placement.Code, len(b.Chains))}
	rev := t.nextRevision()
	for i, id := range b.Chains {
		c := t.chain(id)
		switch {
		case c == nil:
			r.Items[i] = placement.UnknownChain
		case b.Loads[i] < 0 || b.Loads[i] > placement.LoadMax:
			r.Items[i] = placement.Invalid
		default:
			t.loads.set(c, b.Loads[i], t.owners.of(id))
			t.changed(Change{Revision: rev, Kind: ChangeLoad, ID: string(c.ID), Pool: c.Spec.Pool})
		}
	}
	if len(b.Chains) == 0 || slices.ContainsFunc(b.Chains, func(id placement.ChainID) bool { return t.chain(id).MayHaveCopies().OK() }) {
		t.loads.tune() // not for pools alone
	}
	return r
}

// loadTable has the measured load of chains. Only the values and the unit are encoded; the
// rest is derived from them, the chains and their owners.
type loadTable struct {
	chains *btree.Map[placement.ChainID, placement.Load]
	nodes  *btree.Map[placement.NodeID, placement.LoadTotal] // of the measured copies on each node
	total  placement.LoadTotal                               // of the measured chains
	unit   int64                                             // see placement.Loads
	pooled *btree.Map[placement.ChainID, placement.Load]     // the chains of pools, which are in no total
}

func newLoadTable() loadTable {
	return loadTable{
		chains: new(btree.Map[placement.ChainID, placement.Load]), nodes: new(btree.Map[placement.NodeID, placement.LoadTotal]),
		pooled: new(btree.Map[placement.ChainID, placement.Load]),
	}
}

// set stores the load of c.
func (t *loadTable) set(c *placement.Chain, value int64, o *placement.Owner) {
	if c.Spec.Pool != "" {
		t.pooled.Set(c.ID, placement.Load{Value: value})
		return
	}
	if old, ok := t.chains.Get(c.ID); ok {
		t.count(c, old, -1)
	}
	l := placement.Load{Value: value, Owner: nextOwner(o)}
	t.chains.Set(c.ID, l)
	t.count(c, l, +1)
}

// follow updates the totals for a chain that changed from was to is, or whose owner did. nil
// means that the chain does not exist.
func (t *loadTable) follow(was, is *placement.Chain, o *placement.Owner) {
	if is == nil && was.Spec.Pool != "" {
		t.pooled.Delete(was.ID)
	}
	if t.chains.Len() == 0 || was == nil {
		return
	}
	l, ok := t.chains.Get(was.ID)
	if !ok {
		return
	}
	t.count(was, l, -1)
	if is == nil {
		t.chains.Delete(was.ID)
		return
	}
	if owner := nextOwner(o); owner != l.Owner {
		l.Owner = owner
		t.chains.Set(is.ID, l)
	}
	t.count(is, l, +1)
}

// nextOwner returns the node at which the load of an owned chain counts: from the beginning
// of a hand-over on, that is the successor.
func nextOwner(o *placement.Owner) placement.NodeID {
	switch {
	case o == nil:
		return ""
	case o.To != "":
		return o.To
	}
	return o.Node
}

// count adds (sign +1) or subtracts (-1) a chain and its copies.
func (t *loadTable) count(c *placement.Chain, l placement.Load, sign int64) {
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

// tune sets the unit if the mean load per weight differs from it by more than a quarter.
func (t *loadTable) tune() {
	if t.total.Weight == 0 {
		return
	}
	mean := int64(float64(t.total.Load) / float64(t.total.Weight) * float64(placement.ScoreOne))
	if d := max(mean-t.unit, t.unit-mean); d > t.unit/4 {
		t.unit = max(mean, 1)
	}
}

// show adds an immutable copy of the table to a view.
func (t *loadTable) show(v *placement.View) {
	v.Loads = placement.Loads{Total: t.total, Unit: t.unit}
	if t.chains.Len() > 0 {
		v.Loads.Chains, v.Loads.Nodes = t.chains.Copy(), t.nodes.Copy()
	}
	if t.pooled.Len() > 0 {
		v.Loads.Pooled = t.pooled.Copy()
	}
}

// loadsOf returns a writable copy of a view's table.
func loadsOf(v *placement.View) loadTable {
	t := newLoadTable()
	t.total, t.unit = v.Loads.Total, v.Loads.Unit
	if pooled, ok := v.Loads.Pooled.(*btree.Map[placement.ChainID, placement.Load]); ok {
		t.pooled = fork(pooled)
	}
	if v.Loads.Chains == nil {
		return t
	}
	t.chains = fork(v.Loads.Chains.(*btree.Map[placement.ChainID, placement.Load]))   //nolint:errcheck,forcetypeassert // show put it there
	t.nodes = fork(v.Loads.Nodes.(*btree.Map[placement.NodeID, placement.LoadTotal])) //nolint:errcheck,forcetypeassert // the same
	return t
}

// loadsRecord is a part of the table in a snapshot.
type loadsRecord struct {
	Chains []placement.ChainID `cbor:"1,keyasint"`
	Loads  []int64             `cbor:"2,keyasint"`
}

// loadsPerRecord is how many loads one record has.
const loadsPerRecord = 4096

// loads writes the loads of chains, which may be nil.
func (w *recordWriter) loads(chains placement.Table[placement.ChainID, placement.Load]) {
	if chains == nil {
		return
	}
	var r loadsRecord
	chains.Ascend("", func(id placement.ChainID, load placement.Load) bool {
		r.Chains, r.Loads = append(r.Chains, id), append(r.Loads, load.Value)
		if len(r.Chains) == loadsPerRecord {
			w.record(recLoads, r)
			r.Chains, r.Loads = r.Chains[:0], r.Loads[:0]
		}
		return w.err == nil
	})
	if len(r.Chains) > 0 {
		w.record(recLoads, r)
	}
}

// loadLoads reads a part of the table. Chains and owners come first.
func (s *loader) loadLoads(r *loadsRecord) {
	for i, id := range r.Chains {
		if c := s.chain(id); c != nil && i < len(r.Loads) {
			s.loads.set(c, r.Loads[i], s.owners.of(id))
		}
	}
}
