package scheduler

import (
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Crowding summarizes how a node compares with other nodes in anti-affinity conflicts. It says where there may be a
// node that differs enough to justify a move: nowhere, only in other zones, or also in the same zone.
//
// It is kept between passes, so that a pass can skip a million chains whose anti-affinity cannot be improved. It
// does not reflect the decisions of the current pass.
type Crowding int8

// Values of Crowding. Each value includes the nodes of the values before it.
const (
	CrowdedNowhere     Crowding = iota // none
	CrowdedAcrossZones                 // nodes in other zones
	CrowdedInZone                      // nodes in the same zone
)

// Crowding returns where there may be nodes with fewer (better) and with more (worse) anti-affinity conflicts than
// the given node. It covers all anti-affinities.
func (r *Reservations) Crowding(node placement.NodeID) (better, worse Crowding) {
	highest := func(groups *[CrowdedInZone + 1]int) Crowding {
		if groups[CrowdedInZone] > 0 {
			return CrowdedInZone
		} else if groups[CrowdedAcrossZones] > 0 {
			return CrowdedAcrossZones
		}
		return CrowdedNowhere
	}
	n := r.pending.antiAffinities.countsByNode[node]
	return highest(&n.better), highest(&n.worse)
}

// Crowding returns where there may be nodes with fewer conflicts of this anti-affinity than the given node has.
func (p *Peers) Crowding(node placement.NodeID) Crowding { return p.group.crowdingByNode[node].better }

// nodeCrowding says, for one node and one anti-affinity, where better and worse nodes may be. crowdingCounts counts
// a node's anti-affinities by those two values.
type (
	nodeCrowding   struct{ better, worse Crowding }
	crowdingCounts struct{ better, worse [CrowdedInZone + 1]int }
)

// crowdingIndex sums up, for each node, the [Crowding] values of all anti-affinities.
type crowdingIndex struct {
	countsByNode      map[placement.NodeID]crowdingCounts
	conflictingGroups []*peerGroup // groups that may have a conflict on some node
	nodes             *nodeIndex   // the nodes for which the crowding was computed
}

// groupCrowding tracks the conflicts of one anti-affinity: copies that share a node, but should be apart.
type groupCrowding struct {
	oneSidedChains          int // chains that have the label or avoid it, but not both
	nodesWithBothRoles      int // nodes with both a copy that has the label and one that avoids it
	nodesWithSeveralMembers int // nodes with two or more copies that have the label

	listedAsConflicting bool // the group is in crowdingIndex.conflictingGroups
	crowdingByNode      map[placement.NodeID]nodeCrowding
}

// countNode adds (sign 1) or subtracts (-1) the copies on one node.
func (g *groupCrowding) countNode(n peerCount, sign int) {
	if n.members > 0 && n.referrers > 0 {
		g.nodesWithBothRoles += sign
	}
	if n.members > 1 {
		g.nodesWithSeveralMembers += sign
	}
}

// mayConflict reports whether two copies that should be kept apart may share a node.
func (g *peerGroup) mayConflict() bool {
	return g.referrerCount > 0 && (g.nodesWithSeveralMembers > 0 || g.oneSidedChains > 0 && g.nodesWithBothRoles > 0)
}

// updateCrowding recomputes the [Crowding] values of the changed groups. If the nodes have changed, it also
// recomputes every group that may have a conflict.
func (x *crowdingIndex) updateCrowding(changed []*peerGroup, nodes *nodeIndex) {
	if x.countsByNode == nil {
		x.countsByNode = map[placement.NodeID]crowdingCounts{}
	}
	if x.nodes != nil && !x.nodes.hasSameZones(nodes) {
		changed = slices.Concat(x.conflictingGroups, changed)
	}
	for _, g := range changed {
		x.addGroupCounts(g, -1)
		g.crowdingByNode = nil
	}
	x.nodes = nodes
	ended := false
	for _, g := range changed {
		if g.mayConflict() && g.crowdingByNode == nil {
			g.computeCrowding(nodes)
			x.addGroupCounts(g, 1)
		}
		if g.mayConflict() && !g.listedAsConflicting {
			x.conflictingGroups = append(x.conflictingGroups, g)
		}
		ended, g.listedAsConflicting = ended || g.listedAsConflicting && !g.mayConflict(), g.mayConflict()
	}
	if ended {
		x.conflictingGroups = slices.DeleteFunc(x.conflictingGroups, func(g *peerGroup) bool {
			return !g.listedAsConflicting
		})
	}
}

// addGroupCounts adds a group's [Crowding] values to the counts of each node (sign 1), or subtracts them (-1).
func (x *crowdingIndex) addGroupCounts(g *peerGroup, sign int) {
	if len(g.crowdingByNode) == 0 {
		return
	}
	for _, id := range x.nodes.ids {
		if c := g.crowdingByNode[id]; c != (nodeCrowding{}) {
			n := x.countsByNode[id]
			n.better[c.better] += sign
			n.worse[c.worse] += sign
			x.countsByNode[id] = n
		}
	}
}

// computeCrowding finds, for each node, where there may be nodes with fewer or more conflicts of this
// anti-affinity. If the group's chains only avoid each other, a better node must have at least two copies fewer.
// With one fewer, a move would merely shift the conflict.
func (g *peerGroup) computeCrowding(nodes *nodeIndex) {
	g.crowdingByNode = map[placement.NodeID]nodeCrowding{}
	counts := make([]peerCount, len(nodes.nodes))
	all := nodes.zoneCount // an extra index, after the zones, that stands for the whole cluster
	least, most := slices.Repeat([]int32{math.MaxInt32}, all+1), make([]int32, all+1)
	for i, n := range nodes.nodes {
		counts[i] = g.copiesOn[n.ID]
		for _, z := range []int{nodes.zoneIndexes[i], all} {
			if most[z] = max(most[z], counts[i].members); n.Open() {
				least[z] = min(least[z], counts[i].members)
			}
		}
	}
	where := func(inZone, anywhere bool) Crowding {
		if inZone || g.oneSidedChains > 0 {
			return CrowdedInZone
		} else if anywhere {
			return CrowdedAcrossZones
		}
		return CrowdedNowhere
	}
	for i, n := range counts {
		z := nodes.zoneIndexes[i]
		c := nodeCrowding{worse: where(n.members+1 < most[z], n.members+1 < most[all])}
		if n.members > 0 && n.referrers > 0 {
			c.better = where(n.members-1 > least[z], n.members-1 > least[all])
		}
		if c != (nodeCrowding{}) {
			g.crowdingByNode[nodes.ids[i]] = c
		}
	}
}
