package scheduler

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/placement"
)

// explainBalance records why the rebalancer moves a copy of c, or why not.
func (p *pass) explainBalance(c *placement.Chain) {
	if p.scores == nil {
		p.gate(GateScorer, false, scorerText)
		return
	}
	switch e := p.rule(c); e.outcome {
	case stays:
		p.explainOverload(c)
	case noTarget:
		p.explainNoTarget(&e)
	case awaitsRoom:
		p.gate(GateRoom, false, func() gateText { return roomText(e.to, nil) })
	case returns, moves:
		p.openEviction(&e)
	}
}

// explainOverload replaces a failed floor by its cause, if that is a poor health which does not count for now.
func (p *pass) explainOverload(c *placement.Chain) {
	t := p.trace
	if last := t.gates[len(t.gates)-1]; last.Name != GateFloor || p.ranker == nil {
		return
	}
	if gate, w := p.overloadText(c); gate != "" {
		t.gates = t.gates[:len(t.gates)-1]
		t.failed = t.failed[:len(t.failed)-1]
		p.gate(gate, false, func() gateText { return w })
	}
}

// explainNoTarget says why no node is good enough for a copy: the best one is busy, or gains too little.
func (p *pass) explainNoTarget(e *ruling) {
	c, w := e.chain, e.query()
	later := w
	later.fresh = true
	if p.ranker != nil {
		later.later, later.booked = true, true
	}
	if soon, _, ok := p.best(c, later, e.bar()); ok {
		p.gate(GateBudget, false, func() gateText { return budgetText(p.admit(c, w, soon)) })
		return
	}
	to, better, ok := p.best(c, w, placement.NoScore)
	if ok {
		e.to = to
	} else if _, possible := p.leastLoaded(c, w); possible && p.ranker == nil {
		p.gate(GateTarget, false, func() gateText { return noOfferText(e.from) })
		return
	}
	e.better = better
	if p.gains(e) {
		p.gate(GateTarget, false, func() gateText {
			text := fmt.Sprintf("node %s is better, but not by enough to move a copy", to)
			return gateText{text: text, value: "node " + string(to), limit: "a clearly better node"}
		})
	}
}

func noOfferText(from NodeID) gateText {
	return gateText{
		text: fmt.Sprintf("node %s scores below the floor, but the scorer offers no other node that can take the copy",
			from),
		value: "none", limit: "a node with a score", change: "the scorer offers another node",
	}
}
