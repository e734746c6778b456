package scheduler

import (
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// nodeIndex is a table of a view's nodes with constant-time lookup, because planning looks
// up several nodes per chain.
type nodeIndex struct {
	ids            []placement.NodeID // sorted
	nodes          []*placement.Node  // in the same order
	indexOf        map[placement.NodeID]int
	openNodes      []placement.NodeID // nodes that may get copies, not considering capacity, budgets and requirements
	possibleOwners []placement.NodeID // the open nodes that can own chains

	zoneIndexes []int // the index of each node's zone
	zoneCount   int

	hasEmptyReadyNode bool // on some node, an empty copy is ready at once, without a task
	hasAdapters       bool // some node has an adapter

	suitableCache map[requirements][]placement.NodeID // the results of suitableNodes
}

// requirements is what a chain requires of its nodes.
type requirements struct {
	require      string // expressions, joined by newlines
	needsAdapter bool
}

func indexNodes(v *placement.View) *nodeIndex {
	r := &nodeIndex{
		indexOf: make(map[placement.NodeID]int, v.Nodes.Len()), suitableCache: map[requirements][]placement.NodeID{},
	}
	zones := map[string]int{}
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if _, known := zones[n.Zone]; !known {
			zones[n.Zone], r.zoneCount = r.zoneCount, r.zoneCount+1
		}
		r.zoneIndexes = append(r.zoneIndexes, zones[n.Zone])
		r.indexOf[id] = len(r.ids)
		r.ids, r.nodes = append(r.ids, id), append(r.nodes, n)
		r.hasEmptyReadyNode = r.hasEmptyReadyNode || n.EmptyReady()
		r.hasAdapters = r.hasAdapters || n.HasAdapter()
		if n.Open() {
			r.openNodes = append(r.openNodes, id)
			if n.CanOwn() {
				r.possibleOwners = append(r.possibleOwners, id)
			}
		}
		return true
	})
	return r
}

func (r *nodeIndex) Get(id placement.NodeID) (*placement.Node, bool) {
	if i, ok := r.indexOf[id]; ok {
		return r.nodes[i], true
	}
	return nil, false
}

func (r *nodeIndex) Len() int { return len(r.ids) }

func (r *nodeIndex) Ascend(pivot placement.NodeID, visit func(placement.NodeID, *placement.Node) bool) {
	i, _ := slices.BinarySearch(r.ids, pivot)
	for ; i < len(r.ids); i++ {
		if !visit(r.ids[i], r.nodes[i]) {
			return
		}
	}
}

// allNodesSuit is a fast check that every node satisfies the chain's requirements. If it returns false, the nodes
// must be checked one by one.
func (r *nodeIndex) allNodesSuit(c *placement.Chain) bool {
	return len(c.Spec.Require) == 0 && c.Spec.Acks == nil && !r.hasAdapters
}

// suitableNodes returns the open nodes that satisfy the requirements of c.
func (r *nodeIndex) suitableNodes(c *placement.Chain) []placement.NodeID {
	if r.allNodesSuit(c) {
		return r.openNodes
	}
	key := requirements{strings.Join(c.Spec.Require, "\n"), c.Spec.Acks != nil}
	list, known := r.suitableCache[key]
	if !known {
		list = slices.DeleteFunc(slices.Clone(r.openNodes), func(id placement.NodeID) bool {
			n, _ := r.Get(id)
			return !n.Suits(c.Spec) || slices.ContainsFunc(c.Spec.Require, func(expr string) bool { return !n.Matches(expr) })
		})
		r.suitableCache[key] = list
	}
	return list
}

// hasTargetFor reports whether any node could get another copy of c, not considering capacity,
// budgets and backoffs. If none could, only a change of the nodes helps.
func (r *nodeIndex) hasTargetFor(c *placement.Chain) bool {
	list := r.suitableNodes(c)
	if len(list) > len(c.Holders) {
		return true
	}
	return slices.ContainsFunc(list, func(id placement.NodeID) bool { return c.Holder(id) == nil })
}

// hasSameZones reports whether both indexes have the same nodes, in the same zones, and the same
// open ones.
func (r *nodeIndex) hasSameZones(o *nodeIndex) bool {
	return r == o || slices.Equal(r.ids, o.ids) && slices.Equal(r.openNodes, o.openNodes) &&
		slices.Equal(r.zoneIndexes, o.zoneIndexes)
}

// perNodeTable is a table with a value for each node, which a pass may change.
type perNodeTable[T any] struct {
	*nodeIndex
	list []T
}

// copyByNode copies a table, which may be nil, into a perNodeTable for the given nodes.
func copyByNode[T any](nodes *nodeIndex, t placement.Table[placement.NodeID, T]) perNodeTable[T] {
	u := perNodeTable[T]{nodes, make([]T, nodes.Len())}
	if t != nil {
		t.Ascend("", func(id placement.NodeID, x T) bool {
			if i, known := nodes.indexOf[id]; known {
				u.list[i] = x
			}
			return true
		})
	}
	return u
}

func (u perNodeTable[T]) Get(id placement.NodeID) (x T, ok bool) {
	if i, ok := u.indexOf[id]; ok {
		return u.list[i], true
	}
	return x, false
}

func (u perNodeTable[T]) Ascend(pivot placement.NodeID, visit func(placement.NodeID, T) bool) {
	u.nodeIndex.Ascend(pivot, func(id placement.NodeID, _ *placement.Node) bool {
		return visit(id, u.list[u.indexOf[id]])
	})
}
