package scheduler

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// The functions of this file say in words why nodes suit a chain or not.

// limitingText describes, in parentheses, the component that most lowers the node's score for the chain, or returns
// "".
func (p *pass) limitingText(c *placement.Chain, node placement.NodeID) string {
	s := p.rateNode(c, node)
	return inParentheses(componentText(componentNamed(s.Axes, s.Limiting)))
}

// inParentheses returns " (words)", or "" for an empty string.
func inParentheses(words string) string {
	if words == "" {
		return ""
	}
	return " (" + words + ")"
}

// componentNamed returns the score component with the given name. If there is none, the result has only the name.
func componentNamed(components []Axis, name string) Axis {
	if i := slices.IndexFunc(components, func(a Axis) bool { return a.Name == name }); i >= 0 {
		return components[i]
	}
	return Axis{Name: name}
}

// componentText formats a score component: its name, and what it was computed from.
func componentText(a Axis) string {
	switch {
	case a.Input == "":
		return a.Name
	case a.Name == "pushed": // the input already says "pushed"
		return a.Input
	}
	return a.Name + ": " + a.Input
}

// reasonsMax limits how many different reasons targetText lists for refusing nodes.
const reasonsMax = 4

// targetText names a node that can take the copy, or else lists why the nodes are refused, grouped by reason.
func (p *pass) targetText(c *placement.Chain, query targetQuery) checkText {
	list := checkText{
		value: "no node", limit: "1 eligible node", remedy: "one of these nodes can take a copy, or there is another node",
	}
	type group struct {
		why   string
		nodes []placement.NodeID
	}
	var groups []group
	p.view.Nodes.Ascend("", func(id placement.NodeID, _ *placement.Node) bool {
		v := p.checkTarget(c, query, id)
		if p.skipsNode(c, id) || v.Code == placement.AlreadyHolder {
			return true
		}
		if v.OK() && query.cause != placement.CauseBalance && p.isAvoidableLastResort(c, query, id) {
			v = placement.Refuse(placement.IneligibleTarget, "keeps an unsaved copy, and another node is suitable")
		}
		if v.OK() {
			list.text, list.value = fmt.Sprintf("node %s can take the copy", id), "node "+string(id)
			return false
		}
		why := p.refusalText(c, query.from, id, v)
		if i := slices.IndexFunc(groups, func(g group) bool { return g.why == why }); i >= 0 {
			groups[i].nodes = append(groups[i].nodes, id)
		} else {
			groups = append(groups, group{why, []placement.NodeID{id}})
		}
		return true
	})
	if list.text != "" {
		return list
	}
	if groups == nil {
		list.text = fmt.Sprintf("there are too few nodes: each of the %d has a copy already, and %d copies are desired", p.view.Nodes.Len(), c.Spec.Desired)
		list.remedy = "there are more nodes, or fewer copies are desired"
		return list
	}
	slices.SortStableFunc(groups, func(a, b group) int { return len(b.nodes) - len(a.nodes) })
	var words []string
	for _, g := range groups[:min(len(groups), reasonsMax)] {
		text := fmt.Sprintf("node %s %s", g.nodes[0], g.why)
		if more := len(g.nodes) - 1; more > 0 {
			text += fmt.Sprintf(" (as %d more)", more)
		}
		words = append(words, text)
	}
	list.text = "no node can take the copy: " + strings.Join(words, "; ")
	return list
}

// refusalText tells operators why the node gets no copy of the chain, given the result of [pass.checkTarget]. The
// text is phrased to follow the node's name.
func (p *pass) refusalText(c *placement.Chain, from, node placement.NodeID, v placement.Verdict) string {
	i := slices.IndexFunc(c.Backoffs, func(b placement.Backoff) bool { return b.Node == node && p.Now < b.Until })
	switch n, u := p.view.Node(node), p.view.Usage(node); {
	case v.Code == placement.OverCapacity && n.CapacityBytes > 0 && u.UsedBytes+u.ReservedBytes+p.view.SizeOf(c) > n.CapacityBytes:
		return fmt.Sprintf("has no room: %d%% of its capacity is used or reserved, and a copy takes %d%%",
			percent(u.UsedBytes+u.ReservedBytes, n.CapacityBytes), percent(p.view.SizeOf(c), n.CapacityBytes))
	case v.Code == placement.BudgetCluster:
		return "has to wait: " + v.Detail
	case v.Code != placement.Cooling:
		if why, found := strings.CutPrefix(v.Detail, fmt.Sprintf("node %s: ", node)); found {
			return "is refused by the scorer: " + why
		}
		return strings.TrimPrefix(v.Detail, fmt.Sprintf("node %s ", node))
	case i >= 0 && c.Backoffs[i].Failures > 0:
		return fmt.Sprintf("failed to copy the chain, and is tried again in %s", p.timeUntil(c.Backoffs[i].Until))
	case i >= 0:
		return fmt.Sprintf("gave up a copy of the chain, and is tried again in %s", p.timeUntil(c.Backoffs[i].Until))
	}
	return fmt.Sprintf("had this copy before, and balance does not bring it back for another %s",
		p.timeUntil(p.view.ReturnsUntil(c, from, node)))
}

// percent returns 100*x/all, rounded up.
func percent(x, all int64) int64 { return int64(100*float64(x)/float64(all) + 0.999) }
