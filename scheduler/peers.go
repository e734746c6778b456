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
	colocate    bool // true = an index of colocations, false = of anti-affinities
	groups      map[placement.Label]*peerGroup
	namerCopies map[placement.NodeID]int64 // by node: copies of chains with a colocation

	uncounted []*peerGroup // added since the last recount
	changed   []*peerGroup // groups that have changed since the last recount
	crowdingIndex
}

// peerGroup tracks one label. Its members are the chains that have the label. Its namers are the chains that name
// the label in a colocation or an anti-affinity.
type peerGroup struct {
	label      placement.Label
	namerCount int  // number of chains that name the label
	counted    bool // the fields below are valid
	changed    bool // it is in peerIndex.changed
	copiesOn   map[placement.NodeID]peerCount
	total      int // copies of members

	members, namers chainSet // only for colocation
	groupCrowding
}

// peerCount counts the copies of a group's members and namers; see [peerGroup]. A chain can be both.
type peerCount struct{ members, namers int32 }

func (c peerCount) plus(role peerCount, times int) peerCount {
	n := int32(times) //nolint:gosec // 1 or -1
	return peerCount{c.members + n*role.members, c.namers + n*role.namers}
}

func newPeerIndex(colocate bool) peerIndex {
	return peerIndex{
		colocate: colocate, groups: map[placement.Label]*peerGroup{}, namerCopies: map[placement.NodeID]int64{},
	}
}

// expressions returns the chain's colocations or its anti-affinities, whichever the index tracks.
func (x *peerIndex) expressions(c *placement.Chain) []string {
	if x.colocate {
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
			x.groups[label], x.uncounted = g, append(x.uncounted, g)
		}
		g.namerCount += sign
		x.markChanged(g)
	}
	if x.colocate && len(c.Spec.Colocate) > 0 {
		for node := range plannedNodes(c) {
			addCount(x.namerCopies, node, int64(sign))
		}
	}
	x.addCopies(c, sign, true)
}

func (x *peerIndex) markChanged(g *peerGroup) {
	if !g.changed {
		g.changed, x.changed = true, append(x.changed, g)
	}
}

// addCopies adds (sign 1) or subtracts (-1) the chain's copies in its groups. It updates either the groups that
// have been counted before, or only the new ones.
func (x *peerIndex) addCopies(c *placement.Chain, sign int, counted bool) {
	if len(x.groups) == 0 {
		return
	}
	for g, role := range x.roles(c) {
		if g.counted != counted {
			continue
		}
		x.markChanged(g)
		if role.members != role.namers {
			g.oneSided += sign
		}
		if x.colocate {
			updateSet(&g.members, c.ID, sign*int(role.members))
			updateSet(&g.namers, c.ID, sign*int(role.namers))
		}
		for node := range plannedNodes(c) {
			was := g.copiesOn[node]
			is := was.plus(role, sign)
			if g.copiesOn[node] = is; is == (peerCount{}) {
				delete(g.copiesOn, node)
			}
			g.total += sign * int(role.members)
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

// roles yields each group of which the chain is a member or a namer, once, with what one copy adds to the group's
// counts.
func (x *peerIndex) roles(c *placement.Chain) iter.Seq2[*peerGroup, peerCount] {
	return func(yield func(*peerGroup, peerCount) bool) {
		wishes := x.expressions(c)
		for label := range labelsOf(c) {
			g, role := x.groups[label], peerCount{members: 1}
			if g == nil {
				continue
			}
			if slices.ContainsFunc(wishes, func(expr string) bool { return peerLabel(expr) == label }) {
				role.namers = 1
			}
			if !yield(g, role) {
				return
			}
		}
		for i, expr := range wishes {
			if placement.PeerMatches(expr, c) || slices.Contains(wishes[:i], expr) {
				continue
			}
			if g := x.groups[peerLabel(expr)]; g != nil && !yield(g, peerCount{namers: 1}) {
				return
			}
		}
	}
}

// recount counts the copies of new groups, and deletes groups that no chain names any more.
func (x *peerIndex) recount(chains placement.Table[placement.ChainID, *placement.Chain], nodes *nodeIndex) {
	if len(x.uncounted) > 0 {
		chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
			x.addCopies(c, 1, false)
			return true
		})
	}
	for _, g := range x.uncounted {
		g.counted = true
	}
	for _, g := range x.changed {
		if g.changed = false; g.namerCount == 0 {
			delete(x.groups, g.label)
		}
	}
	if !x.colocate {
		x.updateCrowding(x.changed, nodes)
	}
	x.uncounted, x.changed = nil, nil
}

// peerLabel returns the label that an expression over other chains names. The key "chain"
// stands for a chain's id.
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

// Peers is one chain's view of a label or chain id that an anti-affinity or a colocation names.
// Its members are the chains that have the label, its namers those whose spec names it. Copies
// count where they will be when all open and planned moves have ended, the chain's own included.
type Peers struct {
	Label         placement.Label // the key "chain" stands for an id
	Member, Namer bool            // whether this chain has the label, and whether it names it

	group *peerGroup
	r     *Reservations
}

// Apart appends the anti-affinities that c has, or that name it, to list.
func (r *Reservations) Apart(c *placement.Chain, list []Peers) []Peers {
	return r.peersOf(&r.pending.apart, c, list)
}

// Together appends the colocations that c has, or that name it, to list.
func (r *Reservations) Together(c *placement.Chain, list []Peers) []Peers {
	return r.peersOf(&r.pending.together, c, list)
}

func (r *Reservations) peersOf(x *peerIndex, c *placement.Chain, list []Peers) []Peers {
	if len(x.groups) == 0 {
		return list
	}
	for g, role := range x.roles(c) {
		list = append(list, Peers{g.label, role.members > 0, role.namers > 0, g, r})
	}
	return list
}

// On returns how many copies of members and of namers node has. If node is "", it returns the
// copies of members on all nodes.
func (p *Peers) On(node placement.NodeID) (members, namers int) {
	n := p.group.copiesOn[node].plus(p.r.peerDeltas[peerPlace{p.group, node}], 1)
	if node == "" {
		return p.group.total + int(n.members), 0
	}
	return int(n.members), int(n.namers)
}

// Members returns the members of a colocation in id order.
func (p *Peers) Members() iter.Seq[placement.ChainID] { return p.group.members.Scan }

// Namers returns the namers of a colocation in id order.
func (p *Peers) Namers() iter.Seq[placement.ChainID] { return p.group.namers.Scan }

// peerPlace is a group on a node, or on all if the node is "".
type peerPlace struct {
	group *peerGroup
	node  placement.NodeID
}

// shiftPeers adds (times 1) or removes (-1) a planned copy of c on node.
func (r *Reservations) shiftPeers(c *placement.Chain, node placement.NodeID, times int) {
	for _, x := range []*peerIndex{&r.pending.apart, &r.pending.together} {
		if len(x.groups) == 0 {
			continue
		}
		for g, role := range x.roles(c) {
			for _, at := range []peerPlace{{g, node}, {g, ""}} {
				r.peerDeltas[at] = r.peerDeltas[at].plus(role, times)
			}
		}
	}
}

// Beside returns how many copies of chains that match an expression of
// [placement.Spec].AntiAffinity or Colocate node will hold when all open and planned moves
// have ended. If node is "", it counts all nodes. Only expressions in some chain's spec are
// counted.
func (r *Reservations) Beside(expr string, node placement.NodeID) int {
	for _, x := range []*peerIndex{&r.pending.apart, &r.pending.together} {
		if g := x.groups[peerLabel(expr)]; g != nil {
			members, _ := (&Peers{group: g, r: r}).On(node)
			return members
		}
	}
	return 0
}

// Colocates reports whether node has a copy of a chain with a colocation, before this pass.
func (r *Reservations) Colocates(node placement.NodeID) bool {
	return r.pending.together.namerCopies[node] > 0
}
