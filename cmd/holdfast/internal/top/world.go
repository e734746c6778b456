package top

import (
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// sign says what a node has of a chain.
type sign rune

const (
	live   sign = '●'
	coming sign = '◐'
	lost   sign = '○'
)

// node is a member.
type node struct {
	*api.NodeBrief
	up    bool
	leads bool
}

// unplanned reports whether nobody has announced that the node may be away.
func (n node) unplanned() bool { return n.Eligibility != "maintenance" }

// chain is a chain with what follows from the states of its nodes.
type chain struct {
	*api.Chain
	desired int
	live    int
	ready   int // also those out of reach
	coming  int
	copies  map[string]sign // by node
	stale   bool            // no leader confirms it
}

func (c *chain) isShort() bool { return c.live > 0 && c.live < c.desired }
func (c *chain) isGone() bool  { return c.live == 0 && c.ready > 0 }

// world is a state with what follows from it.
type world struct {
	*State
	now    time.Time // by the clock of the nodes
	leader string    // "": none
	stale  string    // see [State.staleness]
	nodes  []node
	member map[string]int // in nodes
	down   []node
	chains []chain
	byID   map[string]int // in chains
	total  int            // chains with copies, also if they are too many to know each
	short  int            // chains with fewer live copies than wanted, but at least one
	dead   int            // chains without a live copy
	coming int            // copies
}

func newWorld(s *State, now time.Time) *world {
	status := &s.Overview.Status
	w := &world{State: s, total: status.Chains.Total, member: map[string]int{}, byID: map[string]int{}}
	w.now = s.Overview.Time.Add(now.Sub(s.Asked)).In(now.Location())
	if status.Leader != nil {
		w.leader = status.Leader.Node
	}
	w.stale = s.staleness()
	up := map[string]bool{}
	for i := range s.Overview.Nodes {
		b := &s.Overview.Nodes[i]
		n := node{NodeBrief: b, up: b.State == "alive" && (b.Heard == nil || *b.Heard), leads: b.ID == w.leader}
		n.leads = n.leads && !s.silent
		up[b.ID] = n.up
		w.member[b.ID] = i
		w.nodes = append(w.nodes, n)
		if !n.up {
			w.down = append(w.down, n)
		}
	}
	for i := range s.Chains {
		if c := &s.Chains[i]; c.Spec.Pool == "" {
			w.add(judge(c, up))
		}
	}
	w.total -= s.pools().Chains
	switch {
	case s.Some && s.past:
		w.dead, w.short, w.coming = 0, 0, 0
	case s.Some:
		n := status.Chains
		w.short, w.dead = n.Under+n.Unplaceable, n.Unavailable
		w.coming = status.MovesOpen
	default:
		w.total = len(w.chains)
	}
	return w
}

func judge(c *api.Chain, up map[string]bool) chain {
	out := chain{Chain: c, desired: 1, copies: map[string]sign{}}
	if c.Spec.Desired != nil {
		out.desired = *c.Spec.Desired
	}
	for _, h := range c.Holders {
		switch {
		case h.Phase == "dropping":
			continue
		case h.Phase == "pulling":
			out.coming++
			out.copies[h.Node] = coming
		case len(h.Marks) == 0 && up[h.Node]:
			out.ready++
			out.live++
			out.copies[h.Node] = live
		default:
			out.ready++
			out.copies[h.Node] = lost
		}
	}
	return out
}

func (w *world) add(c chain) {
	c.stale = w.stale != ""
	w.byID[c.ID] = len(w.chains)
	w.chains = append(w.chains, c)
	w.coming += c.coming
	if c.isGone() {
		w.dead++
	}
	if c.isShort() {
		w.short++
	}
}

// find returns the chain with an id, or nil.
func (w *world) find(id string) *chain {
	if i, ok := w.byID[id]; ok {
		return &w.chains[i]
	}
	return nil
}

// node returns the member with an id, or nil.
func (w *world) node(id string) *node {
	if i, ok := w.member[id]; ok {
		return &w.nodes[i]
	}
	return nil
}
