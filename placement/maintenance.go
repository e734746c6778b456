package placement

import (
	"fmt"
	"slices"
)

// Absence is the maintenance of a node: a planned absence, during which its copies stay where
// they are and are not replaced (docs/internals/rules.md#s26).
type Absence struct {
	Until  Time // the deadline; afterwards, the node is treated like any other unreachable node
	Reason string
	Gone   bool // the node has gone down; maintenance ends once it is back and has confirmed its copies
}

// Absent reports whether n is in maintenance. n may be nil.
func (n *Node) Absent() bool { return n != nil && n.Absence != nil }

// StopBlocker is one reason why a node may not be stopped, or one thing that will not work while the node is
// down.
type StopBlocker struct {
	Code  Code
	Chain ChainID // "" = it does not concern a chain
	Text  string
}

// StopBlockersMax is how many blockers a [StopCheck] lists.
const StopBlockersMax = 20

// StopCheck says whether a node may be stopped for a while. It lists the first blockers and
// counts all of them, because there may be one for every copy on the node.
type StopCheck struct {
	Blockers   []StopBlocker
	Blocked    int           // number of all blockers; 0 = the node may be stopped
	ReadOnly   []StopBlocker // chains that cannot take uploads while the node is down; they do not block the stop
	ReadOnlys  int           // total number of chains that cannot take uploads; ReadOnly lists only the first
	VotersLeft int           // how many other voters are alive and not in maintenance
}

// OK reports whether the node may be stopped.
func (s *StopCheck) OK() bool { return s.Blocked == 0 }

func (s *StopCheck) addBlocker(chain ChainID, why Verdict) {
	s.Blocked++
	if len(s.Blockers) < StopBlockersMax {
		s.Blockers = append(s.Blockers, StopBlocker{why.Code, chain, why.Detail})
	}
}

// StopFloor returns how many live copies of c must be left when a node is stopped: min_ready,
// or else one less than desired, but at least one.
func (c *Chain) StopFloor() int {
	if c.Spec.MinReady > 0 {
		return c.Spec.MinReady
	}
	return max(c.Spec.Desired-1, 1)
}

// CanStop checks whether node may be stopped for a while, given the voters of the raft
// configuration. The nodes that are in maintenance already count as stopped
// (docs/internals/rules.md#s26).
func (v *View) CanStop(node NodeID, voters []NodeID) StopCheck {
	var s StopCheck
	n := v.Node(node)
	if n == nil {
		s.addBlocker("", Refuse(UnknownNode, "node %s is not a member", node))
		return s
	}
	s.checkVoters(v, node, voters)
	v.Nodes.Ascend("", func(id NodeID, other *Node) bool {
		if id != node && other.Absent() && (other.Zone != n.Zone || n.Zone == "") {
			s.addBlocker("", Refuse(OtherZone,
				"node %s is in maintenance; only nodes of the same zone may be at the same time", id))
		}
		return true
	})
	v.ChainsOn(node, func(c *Chain, h *Holder) bool {
		s.checkChain(v, c, h)
		return true
	})
	return s
}

// CanStopService is [View.CanStop] with a check of ownership. Each chain that relies on the node as its
// present or next owner needs another node that can take it over. If the stopping node's service passes its
// health check, the other node's service must pass too.
//
// The state machine does not make this extra check, because all builds must apply an entry in the same way at
// a given feature level, and the first builds lacked the check.
func (v *View) CanStopService(node NodeID, voters []NodeID, down ServiceDown) StopCheck {
	s := v.CanStop(node, voters)
	if !s.OK() {
		if first := &s.Blockers[0]; first.Code == NoQuorum && len(voters) == 1 {
			first.Text = "it is the only voter, and nothing can be changed without one"
		}
		return s
	}
	failsHealthCheck := func(id NodeID) bool { return v.Node(id).Condition(ConditionService) != nil }
	v.chainsRelyingOn(node, down, func(c *Chain) {
		id := c.ID
		takesOver := func(h Holder) bool {
			n := v.Node(h.Node)
			return h.Node != node && !n.Absent() && v.MayOwn(c, h.Node).OK() && !down.On(n)
		}
		switch {
		case !slices.ContainsFunc(c.Holders, takesOver):
			s.addBlocker(id, Refuse(NoOwner, "chain %s would have no owner: no other node with a live copy runs a service", id))
		case !failsHealthCheck(node) &&
			!slices.ContainsFunc(c.Holders, func(h Holder) bool { return takesOver(h) && !failsHealthCheck(h.Node) }):
			s.addBlocker(id, Refuse(NoOwner,
				"chain %s would have no working owner: the other services with a live copy fail their health check", id))
		}
	})
	return s
}

// chainsRelyingOn visits the chains that the node owns. It also visits the chains that the node may have to
// take over, because their owner is missing, not alive or in maintenance. That second group excludes
// databases.
func (v *View) chainsRelyingOn(node NodeID, down ServiceDown, visit func(*Chain)) {
	if !v.NodesOwn() {
		return
	}
	owners := []NodeID{node}
	if !down.On(v.Node(node)) {
		owners = append(owners, "")
		v.Nodes.Ascend("", func(id NodeID, n *Node) bool {
			if id != node && (n.Absent() || n.State != NodeAlive) {
				owners = append(owners, id)
			}
			return true
		})
	}
	for _, owner := range owners {
		v.OwnedOn(owner).Ascend("", func(id ChainID, _ struct{}) bool {
			switch c := v.Chain(id); {
			case c == nil || !c.Spec.Owned:
			case owner == node, c.Spec.Acks == nil && c.Holder(node) != nil && v.MayOwn(c, node).OK():
				visit(c)
			}
			return true
		})
	}
}

// checkVoters requires that a majority of the voters is left if the node is one of them.
func (s *StopCheck) checkVoters(v *View, node NodeID, voters []NodeID) {
	isVoter := false
	for _, id := range voters {
		n := v.Node(id)
		if id == node {
			isVoter = true
		} else if n != nil && n.State == NodeAlive && !n.Absent() {
			s.VotersLeft++
		}
	}
	if need := len(voters)/2 + 1; isVoter && s.VotersLeft < need {
		s.addBlocker("", Refuse(NoQuorum, "%d of %d voters would be left, and %d are needed to change anything",
			s.VotersLeft, len(voters), need))
	}
}

// checkChain records a blocker if the chain has too few live copies besides h, the copy on the stopping node.
// The check applies even if h is not live yet, since the chain may be waiting for that copy.
func (s *StopCheck) checkChain(v *View, c *Chain, h *Holder) {
	if h.Phase == Dropping || h.Lost {
		return
	}
	left, floor := v.liveCountWithout(c, h.Node), c.StopFloor()
	switch {
	case left == 0 && c.Spec.Desired == 1:
		s.addBlocker(c.ID, Refuse(LastCopy, "chain %s would be unreadable: its only copy is here", c.ID))
	case left == 0:
		s.addBlocker(c.ID, Refuse(LastCopy, "chain %s would be unreadable: no other copy is live", c.ID))
	case left < floor:
		s.addBlocker(c.ID, Refuse(BelowMinReady,
			"chain %s would have only %d of the %d live copies that it needs", c.ID, left, floor))
	case c.Content != nil && left < v.Config.WriteCopiesFor(c.Spec):
		s.ReadOnlys++
		if len(s.ReadOnly) < StopBlockersMax {
			s.ReadOnly = append(s.ReadOnly, StopBlocker{TooFewHolders, c.ID, "chain " + string(c.ID) + " cannot take uploads meanwhile"})
		}
	}
}

// Verdict returns the refusal to stop the node, with the first blocker.
func (s *StopCheck) Verdict(node NodeID) Verdict {
	if s.OK() {
		return Verdict{}
	}
	more := ""
	if s.Blocked > 1 {
		more = fmt.Sprintf(" (and %d more reasons)", s.Blocked-1)
	}
	return Refuse(CannotStop, "node %s may not stop now: %s%s", node, s.Blockers[0].Text, more)
}
