package primaries

import (
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// NoPositionYet begins the error of a step whose server is still reading its data
// (docs/reference/protocols.md#the-position).
const NoPositionYet = "no position yet: "

// IsStarting reports whether a copy will tell its position once its server has read its data. s may be nil.
func IsStarting(s *placement.Standing) bool {
	return s != nil && strings.HasPrefix(s.Error, NoPositionYet)
}

// OperatorGrant returns the operation with which an operator gives the vacant chain c a primary, although
// seals may be missing (docs/internals/rules.md#r7). With to "", that is the best copy that works, on any
// node (docs/internals/rules.md#r9). The operation's Seals have all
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
		return nil, placement.Refuse(placement.Invalid, "chain %s is not a database, so it needs no grant", c.ID)
	case !o.Vacant() || r == nil:
		return nil, placement.Refuse(placement.StaleDecision, "chain %s is not vacant: node %s owns it", c.ID, o.Node)
	}
	nodes := Candidates(v, c, standings)
	switch {
	case to == "":
	case v.Node(to) == nil, r.Retains(to):
		return nil, v.MayRunPrimary(c.ID, to)
	case !slices.Contains(nodes, to):
		return nil, placement.Refuse(placement.NotHolder, "node %s has no copy of chain %s", to, c.ID)
	}

	var seals []placement.Seal
	var best placement.NodeID
	var unknown placement.Verdict // about a copy that may have data, but cannot say so
	for _, node := range nodes {
		s := standings.Of(c.ID, node)
		if s != nil && s.Sealed >= r.Seal && s.Position != nil {
			seals = append(seals, placement.Seal{Node: node, Address: s.Address, Position: *s.Position})
		}
		switch verdict := works(v.Node(node), c, s, r.Seal, now); {
		case to != "" && node != to:
		case verdict.OK():
			if best == "" || better(c, standings, node, best) {
				best = node
			}
		case to != "":
			return nil, verdict
		case verdict.Code == placement.NotReady && (c.Wanted(node) || s != nil || unsurveyed(v.Node(node), r)):
			// It may have the most.
			return nil, placement.Refuse(verdict.Code, "%s; try again, or name another node", verdict.Detail)
		case r.Doubted && (isReady(c, node) || unsurveyed(v.Node(node), r)):
			unknown = verdict
		}
	}
	if best == "" && !unknown.OK() {
		return nil, placement.Refuse(placement.IneligibleTarget,
			"no node with a copy of chain %s can own it now: %s; mend or remove that node", c.ID, unknown.Detail)
	}
	if best == "" {
		return nil, placement.Refuse(placement.IneligibleTarget, "no node with a copy of chain %s can own it now", c.ID)
	}
	if !unknown.OK() && IsEmpty(c, best, standings) {
		return nil, placement.Refuse(placement.IneligibleTarget, "only empty copies of chain %s can own it now, "+
			"and another node may have its data: %s; mend or remove that node, or begin empty with --to %s",
			c.ID, unknown.Detail, best)
	}
	op := grantOf(v, c.ID, best, standings.Of(c.ID, best).Address, seals)
	op.AllowLoss = true
	op.Keep = v.FeatureLevel >= placement.KeptDataLevel
	return op, placement.Verdict{}
}

// Candidates returns the nodes that have a copy of c, or may have one, sorted.
func Candidates(v *placement.View, c *placement.Chain, standings placement.Standings) []placement.NodeID {
	r := v.Replication(c.ID)
	nodes := r.Asked(c)
	for i := range c.Holders {
		nodes = append(nodes, c.Holders[i].Node)
	}
	if v.Owner(c.ID).Vacant() {
		v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
			if !r.Retains(id) && (standings.Of(c.ID, id) != nil || unsurveyed(n, r)) {
				nodes = append(nodes, id)
			}
			return true
		})
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// unsurveyed reports whether n, which may be nil, may have a copy that the state has lost track of.
func unsurveyed(n *placement.Node, r *placement.Replication) bool {
	return r.Doubted && n.HasAdapter() && !n.Inventoried && n.State != placement.NodeLeft
}

func isReady(c *placement.Chain, node placement.NodeID) bool {
	h := c.Holder(node)
	return h != nil && h.Phase == placement.Ready
}

// IsEmpty reports whether the copy of c on node, which has a standing, has never had the chain's data. A
// former copy without a position may still have it, like a server that is starting.
func IsEmpty(c *placement.Chain, node placement.NodeID, standings placement.Standings) bool {
	if p := standings.Of(c.ID, node).DataEnd(); p != nil {
		return *p == placement.Position{}
	}
	h := c.Holder(node)
	return h != nil && h.Phase == placement.Pulling
}

// better reports whether the copy of c on a is likely to have more than that on b.
func better(c *placement.Chain, standings placement.Standings, a, b placement.NodeID) bool {
	if empty := IsEmpty(c, a, standings); empty != IsEmpty(c, b, standings) {
		return !empty
	}
	x, y := standings.Of(c.ID, a), standings.Of(c.ID, b)
	if higher(y.DataEnd(), x.DataEnd()) {
		return false
	}
	return higher(x.DataEnd(), y.DataEnd()) || higher(x.Position, y.Position) // proof breaks a tie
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
	case IsStarting(s):
		return placement.Refuse(placement.NotReady, "the copy of chain %s on node %s has %s", c.ID, n.ID, s.Error)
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
