package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Action is what a pass would do with a chain.
type Action string

// Actions of an explanation.
const (
	ActionNone   Action = "none"
	ActionMove   Action = "move"
	ActionRepair Action = "repair"
	ActionDrop   Action = "drop"
)

// NodeRating says how well a node suits a chain.
type NodeRating struct {
	Node     placement.NodeID
	Eligible bool
	Code     placement.Code  // why the node is not eligible
	Why      string          // Code in words, phrased to follow the node's name
	Score    placement.Score // NoScore = none
	Limiting string          // the name of the component that limits the score
	Axes     []Axis
}

// Explanation says what a pass would do with a chain, and which checks prevent further action.
type Explanation struct {
	Chain       placement.ChainID
	Action      Action
	Cause       placement.Cause // "" for none
	Text        string
	Gates       []Gate              // in the order in which they were checked
	Holders     []NodeRating        // sorted by node
	Candidates  []NodeRating        // eligible ones first, then by score, then by node
	WouldChange []string            // what must change for the failed checks to pass
	Decision    *placement.Decision // nil = none
	Goal        *DecidingGoal       // nil unless the built-in scorer has nodes to compare
}

// DecidingGoal says why a node is better or worse for a copy than another one.
type DecidingGoal struct {
	Goal  string           // one of the Goal constants
	Axis  string           // the score component in which the two nodes differ
	Node  placement.NodeID // the decision's target; without a decision, the node being explained
	Other placement.NodeID // the victim of a balance move, else the best other node; "" = there is none

	Found, OtherFound string // the values of that component for Node and Other, as text
}

// Explain runs the stages of Decide for one chain and records what they checked. It
// considers the open moves of other chains, but not those that the same pass would open. ok
// is false if the chain does not exist.
func Explain(in Input, id placement.ChainID) (e Explanation, ok bool) {
	c := in.View.Chain(id)
	if c == nil {
		return Explanation{}, false
	}
	return newDryRunPass(in).explanation(c, ""), true
}

// ExplainPair is like Explain, but for one node. For a holder, it says why the copy stays or moves. For any other
// node, it says why the node does or does not get a copy.
func ExplainPair(in Input, id placement.ChainID, node placement.NodeID) (e Explanation, ok bool) {
	c := in.View.Chain(id)
	if c == nil || in.View.Node(node) == nil {
		return Explanation{}, false
	}
	return newDryRunPass(in).explanation(c, node), true
}

// explanation calls [pass.explainOnNode], and adds the deciding goal and the scorer's faults to the result.
func (p *pass) explanation(c *placement.Chain, node placement.NodeID) Explanation {
	e := p.explainOnNode(c, node)
	p.trace.onlyNode = ""
	e.Goal = p.decidingGoal(c, e.Decision, node)
	p.explainFaults(&e)
	return e
}

// explainOnNode explains what a pass would do with the chain on one node, or on any node if node is "".
func (p *pass) explainOnNode(c *placement.Chain, node placement.NodeID) Explanation {
	e := p.dryRun(c, node)
	e.Holders, e.Candidates = p.rateHolders(c), p.rateCandidates(c)
	if node == "" {
		return e
	}
	others := func(r NodeRating) bool { return r.Node != node }
	e.Holders, e.Candidates = slices.DeleteFunc(e.Holders, others), slices.DeleteFunc(e.Candidates, others)
	if len(e.Candidates) > 0 && !e.Candidates[0].Eligible && e.Action == ActionNone {
		e.Text = fmt.Sprintf("node %s %s", node, e.Candidates[0].Why)
		e.WouldChange = append([]string{fmt.Sprintf("node %s can take a copy", node)}, e.WouldChange...)
		return e
	}
	if e.Decision == nil {
		return e
	}
	if first := p.dryRun(c, ""); first.Decision == nil || first.Decision.From != e.Decision.From ||
		first.Decision.To != e.Decision.To {
		e.Action, e.Cause, e.Decision = ActionNone, "", nil
		e.Text = fmt.Sprintf("node %s could take part in a move, but another one is better: %s", node, first.Text)
		e.WouldChange = []string{"that is done, and a copy still has to move"}
	}
	return e
}

// dryRun runs the stages for one chain, and records their checks. If node is not "", only that node is considered
// as the victim or the target.
func (p *pass) dryRun(c *placement.Chain, node placement.NodeID) Explanation {
	p.trace, p.plan = &checkTrace{onlyNode: node}, Plan{}
	delete(p.decidedChains, c.ID)
	p.explain(c)
	p.withdrawEvictions()
	e := Explanation{Chain: c.ID, Action: ActionNone, Gates: p.trace.checks}
	for _, desc := range p.trace.failedTexts {
		if desc.remedy != "" && !slices.Contains(e.WouldChange, desc.remedy) {
			e.WouldChange = append(e.WouldChange, desc.remedy)
		}
	}
	e.setActionAndText(p, c)
	return e
}

// explain runs the stages on c in Decide's order until one makes a decision.
func (p *pass) explain(c *placement.Chain) {
	if p.pool != nil {
		p.explainInPool(c)
		return
	}
	if !p.check(GateRestoreGuard, p.view.RestoreGuard == nil, p.restoreGuardText) {
		return
	}
	for _, stage := range []struct {
		cause   placement.Cause
		examine func(*placement.Chain)
	}{
		{placement.CauseForced, p.explainForced},
		{"", p.examineEnding},
		{placement.CauseRepair, p.examineRefill},
		{"", p.explainFreeze},
		{placement.CauseRepair, p.examineRepair},
		{placement.CauseDrain, p.examineDrain},
		{placement.CauseConstraint, p.examineConstraint},
		{placement.CauseExcess, p.examineExcess},
		{placement.CauseBalance, p.explainBalance},
		{placement.CauseOwner, p.examineOwner},
	} {
		p.trace.cause = stage.cause
		if stage.examine(c); p.trace.done || p.decidedChains[c.ID] {
			return
		}
	}
}

// explainFreeze ends the explanation if the cluster is frozen.
func (p *pass) explainFreeze(c *placement.Chain) {
	if p.view.Freeze != nil && p.view.Supplied(c) {
		p.trace.cause = placement.CauseRepair
		p.examineRepair(c)
		p.trace.done = true
		return
	}
	p.trace.done = p.isFrozen() && !p.check(GateFreeze, false, p.freezeText)
}

func (p *pass) explainForced(c *placement.Chain) {
	for i := range p.view.Forced {
		if f := &p.view.Forced[i]; f.Chain == c.ID && p.Now < f.Expires && !p.decidedChains[c.ID] {
			p.examineForced(c, f)
		}
	}
}

// setActionAndText fills in the explanation from the pass's decision, or from the first failed check if there is no
// decision.
func (e *Explanation) setActionAndText(p *pass, c *placement.Chain) {
	if len(p.plan.Decisions) == 0 {
		e.Text = "there is nothing to do"
		// Stages run in order of priority, so the first failed check is the most important one.
		if i := slices.IndexFunc(e.Gates, func(g Gate) bool { return !g.Pass }); i >= 0 {
			e.Text = p.purposeText(c, e.Gates[i].Cause) + e.Gates[i].Text
		}
		return
	}
	d := p.plan.Decisions[0]
	e.Decision, e.Cause, e.Text = &d, d.Cause, d.Reason.String()
	switch d.Kind {
	case placement.KindAssign:
		e.Action = ActionRepair
	case placement.KindDrop, placement.KindCallOff:
		e.Action = ActionDrop
	default:
		e.Action = ActionMove
	}
}

// decidingGoal returns the goal that decides between two nodes, or nil. The first node is the decision's target.
// Without a decision, it is the given node, or else the best node for a missing copy, or else the worst holder. See
// [DecidingGoal] for the second node.
func (p *pass) decidingGoal(c *placement.Chain, d *placement.Decision, node placement.NodeID) *DecidingGoal {
	if p.goals == nil {
		return nil
	}
	var from, other placement.NodeID
	switch {
	case d != nil && (d.Kind == placement.KindAssign || d.Kind == placement.KindOpenMove):
		if from, node = d.From, d.To; d.Cause == placement.CauseBalance {
			other = from
		}
	case d != nil || c.Rebalance() != nil:
		return nil
	case c.Holder(node) != nil:
		from = node
	case p.view.Missing(c) > 0:
		if node == "" {
			node, _, _ = p.bestTarget(c, targetQuery{
				cause: placement.CauseRepair, alreadyBudgeted: true, ignoreRoom: true,
			}, placement.NoScore)
		}
	default:
		from, _ = p.pickVictim(c)
		if node = cmp.Or(node, from); node != from {
			from = p.holderToReplace(c, node, from)
			other = from
		}
	}
	if p.view.Node(node) == nil {
		return nil
	}
	g := p.goals.Contrast(c.ID, from, node, other)
	g.Goal = Axis{Name: g.Axis}.Goal()
	return &g
}

// holderToReplace returns a holder whose copy could move to node without sharing more zones or racks. It prefers
// the worst holder, and also falls back to it if no holder qualifies.
func (p *pass) holderToReplace(c *placement.Chain, node, worst placement.NodeID) placement.NodeID {
	if worst == "" || p.goals.Spreads(c.ID, worst, node) {
		return worst
	}
	for i := range c.Holders {
		if h := &c.Holders[i]; c.Stays(h) && p.view.Node(h.Node) != nil && p.goals.Spreads(c.ID, h.Node, node) {
			return h.Node
		}
	}
	return worst
}

// rateHolders returns the rating of each holder of c.
func (p *pass) rateHolders(c *placement.Chain) []NodeRating {
	var list []NodeRating
	for i := range c.Holders {
		node := c.Holders[i].Node
		s := p.rateNode(c, node)
		if s.Why, s.Eligible = p.mayHold(c, node); !s.Eligible {
			s.Code = placement.IneligibleTarget
		}
		list = append(list, s)
	}
	return list
}

// rateCandidates returns the rating of each node that does not hold c.
func (p *pass) rateCandidates(c *placement.Chain) []NodeRating {
	var list []NodeRating
	drain, constraint := p.index.mustMove(c)
	victim := placement.NodeID("")
	if !drain && !constraint && p.view.Missing(c) <= 0 { // only the rebalancer would look for a node
		victim, _ = p.pickVictim(c)
	}
	p.view.Nodes.Ascend("", func(id placement.NodeID, _ *placement.Node) bool {
		if c.Holder(id) == nil {
			s := p.rateNode(c, id)
			v := p.checkTarget(c, targetQuery{cause: placement.CauseRepair}, id)
			if v.OK() {
				v = p.view.MayReturn(c, victim, id)
			}
			if s.Code, s.Eligible = v.Code, v.OK(); !v.OK() {
				s.Why = p.refusalText(c, victim, id, v)
			}
			list = append(list, s)
		}
		return true
	})
	slices.SortStableFunc(list, func(a, b NodeRating) int {
		if a.Eligible != b.Eligible {
			if a.Eligible {
				return -1
			}
			return 1
		}
		return cmp.Compare(b.Score, a.Score)
	})
	return list
}

// rateNode returns a node's score for the chain, with the score's components. If [pass.shownScore] differs from the
// score, the shown value is appended as the component "fitness". The lowest component of the fitness is then
// reported as limiting.
func (p *pass) rateNode(c *placement.Chain, node placement.NodeID) NodeRating {
	s := NodeRating{Node: node, Score: p.score(c, node)}
	if p.scores != nil {
		s.Axes, s.Limiting = p.scores.Axes(c.ID, node)
	}
	if shown := p.shownScore(c, node); shown != s.Score {
		least := 1.0
		for _, a := range s.Axes {
			if a.Goal() == GoalFitness && a.Value < least {
				s.Limiting, least = a.Name, a.Value
			}
		}
		s.Axes = append(s.Axes, Axis{Name: GoalFitness, Value: shown.Float()})
	}
	return s
}
