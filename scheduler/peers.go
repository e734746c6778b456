package scheduler

import (
	"iter"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// peerIndex counts, for every label or id that some spec names in one kind of wish, where the
// chains are that have it, and where those are that name it.
type peerIndex struct {
	colocate bool // the kind: colocation, or else anti-affinity
	groups   map[placement.Label]*peerGroup
	naming   map[placement.NodeID]int64 // copies of chains that name any group; only for colocation

	uncounted []*peerGroup // added since the last recount
	changed   []*peerGroup // since the last recount
	crowdingIndex
}

// peerGroup has the chains with one label, its members, and the chains that name the label.
type peerGroup struct {
	label   placement.Label
	wanted  int  // number of chains that name it
	counted bool // the fields below are valid
	changed bool // it is in peerIndex.changed
	at      map[placement.NodeID]peerCount
	total   int // copies of members

	members, namers chainSet // only for colocation
	groupCrowding
}

// peerCount is a number of copies. A chain that names a label of its own counts in both.
type peerCount struct{ members, namers int32 }

func (c peerCount) plus(role peerCount, times int) peerCount {
	n := int32(times) //nolint:gosec // 1 or -1
	return peerCount{c.members + n*role.members, c.namers + n*role.namers}
}

func newPeerIndex(colocate bool) peerIndex {
	return peerIndex{colocate: colocate, groups: map[placement.Label]*peerGroup{}, naming: map[placement.NodeID]int64{}}
}

// wishes returns the expressions of c that the index is about.
func (x *peerIndex) wishes(c *placement.Chain) []string {
	if x.colocate {
		return c.Spec.Colocate
	}
	return c.Spec.AntiAffinity
}

// add adds (sign 1) or subtracts (-1) a chain.
func (x *peerIndex) add(c *placement.Chain, sign int) {
	for _, expr := range x.wishes(c) {
		label := peerLabel(expr)
		g := x.groups[label]
		if g == nil {
			g = &peerGroup{label: label, at: map[placement.NodeID]peerCount{}}
			x.groups[label], x.uncounted = g, append(x.uncounted, g)
		}
		g.wanted += sign
		x.change(g)
	}
	if x.colocate && len(c.Spec.Colocate) > 0 {
		for node := range planned(c) {
			add(x.naming, node, int64(sign))
		}
	}
	x.count(c, sign, true)
}

func (x *peerIndex) change(g *peerGroup) {
	if !g.changed {
		g.changed, x.changed = true, append(x.changed, g)
	}
}

// count adds the copies of c to its groups, but only to those whose counted field has that value.
func (x *peerIndex) count(c *placement.Chain, sign int, counted bool) {
	if len(x.groups) == 0 {
		return
	}
	for g, role := range x.roles(c) {
		if g.counted != counted {
			continue
		}
		x.change(g)
		if role.members != role.namers {
			g.oneSided += sign
		}
		if x.colocate {
			include(&g.members, c.ID, sign*int(role.members))
			include(&g.namers, c.ID, sign*int(role.namers))
		}
		for node := range planned(c) {
			was := g.at[node]
			is := was.plus(role, sign)
			if g.at[node] = is; is == (peerCount{}) {
				delete(g.at, node)
			}
			g.total += sign * int(role.members)
			g.meet(was, -1)
			g.meet(is, 1)
		}
	}
}

// include adds id to a set if sign is positive, and deletes it if sign is negative.
func include(set *chainSet, id placement.ChainID, sign int) {
	if sign > 0 {
		set.Insert(id)
	} else if sign < 0 {
		set.Delete(id)
	}
}

// roles returns the groups that c belongs to or names, each once, and what a copy of c counts there.
func (x *peerIndex) roles(c *placement.Chain) iter.Seq2[*peerGroup, peerCount] {
	return func(yield func(*peerGroup, peerCount) bool) {
		wishes := x.wishes(c)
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
			x.count(c, 1, false)
			return true
		})
	}
	for _, g := range x.uncounted {
		g.counted = true
	}
	for _, g := range x.changed {
		if g.changed = false; g.wanted == 0 {
			delete(x.groups, g.label)
		}
	}
	if !x.colocate {
		x.survey(x.changed, nodes)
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

// Peers is a label or id in an anti-affinity or a colocation, as one chain is concerned by it.
// Its members are the chains that have the label, its namers those whose spec names it. Copies
// count where they will be when all open and planned moves have ended, the chain's own included.
type Peers struct {
	Label         placement.Label // the key "chain" stands for an id
	Member, Namer bool            // what the chain is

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
	n := p.group.at[node].plus(p.r.shifted[peerPlace{p.group, node}], 1)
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
				r.shifted[at] = r.shifted[at].plus(role, times)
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
	return r.pending.together.naming[node] > 0
}
