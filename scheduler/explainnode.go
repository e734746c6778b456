package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/placement"
)

// explainedChainsMax limits each of ExplainNode's two samples: chains with a copy on the node, and chains without.
const explainedChainsMax = 200

// NodeExplanation says why a node does or does not get copies, and whether it keeps its current copies. It covers a
// sample of chains, those with the lowest ids. Each list of groups is sorted by size, the largest first.
type NodeExplanation struct {
	Node   placement.NodeID
	Open   bool         // the node may get copies of some chains
	Text   string       // why the node gets no copies, or few
	Held   []ChainGroup // chains with a copy on the node
	Others []ChainGroup // chains without one
}

// ChainGroup is a number of chains with the same explanation for a node.
type ChainGroup struct {
	Chains  int
	Action  Action
	Cause   placement.Cause // the cause of the action, or of the failed check
	Gate    string          // the check that failed first; "" = none
	Code    placement.Code  // why the node is not eligible; "" = eligible
	Example placement.ChainID
	Text    string // the explanation for the Example chain
}

// ExplainNode runs [ExplainPair] for the node and a sample of chains, and groups similar results. ok is false if
// the node does not exist.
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
	if v := in.View.EligibleTarget(&empty, node); !v.OK() { // the node cannot take even an empty chain
		e.Open, e.Text = false, v.Detail
	}
	p := newDryRunPass(in)
	var held, others chainGroups
	examined := 0
	in.View.ChainsOn(node, func(c *placement.Chain, _ *placement.Holder) bool {
		p.addToGroup(&held, c, node)
		examined++
		return examined < explainedChainsMax
	})
	examined = 0
	in.View.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		if nilIfPooled(c) != nil && c.Holder(node) == nil && e.Open {
			p.addToGroup(&others, c, node)
			examined++
		}
		return examined < explainedChainsMax && e.Open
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
	if !p.isBelowFloor(c, score) {
		return ""
	}
	effect := "copies leave"
	pushed := p.pushedScores.For(c).Of(p.view.Node(node), c.Holder(node) != nil)
	if pushed.Missing && pushed.Score == score {
		effect = "new copies avoid" // a missing row evicts nothing
	}
	return fmt.Sprintf("it scores %s for chain %s%s, and %s nodes below %v (score_floor)", formatScore(score),
		c.ID, p.limitingText(c, node), effect, floor)
}

// fewOwnedText explains why a node that owns few chains gets no hand-overs from nodes that own more, or returns "".
func (p *pass) fewOwnedText(n *placement.Node) (text string) {
	v, examined := p.view, 0
	if !v.NodesOwn() {
		return ""
	}
	owned := v.OwnedOn(n.ID).Len()
	v.ChainsOn(n.ID, func(c *placement.Chain, _ *placement.Holder) bool {
		if o := v.Owner(c.ID); !o.Vacant() && v.OwnedOn(o.Node).Len() > owned+1 {
			r := p.newRuling(proposal{kind: balancingOwners, chain: c, from: o.Node, to: n.ID})
			r.refillHold, r.retryAt = p.handOverHold(c, n)
			if r.refillHold != relief.NotHeld {
				text = r.refillHoldText().text
			}
		}
		examined++
		return text == "" && examined < explainedChainsMax
	})
	return text
}

// chainGroups collects chains by explanation. keys[i] is the key of list[i].
type chainGroups struct {
	list []ChainGroup
	keys []groupKey
}

// groupKey is what the chains of a group have in common.
type groupKey struct {
	action           Action
	cause            placement.Cause
	failedCheck      string
	code             placement.Code
	forecast         repairForecast
	ownerUnreachable bool // the owner does not answer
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
	key := groupKey{action: g.Action, cause: g.Cause, failedCheck: g.Gate, code: g.Code}
	if g.Code == "" && (g.Gate == GatePinned || g.Gate == GateDesired) { // these texts tell of unreachable nodes
		key.forecast = p.forecastRepair(c)
		key.ownerUnreachable = p.ownerAwayText(c) != ""
	}
	if i := slices.Index(groups.keys, key); i >= 0 {
		groups.list[i].Chains++
		return
	}
	groups.list = append(groups.list, g)
	groups.keys = append(groups.keys, key)
}
