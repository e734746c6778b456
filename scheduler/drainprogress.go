package scheduler

import (
	"fmt"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// StuckMax is the maximum number of copies in [DrainProgress].Examples.
const StuckMax = 100

// DrainProgress is the progress of a drain. A copy that is neither moving nor stuck is waiting for its turn, or for
// a temporary obstacle to end.
type DrainProgress struct {
	Left     int         // copies on the node, in any phase
	Moving   int         // copies that are being replaced or deleted
	Stuck    int         // copies that cannot leave without an operator's help
	Examples []StuckCopy // the first stuck copies by chain id, at most StuckMax
}

// StuckCopy is a copy that cannot leave its node.
type StuckCopy struct {
	Chain placement.ChainID
	Why   string
	Help  string // what would let the copy leave
}

// stuckChecksMax limits the pairs of a chain and a node that ExamineDrain checks, at about 50 ns each. The
// remaining chains are reported as waiting, not as stuck.
const stuckChecksMax = 1 << 21

// ExamineDrain returns the progress of a drain. The node need not be draining yet. It
// applies the planner's conditions for targets, except the budgets of moves.
func ExamineDrain(in Input, node placement.NodeID) DrainProgress {
	x := drainChecker{in: in, view: in.View, node: in.View.Node(node), refuse: in.scorerRefuse()}
	var p DrainProgress
	in.View.ChainsOn(node, func(c *placement.Chain, h *placement.Holder) bool {
		p.Left++
		moving, stuck := x.examineCopy(c, h)
		switch {
		case moving:
			p.Moving++
		case stuck.Why == "" && x.node.Eligibility == placement.DrainFailed:
			stuck.Why, stuck.Help = "the deadline came before its turn", "drain the node again, with a later deadline"
		}
		if stuck.Why != "" {
			p.Stuck++
			if len(p.Examples) < StuckMax {
				stuck.Chain = c.ID
				p.Examples = append(p.Examples, stuck)
			}
		}
		return true
	})
	return p
}

type drainChecker struct {
	in             Input
	view           *placement.View
	node           *placement.Node
	refuse         refuseFunc
	nodeCheckCount int // comparisons of a chain with a node so far
}

// examineCopy reports whether the copy is moving, or why it is stuck. A copy that is neither is waiting for its turn.
func (x *drainChecker) examineCopy(c *placement.Chain, h *placement.Holder) (moving bool, stuck StuckCopy) {
	v, m := x.view, c.Rebalance()
	away := x.node.State == placement.NodeDead || x.node.State == placement.NodeLeft
	switch {
	case h.Phase == placement.Dropping && away && !x.node.Absent():
		return false, StuckCopy{
			Why:  fmt.Sprintf("it has been replaced, but node %s is %s and cannot delete it", h.Node, x.node.State),
			Help: fmt.Sprintf("start the node again, or remove it: holdfast node remove %s", h.Node),
		}
	case h.Phase != placement.Ready:
		return true, StuckCopy{}
	case m != nil && m.From == h.Node && m.Phase != placement.MoveWaiting:
		return true, StuckCopy{}
	case m != nil && m.From == h.Node && v.MayComplete(c, m).OK():
		return true, StuckCopy{}
	case m != nil && m.From == h.Node && v.Missing(c) > 0: // the move waits for a repair
		if stuck = x.whyNoTarget(c); stuck.Why != "" {
			stuck.Why = "too few other copies are live, and " + stuck.Why
		}
		return stuck.Why == "", stuck
	case m != nil, v.LiveCount(c) > c.Spec.Desired, v.PullingCount(c) > 0:
		return false, StuckCopy{} // the move ends first, or a surplus copy is dropped
	case v.Freeze != nil && v.Freeze.Until == placement.Never:
		return false, StuckCopy{Why: "the cluster is frozen: " + v.Freeze.Reason, Help: "end the freeze: holdfast thaw"}
	case v.LiveCount(c) == 0 && away:
		return false, StuckCopy{Why: "no copy is live, so there is nothing to copy from", Help: fmt.Sprintf("start node %s again", h.Node)}
	case v.LiveCount(c) == 0: // the holders have not confirmed their copies yet
		return false, StuckCopy{}
	}
	return false, x.whyNoTarget(c)
}

// whyNoTarget returns why no node can take a copy of the chain. It returns the zero value if a node can take one
// now or soon.
func (x *drainChecker) whyNoTarget(c *placement.Chain) StuckCopy {
	if x.nodeCheckCount > stuckChecksMax {
		return StuckCopy{}
	}
	found, objection := false, ""
	unable := "" // why an otherwise eligible node cannot replace this one; see View.Unable
	replaces := c.Rebalance() == nil
	if replaces && c.Spec.Isolate != "" { // mark the copy as leaving, so that its zone or rack counts as free
		c = c.Clone()
		c.Moves = append(c.Moves, placement.Move{Cause: placement.CauseDrain, Mode: placement.PlaceFirst, From: x.node.ID})
	}
	x.view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		x.nodeCheckCount++
		if !x.view.Isolated(c, "", n) {
			return true
		}
		if why := x.view.Unable(c, x.node, n); replaces && why != "" {
			if x.view.TargetCode(c, id) == placement.Accepted {
				unable = why
			}
			return true
		}
		switch x.view.TargetCode(c, id) {
		case placement.Accepted:
			why, may := mayHold(x.view, x.refuse, c, id)
			if found = may; !may {
				objection = fmt.Sprintf("node %s: %s", id, why)
			}
		case placement.Cooling:
			found = true // the node will be tried again after its backoff
		case placement.AlreadyHolder:
			found = c.Holder(id).Phase == placement.Dropping && n.State == placement.NodeAlive
		default: // a node that has just restarted, or may only have missed a probe
			found = n.State == placement.NodeSuspect || n.State == placement.NodeAlive && !n.Inventoried
		}
		return !found
	})
	switch {
	case found:
		return StuckCopy{}
	case unable == placement.UnableToCopy:
		return StuckCopy{
			Why:  "the nodes that could take it have the built-in store, which cannot copy a runner's data",
			Help: "add a node with the same runner",
		}
	case unable == placement.UnableToOwn:
		return StuckCopy{
			Why:  "the nodes that could take it run no service that can own it",
			Help: "run the service on another node, or let the chain have no owner: holdfast chain update CHAIN --owned=false",
		}
	}
	return x.describeStuckCopy(c, objection)
}

// describeStuckCopy says why no node can take a copy of c, and what would help.
func (x *drainChecker) describeStuckCopy(c *placement.Chain, objection string) StuckCopy {
	var why []string
	for _, o := range x.view.WhyUnplaceable(c) {
		var nodes []string
		for _, id := range o.Examples {
			nodes = append(nodes, string(id))
		}
		if more := o.Nodes - len(nodes); more > 0 {
			nodes = append(nodes, fmt.Sprintf("%d more", more))
		}
		text := strings.Join(nodes, ", ") + ": " + o.Why
		if o.Nodes == 1 {
			text = nodes[0] + strings.TrimPrefix(o.Why, "the node")
		}
		why = append(why, text)
	}
	if objection != "" {
		why = append(why, objection)
	}
	if why == nil {
		return StuckCopy{Why: "every other node already has a copy", Help: x.advice(c)}
	}
	return StuckCopy{Why: "no other node can take it: " + strings.Join(why, "; "), Help: x.advice(c)}
}

// advice returns what would let a node take a copy of c.
func (x *drainChecker) advice(c *placement.Chain) string {
	var uncordon, start, full, short, occupied []string
	x.view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		_, suits := mayHold(x.view, x.refuse, c, id)
		switch {
		case c.Holder(id) != nil || !suits || !x.view.Isolated(c, "", n) || firstLackingResource(c, n.Resources) != "":
		case n.State != placement.NodeAlive:
			start = append(start, string(id))
		case n.Eligibility == placement.Cordoned, n.Eligibility == placement.NodeQuarantined:
			uncordon = append(uncordon, string(id))
		case n.NoSpace:
			full = append(full, string(id))
		case n.Open() && x.view.Occupied(c, n):
			occupied = append(occupied, string(id))
		case x.view.TargetCode(c, id) == placement.OverCapacity:
			if name := firstLackingResource(c, n.Resources.Add(x.view.Used(id), -1)); name != "" {
				short = append(short, name+" on "+string(id))
			} else {
				full = append(full, string(id))
			}
		}
		return true
	})
	ways := []string{addNodeAdvice(c.Spec)}
	for _, w := range []struct {
		form  string
		nodes []string
	}{{"start %s again", start}, {"free space on %s", full}, {"free %s", short}, {"run: holdfast node uncordon %s", uncordon}} {
		if len(w.nodes) > 0 {
			ways = append(ways, fmt.Sprintf(w.form, w.nodes[0]))
		}
	}
	if len(ways) == 1 && c.Spec.Desired > 1 {
		ways = append(ways, fmt.Sprintf("ask for fewer copies: holdfast chain update CHAIN --desired %d", c.Spec.Desired-1))
	}
	if len(occupied) > 0 {
		id := occupied[0]
		ways = append(ways, fmt.Sprintf(
			"give up the old copy on %[1]s: holdfast node orphans %[1]s --purge CHAIN --reason TEXT", id))
	}
	return strings.Join(ways, ", or ")
}

// firstLackingResource returns the first named resource that is too scarce for a copy of the chain, or "".
func firstLackingResource(c *placement.Chain, available placement.Resources) string {
	for _, r := range c.Spec.Uses {
		if r.Amount > available.Get(r.Name) {
			return r.Name
		}
	}
	return ""
}

// addNodeAdvice returns the advice to add a node that could take a copy with that spec.
func addNodeAdvice(s *placement.Spec) string {
	text := "add a node"
	if s.Acks != nil {
		text = "add a node that has an adapter"
	}
	if len(s.Uses) > 0 {
		var amounts []string
		for _, r := range s.Uses {
			amounts = append(amounts, r.Name+"="+r.Amount.String())
		}
		text += " with " + strings.Join(amounts, ", ")
	}
	if len(s.Require) > 0 {
		text += " that satisfies " + strings.Join(s.Require, ", ")
	}
	if s.Isolate != "" {
		text += " in a " + string(s.Isolate) + " without another copy"
	}
	return text
}
