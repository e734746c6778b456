package scheduler

import (
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Crowding says where to look for a node whose number of anti-affinity conflicts differs from a given node's by
// enough to move a copy: nowhere, in other zones, or also in the same zone.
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

// Crowding returns, over all anti-affinities, which nodes may be better than node, and which may be
// worse.
func (r *Reservations) Crowding(node placement.NodeID) (better, worse Crowding) {
	highest := func(groups *[CrowdedInZone + 1]int) Crowding {
		if groups[CrowdedInZone] > 0 {
			return CrowdedInZone
		} else if groups[CrowdedAcrossZones] > 0 {
			return CrowdedAcrossZones
		}
		return CrowdedNowhere
	}
	n := r.pending.apart.crowded[node]
	return highest(&n.better), highest(&n.worse)
}

// Crowding returns which nodes may be better than node for this anti-affinity.
func (p *Peers) Crowding(node placement.NodeID) Crowding { return p.group.crowding[node].better }

// comparison is the crowding of one anti-affinity on one node, and comparisons counts those of all.
type (
	comparison  struct{ better, worse Crowding }
	comparisons struct{ better, worse [CrowdedInZone + 1]int }
)

// crowdingIndex has the crowding of all anti-affinities.
type crowdingIndex struct {
	crowded     map[placement.NodeID]comparisons
	conflicting []*peerGroup // groups that may have a conflict on some node
	nodes       *nodeIndex   // the nodes for which the crowding was computed
}

// groupCrowding is the crowding of one anti-affinity.
type groupCrowding struct {
	oneSided     int // chains that have the label or avoid it, but not both
	mixedNodes   int // nodes with both a copy that has the label and one that avoids it
	doubledNodes int // nodes with two or more copies that have the label

	listed   bool // it is in crowdingIndex.conflicting
	crowding map[placement.NodeID]comparison
}

// countNode adds (sign 1) or subtracts (-1) the copies on one node.
func (g *groupCrowding) countNode(n peerCount, sign int) {
	if n.members > 0 && n.namers > 0 {
		g.mixedNodes += sign
	}
	if n.members > 1 {
		g.doubledNodes += sign
	}
}

// mayConflict reports whether two copies that should be kept apart may share a node.
func (g *peerGroup) mayConflict() bool {
	return g.namerCount > 0 && (g.doubledNodes > 0 || g.oneSided > 0 && g.mixedNodes > 0)
}

// updateCrowding updates the crowding of the groups that have changed, or of all if the nodes have.
func (x *crowdingIndex) updateCrowding(changed []*peerGroup, nodes *nodeIndex) {
	if x.crowded == nil {
		x.crowded = map[placement.NodeID]comparisons{}
	}
	if x.nodes != nil && !x.nodes.sameZones(nodes) {
		changed = slices.Concat(x.conflicting, changed)
	}
	for _, g := range changed {
		x.tally(g, -1)
		g.crowding = nil
	}
	x.nodes = nodes
	ended := false
	for _, g := range changed {
		if g.mayConflict() && g.crowding == nil {
			g.compare(nodes)
			x.tally(g, 1)
		}
		if g.mayConflict() && !g.listed {
			x.conflicting = append(x.conflicting, g)
		}
		ended, g.listed = ended || g.listed && !g.mayConflict(), g.mayConflict()
	}
	if ended {
		x.conflicting = slices.DeleteFunc(x.conflicting, func(g *peerGroup) bool { return !g.listed })
	}
}

// tally adds (sign 1) or subtracts (-1) the crowding of a group.
func (x *crowdingIndex) tally(g *peerGroup, sign int) {
	if len(g.crowding) == 0 {
		return
	}
	for _, id := range x.nodes.ids {
		if c := g.crowding[id]; c != (comparison{}) {
			n := x.crowded[id]
			n.better[c.better] += sign
			n.worse[c.worse] += sign
			x.crowded[id] = n
		}
	}
}

// compare finds the crowding of the group on each node. If the members keep away from each other
// and nobody else is concerned, a node is better only if it has at least two copies fewer.
func (g *peerGroup) compare(nodes *nodeIndex) {
	g.crowding = map[placement.NodeID]comparison{}
	counts := make([]peerCount, len(nodes.nodes))
	all := nodes.zoneCount // the index of the whole cluster, after those of the zones
	least, most := slices.Repeat([]int32{math.MaxInt32}, all+1), make([]int32, all+1)
	for i, n := range nodes.nodes {
		counts[i] = g.copiesOn[n.ID]
		for _, z := range []int{nodes.zones[i], all} {
			if most[z] = max(most[z], counts[i].members); n.Open() {
				least[z] = min(least[z], counts[i].members)
			}
		}
	}
	where := func(inZone, anywhere bool) Crowding {
		if inZone || g.oneSided > 0 {
			return CrowdedInZone
		} else if anywhere {
			return CrowdedAcrossZones
		}
		return CrowdedNowhere
	}
	for i, n := range counts {
		z := nodes.zones[i]
		c := comparison{worse: where(n.members+1 < most[z], n.members+1 < most[all])}
		if n.members > 0 && n.namers > 0 {
			c.better = where(n.members-1 > least[z], n.members-1 > least[all])
		}
		if c != (comparison{}) {
			g.crowding[nodes.ids[i]] = c
		}
	}
}
