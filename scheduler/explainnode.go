package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/placement"
)

// sampleMax is how many chains ExplainNode examines on the node, and as many elsewhere.
const sampleMax = 200

// NodeExplanation says why a node gets copies or not, and whether it keeps those that it
// has. Its groups cover the first chains by id, the largest group first.
type NodeExplanation struct {
	Node   placement.NodeID
	Open   bool         // it may get copies of some chains
	Text   string       // why not, or why it gets few
	Held   []ChainGroup // chains with a copy on the node
	Others []ChainGroup // chains without one
}

// ChainGroup is a number of chains with the same explanation for a node.
type ChainGroup struct {
	Chains  int
	Action  Action
	Cause   placement.Cause // of the action, or of the failed check
	Gate    string          // the check that failed first; "" = none
	Code    placement.Code  // why the node is not eligible; "" = it is
	Example placement.ChainID
	Text    string // of the example
}

// ExplainNode explains many pairs of the node and a chain, like [ExplainPair], and groups
// them. ok is false if the node does not exist.
func ExplainNode(in Input, node placement.NodeID) (e NodeExplanation, ok bool) {
	n := in.View.Node(node)
	if n == nil {
		return NodeExplanation{}, false
	}
	e = NodeExplanation{Node: node, Open: true}
	empty := placement.Chain{Spec: &placement.Spec{Desired: 1}}
	if n.HasAdapter() {
		empty.Spec.Acks = new(0)
	}
	if v := in.View.EligibleTarget(&empty, node); !v.OK() { // so it gets no copy of any chain
		e.Open, e.Text = false, v.Detail
	}
	p := newDryRunPass(in)
	var held, others chainGroups
	examined := 0
	in.View.ChainsOn(node, func(c *placement.Chain, _ *placement.Holder) bool {
		p.addToGroup(&held, c, node)
		examined++
		return examined < sampleMax
	})
	examined = 0
	in.View.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		if unlessPooled(c) != nil && c.Holder(node) == nil && e.Open {
			p.addToGroup(&others, c, node)
			examined++
		}
		return examined < sampleMax && e.Open
	})
	e.Held, e.Others = held.list, others.list
	for _, list := range [][]ChainGroup{e.Held, e.Others} {
		slices.SortStableFunc(list, func(a, b ChainGroup) int { return cmp.Compare(b.Chains, a.Chains) })
	}
	if all := slices.Concat(e.Others, e.Held); e.Open && len(all) > 0 {
		e.Text = cmp.Or(p.lowScoreText(in.View.Chain(all[0].Example), node), p.fewOwnedText(n))
	}
	return e, true
}

// lowScoreText says why a node scores below the chain's floor, or returns "" if it does not.
func (p *pass) lowScoreText(c *placement.Chain, node placement.NodeID) string {
	score, floor := p.shownScore(c, node), p.view.Config.FloorFor(c.Spec)
	if !p.belowFloor(c, score) {
		return ""
	}
	return fmt.Sprintf("it scores %s for chain %s%s, and copies leave nodes below %v (score_floor)", rounded(score),
		c.ID, p.limitingText(c, node), floor)
}

// fewOwnedText says what keeps a node from taking over chains from nodes that own more, or returns "".
func (p *pass) fewOwnedText(n *placement.Node) (text string) {
	v, examined := p.view, 0
	if !v.NodesOwn() {
		return ""
	}
	owned := v.OwnedOn(n.ID).Len()
	v.ChainsOn(n.ID, func(c *placement.Chain, _ *placement.Holder) bool {
		if o := v.Owner(c.ID); !o.Vacant() && v.OwnedOn(o.Node).Len() > owned+1 {
			r := p.newRuling(proposal{kind: balancingOwners, chain: c, from: o.Node, to: n.ID})
			r.hold, r.retryAt = p.ownerHold(c, n, float64(owned*len(p.index.nodes.open))/float64(v.Owners.Len()))
			if r.hold != relief.NotHeld {
				text = r.holdText().text
			}
		}
		examined++
		return text == "" && examined < sampleMax
	})
	return text
}

// chainGroups collects groups. keys has an entry for each one in list.
type chainGroups struct {
	list []ChainGroup
	keys []groupKey
}

// groupKey is what the chains of a group have in common.
type groupKey struct {
	action    Action
	cause     placement.Cause
	gate      string
	code      placement.Code
	outlook   lossOutlook
	ownerAway bool // the owner does not answer
}

// addToGroup adds c to the group with the same explanation for node.
func (p *pass) addToGroup(groups *chainGroups, c *placement.Chain, node placement.NodeID) {
	e := p.explainOnNode(c, node)
	g := ChainGroup{Chains: 1, Action: e.Action, Cause: e.Cause, Example: c.ID, Text: e.Text}
	if len(e.Candidates) > 0 {
		g.Code = e.Candidates[0].Code
	}
	if i := slices.IndexFunc(e.Gates, func(x Gate) bool { return !x.Pass }); i >= 0 && e.Decision == nil {
		g.Gate, g.Cause = e.Gates[i].Name, e.Gates[i].Cause
	}
	key := groupKey{action: g.Action, cause: g.Cause, gate: g.Gate, code: g.Code}
	if g.Code == "" && (g.Gate == GatePinned || g.Gate == GateDesired) { // these texts tell of unreachable nodes
		key.outlook = p.outlook(c)
		key.ownerAway = p.ownerAwayText(c) != ""
	}
	if i := slices.Index(groups.keys, key); i >= 0 {
		groups.list[i].Chains++
		return
	}
	groups.list = append(groups.list, g)
	groups.keys = append(groups.keys, key)
}
