package invariant

import (
	"errors"
	"fmt"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// measured compares the totals of measured loads, and of their averages, with those computed from the chains.
func measured(v *fsm.View) error {
	if v.Loads.Chains == nil {
		return nil
	}
	if v.Averages.Chains == nil || v.Averages.Chains.Len() != v.Loads.Chains.Len() {
		return errors.New("accounting: not every measured chain has an average")
	}
	return errors.Join(totals(v, &v.Loads), totals(v, &v.Averages))
}

func totals(v *fsm.View, loads *placement.Loads) error {
	want, total := map[placement.NodeID]placement.LoadTotal{}, placement.LoadTotal{}
	var failed error
	loads.Chains.Ascend("", func(id placement.ChainID, l placement.Load) bool {
		c := v.Chain(id)
		if c == nil {
			failed = fmt.Errorf("accounting: chain %s has a load, but does not exist", id)
			return false
		}
		total = total.Add(placement.LoadTotal{Load: l.Value, Weight: c.Spec.Weight})
		owner := v.Owner(id)
		for i := range c.Holders {
			h, value := &c.Holders[i], l.Value
			if h.Phase == placement.Dropping {
				continue
			}
			if c.Spec.Owned && (owner.Vacant() || owner.To != "" && owner.To != h.Node || owner.To == "" && owner.Node != h.Node) {
				value /= 10
			}
			want[h.Node] = want[h.Node].Add(placement.LoadTotal{Load: value, Weight: c.Spec.Weight})
		}
		return true
	})
	if failed == nil && total != loads.Total {
		failed = fmt.Errorf("accounting: the measured chains have %+v, the state says %+v", total, loads.Total)
	}
	v.Nodes.Ascend("", func(id placement.NodeID, _ *placement.Node) bool {
		if got, _ := loads.Nodes.Get(id); failed == nil && got != want[id] {
			failed = fmt.Errorf("accounting: the measured copies on node %s have %+v, the state says %+v", id, want[id], got)
		}
		return failed == nil
	})
	return failed
}
