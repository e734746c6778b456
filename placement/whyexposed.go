package placement

import (
	"cmp"
	"fmt"
	"slices"
)

// Hindrance is what keeps an exposed or crowded chain from being spread better.
type Hindrance struct {
	Code   string // equal for all chains that the same remedy would help
	Why    string
	Advice string // what would help; "" if only time is needed
}

// WhyExposed explains why the scheduler has not yet fixed the chain's poor spread over zones or racks. It
// may look at every node.
func (d *Domains) WhyExposed(v *View, c *Chain, e Exposure) Hindrance {
	nodes := v.appendCopyNodes(c, nil)
	if m := c.Rebalance(); m != nil && v.Node(m.To) != nil && !e.Contains(v.Node(m.To)) {
		if from := v.Node(m.From); from != nil && e.Contains(from) && slices.Contains(nodes, from) {
			return Hindrance{"moving", fmt.Sprintf("a copy is on its way to node %s", m.To), ""}
		}
	}
	if h, blocked := d.whyNoTarget(v, c, e, nodes); blocked {
		return h
	}
	explain := "see what it waits for: holdfast chain explain " + string(c.ID)
	switch {
	case v.Freeze != nil:
		return Hindrance{"frozen", "the cluster is frozen", "let copies move again: holdfast thaw"}
	case v.LiveCount(c) < c.Spec.Desired:
		return Hindrance{"incomplete", "the chain has too few live copies", explain}
	case c.Spec.Policy == PolicyPinned:
		return Hindrance{"pinned", "the chain's policy is pinned", fmt.Sprintf("let it move: holdfast chain update %s --policy eager", c.ID)}
	case v.Now < c.PinnedUntil:
		return Hindrance{"pinned", "the chain is pinned", "let it move: holdfast chain unpin " + string(c.ID)}
	case v.Config.BalanceMovesMax == 0:
		return Hindrance{"balance-off", "balance is off, because balance_moves_max is 0", "raise it with: holdfast config set"}
	case v.Config.FloorFor(c.Spec) == 0:
		return Hindrance{"balance-off", "balance is off, because the chain's score floor is 0", explain}
	case c.Quarantined(v.Now):
		return Hindrance{"quarantined", "the chain is quarantined, because copying failed repeatedly", "see the error: holdfast chain show " + string(c.ID)}
	case v.Now < v.CoolingUntil(c):
		return Hindrance{"cooldown", "the chain has moved lately, and waits for its cooldown", ""}
	}
	return Hindrance{"waiting", "a node could take a copy, and the move waits for its turn", explain}
}

// whyNoTarget examines the nodes that would improve the chain's spread, and returns the most common reason
// why they cannot take a copy. It returns false if one of them can. The last argument lists the nodes that
// have copies now.
func (d *Domains) whyNoTarget(v *View, c *Chain, e Exposure, nodes []*Node) (h Hindrance, blocked bool) {
	type problem struct {
		Hindrance
		nodes int
	}
	var from NodeID
	if i := slices.IndexFunc(nodes, e.Contains); i >= 0 && v.Missing(c) <= 0 {
		from = nodes[i].ID
	}
	var problems []problem
	for _, n := range d.nodes {
		if !e.isReducedByMoveTo(c, nodes, n) {
			continue
		}
		b, code := v.targetProblem(c, from, n)
		if code == "" {
			return Hindrance{}, false
		}
		i := slices.IndexFunc(problems, func(p problem) bool { return p.Code == code })
		if i < 0 {
			why := fmt.Sprintf("no %s with fewer copies can take one: node %s %s", e.Domain, n.ID, b)
			i, problems = len(problems), append(problems, problem{Hindrance: Hindrance{code, why, adviceFor(code, c, n, e.Domain)}})
		}
		if code != "requirement" && code != "too-few-nodes" { // these matter only if there is no other node
			problems[i].nodes++
		}
	}
	if len(problems) == 0 {
		return Hindrance{
			"too-few-domains", fmt.Sprintf("there are too few %ss for the chain's copies", e.Domain),
			fmt.Sprintf("add a node in another %s, or change the chain's isolate or max_per_zone", e.Domain),
		}, true
	}
	return slices.MaxFunc(problems, func(a, b problem) int { return cmp.Compare(a.nodes, b.nodes) }).Hindrance, true
}

// isReducedByMoveTo reports whether moving a copy from the overfull zone or rack to node n would spread the chain
// better.
func (e Exposure) isReducedByMoveTo(c *Chain, nodes []*Node, n *Node) bool {
	if e.Contains(n) || e.Domain == IsolateZone && n.Zone == "" || e.Domain == IsolateRack && n.Rack == "" {
		return false
	}
	if slices.ContainsFunc(c.Spec.Require, func(expr string) bool { return isLocationExpr(expr) && !n.Matches(expr) }) {
		return false
	}
	var inZone, inRack, inFullZone int
	for _, other := range nodes {
		if other.Zone == e.Zone {
			inFullZone++
		}
		if other.Zone == n.Zone {
			inZone++
		}
		if other.SharesRack(n) {
			inRack++
		}
	}
	if e.Domain == IsolateZone {
		return inZone < max(e.Copies-1, 1)
	}
	// Do not improve the spread over racks at the cost of the spread over zones, unless the chain isolates racks.
	return inRack < max(e.Copies-1, 1) && (n.Zone == e.Zone || inZone < inFullZone || c.Spec.Isolate == IsolateRack)
}

// targetProblem returns why node n cannot be the target of a move, and the matching [Hindrance].Code, which is
// "" if it can. from is the node that would give up its copy.
func (v *View) targetProblem(c *Chain, from NodeID, n *Node) (blocker, string) {
	if why := v.whyAdapterMismatch(c, n); why != "" {
		return blocker{IneligibleTarget, why, ""}, "requirement"
	}
	if expr := n.unmetRequirement(c); expr != "" {
		return blocker{IneligibleTarget, "does not satisfy %q", expr}, "requirement"
	}
	h := c.Holder(n.ID)
	switch b := cmp.Or(v.targetBlocker(c, n.ID, n), v.isolationBlocker(c, from, n)); {
	case b.code == Accepted:
		return b, ""
	case h != nil && c.Stays(h):
		return blocker{AlreadyHolder, "has a copy already", ""}, "too-few-nodes"
	case n.State != NodeAlive || n.Absent() || !n.Inventoried:
		return n.anyChainBlocker(), "down"
	case n.Eligibility != Eligible || n.Weight == 0:
		return n.anyChainBlocker(), "closed"
	case h != nil:
		return blocker{AlreadyHolder, "is still giving up its old copy", ""}, "no-target"
	case n.NoSpace || b.code == OverCapacity && b.formatArg == "":
		return b, "no-room"
	case b.formatArg != "" && b.formatArg == v.lackingResource(c, n):
		return b, "resource"
	default:
		return b, "no-target"
	}
}

// adviceFor returns the advice for an operator when node n cannot take a copy. code is a [Hindrance].Code.
func adviceFor(code string, c *Chain, n *Node, domain Isolation) string {
	where := "zone " + n.Zone
	if domain == IsolateRack {
		where = "rack " + n.Rack
	}
	switch code {
	case "requirement":
		return fmt.Sprintf("add a node that satisfies it in %s, or change what the chain requires", where)
	case "down":
		return fmt.Sprintf("bring the node back, or add one in %s", where)
	case "closed":
		return fmt.Sprintf("let the node take copies again, or add one in %s", where)
	case "too-few-nodes":
		return "add a node in " + where
	case "no-room":
		return "add space or a node in " + where
	case "resource":
		return fmt.Sprintf("add a node with that resource in %s, or lower what the chain uses", where)
	}
	return "see all nodes: holdfast chain explain " + string(c.ID)
}
