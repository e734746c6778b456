package server

import (
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

const overCapacityAdvice = "copies move off unless they are pinned or fit nowhere; then unpin them, add nodes, or let the chains use less"

// overCapacity lists the capacities that the copies on a node exceed.
func overCapacity(v *fsm.View) []api.Excess {
	out := []api.Excess{}
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if n.State == placement.NodeDead || n.State == placement.NodeLeft {
			return true
		}
		u := v.Usage(id)
		bytes, uses := u.UsedBytes+u.ReservedBytes, v.Used(id)
		over := exceeded(n, bytes, uses)
		if len(over) > 0 && u.Dropping > 0 { // the totals include them
			v.ChainsOn(id, func(c *placement.Chain, h *placement.Holder) bool {
				if h.Phase == placement.Dropping {
					bytes, uses = bytes-h.SizeBytes, uses.Add(c.Spec.Uses, -1)
				}
				return true
			})
			over = exceeded(n, bytes, uses)
		}
		out = append(out, over...)
		return true
	})
	return out
}

// exceeded returns the capacities of n that are less than those amounts.
func exceeded(n *placement.Node, bytes int64, uses placement.Resources) (out []api.Excess) {
	add := func(resource string, used, capacity float64) {
		out = append(out, api.Excess{Node: string(n.ID), Resource: resource, Used: used, Capacity: capacity, Advice: overCapacityAdvice})
	}
	if n.CapacityBytes > 0 && bytes > n.CapacityBytes {
		add(placement.ResourceBytes, float64(bytes), float64(n.CapacityBytes))
	}
	for _, r := range uses {
		if has := n.Resources.Get(r.Name); r.Amount > has {
			add(r.Name, r.Amount.Float(), has.Float())
		}
	}
	return out
}
