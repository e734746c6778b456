package simcluster

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// OwnerOps returns the operations with which the leader proposes a plan of owners, as far as it fits
// one entry.
func OwnerOps(plan scheduler.OwnerPlan) []fsm.Op {
	ops, _ := reconcile.OwnerOps("leader", plan)
	return ops
}

// Yielded returns the operations with which all owners give back what they are asked to, if
// node is "", or with which one node does.
func (c *Cluster) Yielded(node placement.NodeID) []fsm.Op {
	v := c.Machine.View()
	if v.Owners == nil {
		return nil
	}
	var items []fsm.Release
	v.Owners.Ascend("", func(id placement.ChainID, o *placement.Owner) bool {
		if o.Yielding != "" && (node == "" || o.Node == node) {
			items = append(items, fsm.Release{Chain: id, Token: o.Token})
		}
		return true
	})
	var ops []fsm.Op
	for part := range slices.Chunk(items, fsm.ItemsMax) {
		ops = append(ops, fsm.Op{Actor: "service", Reason: "yielded", Body: &fsm.ReleaseOwners{Items: part}})
	}
	return ops
}
