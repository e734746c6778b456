package scheduler

import (
	"iter"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// peerIndex tracks where the chains of colocations, or of anti-affinities, have their copies. It has a group for
// each label or chain id that such a rule names.
type peerIndex struct {
	tracksColocation bool // true = an index of colocations, false = of anti-affinities
	groups           map[placement.Label]*peerGroup
	referrerCopies   map[placement.NodeID]int64 // by node: copies of chains with a colocation

	uncountedGroups []*peerGroup // groups added since the last recount
	changedGroups   []*peerGroup // groups that have changed since the last recount
	crowdingIndex
}

// peerGroup tracks one label. Its members are the chains that have the label. Its referrers are the chains that name
// the label in a colocation or an anti-affinity.
type peerGroup struct {
	label         placement.Label
	referrerCount int  // number of chains that name the label
	copiesCounted bool // the fields below are valid
	changed       bool // the group is in peerIndex.changedGroups
	copiesOn      map[placement.NodeID]peerCount
	memberCopies  int // copies of the member chains, on all nodes

	members, referrers chainSet // only for colocation
	groupCrowding
}

// peerCount counts the copies of a group's members and referrers; see [peerGroup]. A chain can be both.
type peerCount struct{ members, referrers int32 }

func (c peerCount) plus(role peerCount, times int) peerCount {
	n := int32(times) //nolint:gosec // 1 or -1
	return peerCount{c.members + n*role.members, c.referrers + n*role.referrers}
}

func newPeerIndex(colocate bool) peerIndex {
	return peerIndex{
		tracksColocation: colocate, groups: map[placement.Label]*peerGroup{}, referrerCopies: map[placement.NodeID]int64{},
	}
}

// expressions returns the chain's colocations or its anti-affinities, whichever the index tracks.
func (x *peerIndex) expressions(c *placement.Chain) []string {
	if x.tracksColocation {
		return c.Spec.Colocate
	}
	return c.Spec.AntiAffinity
}

// add adds (sign 1) or subtracts (-1) a chain.
func (x *peerIndex) add(c *placement.Chain, sign int) {
	for _, expr := range x.expressions(c) {
		label := peerLabel(expr)
		g := x.groups[label]
		if g == nil {
			g = &peerGroup{label: label, copiesOn: map[placement.NodeID]peerCount{}}
			x.groups[label], x.uncountedGroups = g, append(x.uncountedGroups, g)
		}
		g.referrerCount += sign
		x.markChanged(g)
	}
	if x.tracksColocation && len(c.Spec.Colocate) > 0 {
		for node := range plannedNodes(c) {
			addCount(x.referrerCopies, node, int64(sign))
		}
	}
	x.addCopies(c, sign, true)
}

func (x *peerIndex) markChanged(g *peerGroup) {
	if !g.changed {
		g.changed, x.changedGroups = true, append(x.changedGroups, g)
	}
}

// addCopies adds (sign 1) or subtracts (-1) the chain's copies in its groups. It updates either the groups that
// have been counted before, or only the new ones.
func (x *peerIndex) addCopies(c *placement.Chain, sign int, counted bool) {
	if len(x.groups) == 0 {
		return
	}
	for g, role := range x.groupRolesOf(c) {
		if g.copiesCounted != counted {
			continue
		}
		x.markChanged(g)
		if role.members != role.referrers {
			g.oneSidedChains += sign
		}
		if x.tracksColocation {
			updateSet(&g.members, c.ID, sign*int(role.members))
			updateSet(&g.referrers, c.ID, sign*int(role.referrers))
		}
		for node := range plannedNodes(c) {
			was := g.copiesOn[node]
			is := was.plus(role, sign)
			if g.copiesOn[node] = is; is == (peerCount{}) {
				delete(g.copiesOn, node)
			}
			g.memberCopies += sign * int(role.members)
			g.countNode(was, -1)
			g.countNode(is, 1)
		}
	}
}

// updateSet adds id to a set if sign is positive, and deletes it if sign is negative.
func updateSet(set *chainSet, id placement.ChainID, sign int) {
	if sign > 0 {
		set.Insert(id)
	} else if sign < 0 {
		set.Delete(id)
	}
}

// groupRolesOf yields each group in which the chain is a member or a referrer. The second value has a 1 for each of
// these roles that the chain has.
func (x *peerIndex) groupRolesOf(c *placement.Chain) iter.Seq2[*peerGroup, peerCount] {
	return func(yield func(*peerGroup, peerCount) bool) {
		wishes := x.expressions(c)
		for label := range labelsOf(c) {
			g, role := x.groups[label], peerCount{members: 1}
			if g == nil {
				continue
			}
			if slices.ContainsFunc(wishes, func(expr string) bool { return peerLabel(expr) == label }) {
				role.referrers = 1
			}
			if !yield(g, role) {
				return
			}
		}
		for i, expr := range wishes {
			if placement.PeerMatches(expr, c) || slices.Contains(wishes[:i], expr) {
				continue
			}
			if g := x.groups[peerLabel(expr)]; g != nil && !yield(g, peerCount{referrers: 1}) {
				return
			}
		}
	}
}

// recount counts the copies of new groups, and deletes groups that no chain names any more.
func (x *peerIndex) recount(chains placement.Table[placement.ChainID, *placement.Chain], nodes *nodeIndex) {
	if len(x.uncountedGroups) > 0 {
		chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
			x.addCopies(c, 1, false)
			return true
		})
	}
	for _, g := range x.uncountedGroups {
		g.copiesCounted = true
	}
	for _, g := range x.changedGroups {
		if g.changed = false; g.referrerCount == 0 {
			delete(x.groups, g.label)
		}
	}
	if !x.tracksColocation {
		x.updateCrowding(x.changedGroups, nodes)
	}
	x.uncountedGroups, x.changedGroups = nil, nil
}

// peerLabel parses a colocation or anti-affinity expression, key=value. The key "chain" stands for a chain's id.
func peerLabel(expr string) placement.Label {
	key, value, _ := strings.Cut(expr, "=")
	return placement.Label{Key: key, Value: value}
}

// labelsOf returns the labels by which other chains may name c, see
// [placement.PeerMatches]. The key "chain" stands for the id.
func labelsOf(c *placement.Chain) iter.Seq[placement.Label] {
	return func(yield func(placement.Label) bool) {
		for _, l := range c.Spec.Labels {
			if l.Key != "chain" && !yield(l) {
				return
			}
		}
		yield(placement.Label{Key: "chain", Value: string(c.ID)})
	}
}

// Peers describes one anti-affinity or colocation, as seen from one chain. Such a rule names a label or a chain id.
// The members are the chains that have the label. The referrers (Namers) are the chains whose spec has the rule.
// All copies, including the chain's own, are counted where they will be after all open and planned moves.
type Peers struct {
	Label         placement.Label // the key "chain" stands for an id
	Member, Namer bool            // whether this chain has the label, and whether it names it

	group        *peerGroup
	reservations *Reservations
}

// Apart appends to list the chain's own anti-affinities, and those of other chains that match the chain.
func (r *Reservations) Apart(c *placement.Chain, list []Peers) []Peers {
	return r.peersOf(&r.pending.antiAffinities, c, list)
}

// Together appends to list the chain's own colocations, and those of other chains that match the chain.
func (r *Reservations) Together(c *placement.Chain, list []Peers) []Peers {
	return r.peersOf(&r.pending.colocations, c, list)
}

func (r *Reservations) peersOf(x *peerIndex, c *placement.Chain, list []Peers) []Peers {
	if len(x.groups) == 0 {
		return list
	}
	for g, role := range x.groupRolesOf(c) {
		list = append(list, Peers{g.label, role.members > 0, role.referrers > 0, g, r})
	}
	return list
}

// On counts the node's copies of chains that have the label, and of chains that name the label. For the node "", it
// returns only the first count, summed over all nodes.
func (p *Peers) On(node placement.NodeID) (members, namers int) {
	n := p.group.copiesOn[node].plus(p.reservations.peerDeltas[groupOnNode{p.group, node}], 1)
	if node == "" {
		return p.group.memberCopies + int(n.members), 0
	}
	return int(n.members), int(n.referrers)
}

// Members returns the chains that have the colocation's label, in id order.
func (p *Peers) Members() iter.Seq[placement.ChainID] { return p.group.members.Scan }

// Namers returns the chains whose spec asks for the colocation, in id order.
func (p *Peers) Namers() iter.Seq[placement.ChainID] { return p.group.referrers.Scan }

// groupOnNode is the key for a group's counts on one node. The node "" stands for the whole cluster.
type groupOnNode struct {
	group *peerGroup
	node  placement.NodeID
}

// addPeerDeltas adds (times 1) or removes (-1) a planned copy of c on node.
func (r *Reservations) addPeerDeltas(c *placement.Chain, node placement.NodeID, times int) {
	for _, x := range []*peerIndex{&r.pending.antiAffinities, &r.pending.colocations} {
		if len(x.groups) == 0 {
			continue
		}
		for g, role := range x.groupRolesOf(c) {
			for _, at := range []groupOnNode{{g, node}, {g, ""}} {
				r.peerDeltas[at] = r.peerDeltas[at].plus(role, times)
			}
		}
	}
}

// Beside counts the node's copies of the chains that match an expression, as of the end of all open and planned
// moves. The node "" stands for all nodes. The result is 0 unless some chain has the expression in
// [placement.Spec].AntiAffinity or Colocate.
func (r *Reservations) Beside(expr string, node placement.NodeID) int {
	for _, x := range []*peerIndex{&r.pending.antiAffinities, &r.pending.colocations} {
		if g := x.groups[peerLabel(expr)]; g != nil {
			members, _ := (&Peers{group: g, reservations: r}).On(node)
			return members
		}
	}
	return 0
}

// Colocates reports whether node has a copy of a chain with a colocation, before this pass.
func (r *Reservations) Colocates(node placement.NodeID) bool {
	return r.pending.colocations.referrerCopies[node] > 0
}
