package fsm

import (
	"time"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/placement"
)

// ownerTable has the owner of every chain that needs one, and of deleted chains whose owner has not given
// them back yet. Its indexes and leases are rebuilt when a snapshot is read, so a snapshot stores only each
// lease's Superseded time.
type ownerTable struct {
	all    *btree.Map[placement.ChainID, *placement.Owner]
	byNode nodeIndex // the chains, grouped by ownerKey
	leases *btree.Map[placement.Incarnation, placement.Lease]

	leaseTTLMax     time.Duration // see placement.View.LeaseMax
	leasesStretched bool          // see placement.View.LeasesStretched

	nodeProcesses  *btree.Map[placement.Incarnation, struct{}] // the keys of leases that belong to nodes, not workers
	poolOwnerCount int                                         // the number of owners whose chain is in a pool
}

// ownerKey returns the key of an owner in byNode. See [placement.View.OwnedOn] and
// [placement.View.VacantIn].
func ownerKey(o *placement.Owner) placement.NodeID {
	if o.Vacant() && o.Pool != "" {
		return placement.NodeID(o.Pool) + ":"
	}
	return o.Node
}

func newOwnerTable() ownerTable {
	return ownerTable{
		all:           new(btree.Map[placement.ChainID, *placement.Owner]),
		byNode:        nodeIndex{nodes: new(btree.Map[placement.NodeID, *nodeEntry])},
		leases:        new(btree.Map[placement.Incarnation, placement.Lease]),
		nodeProcesses: new(btree.Map[placement.Incarnation, struct{}]),
	}
}

// of returns the owner of a chain, or nil.
func (o *ownerTable) of(chain placement.ChainID) *placement.Owner {
	owner, _ := o.all.Get(chain)
	return owner
}

// set replaces the owner of a chain. nil removes it.
func (o *ownerTable) set(chain placement.ChainID, is *placement.Owner) {
	var was *placement.Owner
	if is == nil {
		was, _ = o.all.Delete(chain)
	} else {
		was, _ = o.all.Set(chain, is)
	}
	if was != nil && is != nil && was.Node == is.Node && was.Incarnation == is.Incarnation && was.Pool == is.Pool {
		return
	}
	if was != nil {
		o.byNode.setChain(ownerKey(was), chain, false, placement.Usage{})
		o.addOwned(was, -1)
	}
	if is != nil {
		o.byNode.setChain(ownerKey(is), chain, true, placement.Usage{})
		o.addOwned(is, +1)
	}
}

// addOwned adds n to the number of chains that an owner's process owns.
func (o *ownerTable) addOwned(owner *placement.Owner, n int) {
	if owner.Pool != "" {
		o.poolOwnerCount += n
	}
	if owner.Vacant() {
		return
	}
	lease, known := o.leases.Get(owner.Incarnation)
	if !known && owner.Pool == "" {
		o.nodeProcesses.Set(owner.Incarnation, struct{}{})
	}
	lease.Node = owner.Node
	if lease.Chains += n; lease.Chains == 0 {
		o.leases.Delete(owner.Incarnation)
		o.nodeProcesses.Delete(owner.Incarnation)
		return
	}
	o.leases.Set(owner.Incarnation, lease)
}

// ownedBy returns what a process owns, in chain order.
func (o *ownerTable) ownedBy(node placement.NodeID, process placement.Incarnation) []*placement.Owner {
	var list []*placement.Owner
	if n, ok := o.byNode.nodes.Get(node); ok {
		n.chains.Scan(func(id placement.ChainID, _ struct{}) bool {
			if owner := o.of(id); owner.Incarnation == process {
				list = append(list, owner)
			}
			return true
		})
	}
	return list
}

// processesOf returns the processes of a node that own chains, oldest first.
func (o *ownerTable) processesOf(node placement.NodeID) []placement.Incarnation {
	var list []placement.Incarnation
	o.nodeProcesses.Scan(func(process placement.Incarnation, _ struct{}) bool {
		if lease, _ := o.leases.Get(process); lease.Node == node {
			list = append(list, process)
		}
		return true
	})
	return list
}

// list returns all owners in chain order.
func (o *ownerTable) list() []*placement.Owner {
	list := make([]*placement.Owner, 0, o.all.Len())
	o.all.Scan(func(_ placement.ChainID, owner *placement.Owner) bool {
		list = append(list, owner)
		return true
	})
	return list
}

// copyTo adds an immutable copy of the table to a view.
func (o *ownerTable) copyTo(v *placement.View) {
	if o.all.Len() == 0 {
		v.Owners, v.OwnedBy, v.Leases = nil, nil, nil // drop the mutable tables
		return
	}
	v.Owners, v.OwnedBy, v.Leases = o.all.Copy(), chainsByNodeTable{o.byNode.snapshot()}, o.leases.Copy()
	v.NodeProcesses, v.PoolOwners = o.nodeProcesses.Copy(), o.poolOwnerCount
}

// forkOwners returns a writable copy of a view's table.
func forkOwners(v *placement.View) ownerTable {
	o := newOwnerTable()
	o.leaseTTLMax = v.LeaseMax
	o.leasesStretched = v.LeasesStretched
	if v.Owners == nil {
		return o
	}
	by := v.OwnedBy.(chainsByNodeTable).nodeIndex //nolint:errcheck,forcetypeassert // copyTo put it there
	o.all = forkTree(v.Owners)
	o.byNode = nodeIndex{nodes: forkTree(by.nodes), viewGen: by.viewGen}
	o.leases = forkTree(v.Leases)
	o.nodeProcesses = forkTree(v.NodeProcesses)
	o.poolOwnerCount = v.PoolOwners
	return o
}
