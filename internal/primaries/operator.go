package primaries

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// OperatorGrant returns the operation with which an operator gives the vacant chain c a primary, although
// seals may be missing (docs/internals/rules.md#r7). With to "", that is the highest position among the
// members and holders that work; a copy without a position comes last. The operation's Seals have all
// positions that are known. now is the leader's time.
//
// The code [placement.NotReady] says that a live node has not answered yet, as just after an election.
// Ask again for a few seconds before you pass that on.
func OperatorGrant(
	v *placement.View, c *placement.Chain, to placement.NodeID, standings placement.Standings, now placement.Time,
) (*fsm.GrantPrimary, placement.Verdict) {
	o, r := v.Owner(c.ID), v.Replication(c.ID)
	switch {
	case c.Spec.Acks == nil:
		return nil, placement.Refuse(placement.Invalid, "chain %s has no acks, so it needs no grant", c.ID)
	case !o.Vacant() || r == nil:
		return nil, placement.Refuse(placement.StaleDecision, "chain %s is not vacant: node %s owns it", c.ID, o.Node)
	}
	nodes := r.Asked(c)
	for i := range c.Holders {
		nodes = append(nodes, c.Holders[i].Node)
	}
	slices.Sort(nodes)
	nodes = slices.Compact(nodes)
	if to != "" && v.Node(to) == nil {
		return nil, placement.Refuse(placement.UnknownNode, "node %s is not a member", to)
	} else if to != "" && !slices.Contains(nodes, to) {
		return nil, placement.Refuse(placement.NotHolder, "node %s has no copy of chain %s", to, c.ID)
	}

	var seals []placement.Seal
	var best placement.NodeID
	for _, node := range nodes {
		s := standings.Of(c.ID, node)
		if s != nil && s.Sealed >= r.Seal && s.Position != nil {
			seals = append(seals, placement.Seal{Node: node, Address: s.Address, Position: *s.Position})
		}
		switch verdict := works(v.Node(node), c, s, r.Seal, now); {
		case to != "" && node != to:
		case verdict.OK():
			if best == "" || higher(s.Position, standings.Of(c.ID, best).Position) {
				best = node
			}
		case to != "":
			return nil, verdict
		case verdict.Code == placement.NotReady && c.Wanted(node): // it may have the most
			return nil, placement.Refuse(verdict.Code, "%s; try again, or name another node", verdict.Detail)
		}
	}
	if best == "" {
		return nil, placement.Refuse(placement.IneligibleTarget, "no node with a copy of chain %s can own it now", c.ID)
	}
	op := grantOf(v, c.ID, best, standings.Of(c.ID, best).Address, seals)
	op.AllowLoss = true
	return op, placement.Verdict{}
}

// higher reports whether p is above q. Every position is above none.
func higher(p, q *placement.Position) bool { return p != nil && (q == nil || p.Compare(*q) > 0) }

// works checks that the copy of c on n, whose standing is s, is sealed and could be promoted now.
func works(n *placement.Node, c *placement.Chain, s *placement.Standing, seal placement.Token, now placement.Time) placement.Verdict {
	switch {
	case n == nil:
		return placement.Refuse(placement.UnknownNode, "the node is not a member")
	case n.State != placement.NodeAlive:
		return placement.Refuse(placement.IneligibleTarget, "node %s is %s", n.ID, n.State)
	case !n.HasAdapter():
		return placement.Refuse(placement.IneligibleTarget, "node %s runs no adapter", n.ID)
	case s != nil && !s.Fresh(now):
		return placement.Refuse(placement.IneligibleTarget, "node %s does not answer", n.ID)
	case s != nil && s.Error != "":
		return placement.Refuse(placement.IneligibleTarget, "the step of chain %s fails on node %s: %s", c.ID, n.ID, s.Error)
	case s == nil || s.Sealed < seal:
		return placement.Refuse(placement.NotReady, "node %s has not sealed its copy of chain %s yet", n.ID, c.ID)
	}
	return placement.Verdict{}
}

// grantOf returns the operation that gives a vacant chain to the present process of a node.
func grantOf(v *placement.View, chain placement.ChainID, node placement.NodeID, address string, seals []placement.Seal) *fsm.GrantPrimary {
	op := &fsm.GrantPrimary{
		Chain: chain, Node: node, Incarnation: v.Node(node).Incarnation, Address: address, Seal: v.Replication(chain).Seal,
	}
	for _, s := range seals {
		op.Seals = append(op.Seals, fsm.Seal{Node: s.Node, Address: s.Address, Token: s.Position.Token, Offset: s.Position.Offset})
	}
	return op
}
