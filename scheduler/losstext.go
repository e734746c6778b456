package scheduler

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/placement"
)

// The functions of this file say in words what will become of a copy whose node does not answer.

// nextCopyLoss returns the chain's unreachable holder whose copy will be the first to count as lost, and the time
// of that loss. The node is "" if there is no such holder. Later losses are not predicted, because the first repair
// may take the last free node.
func (p *pass) nextCopyLoss(c *placement.Chain) (node placement.NodeID, due placement.Time) {
	for i := range c.Holders {
		h := &c.Holders[i]
		n := p.view.Node(h.Node)
		if h.Phase != placement.Ready || h.Lost || n == nil || n.Unreachable == placement.Never || p.view.Live(c, h) {
			continue
		}
		at := n.Unreachable.Add(p.view.Config.RepairDelayFor(c.Spec))
		if n.Absent() {
			at = max(at, n.Absence.Until)
		}
		if node == "" || at < due {
			node, due = h.Node, at
		}
	}
	return node, due
}

// lossText says whether an unreachable node's copy will be replaced once it counts as lost, and if not, why. due is
// the time of that loss.
func (p *pass) lossText(c *placement.Chain, node placement.NodeID, due placement.Time) checkText {
	left := p.timeUntil(due)
	state, condition := "does not answer", "that lasts for another "+left
	if p.view.Node(node).Absent() {
		state, condition = "is in maintenance", "it is away for another "+left
	}
	desc := checkText{
		text:   fmt.Sprintf("node %s %s, and its copy counts as lost if %s", node, state, condition),
		remedy: fmt.Sprintf("node %s is back, or %s have passed", node, left),
	}
	if p.view.Missing(c) != 0 { // a missing copy gets the next free node, and a surplus copy is not replaced
		return desc
	}
	obstacle, found := p.repairObstacle(c, node, due)
	if !found {
		desc.text = fmt.Sprintf("node %s %s, and its copy is replaced if %s", node, state, condition)
		return desc
	}
	desc.text += ", but cannot be replaced then: " + obstacle.text
	desc.remedy = obstacle.remedy
	if c.HasSource(p.view.LiveCount(c)) { // without a source, the remedy already names the nodes
		desc.remedy = fmt.Sprintf("node %s is back, or %s", node, obstacle.remedy)
	}
	return desc
}

// ownerAwayText returns a clause that says when the chain's unreachable owner loses its ownership, or "". The
// clause keeps operators from thinking that the outage lasts until the repair.
func (p *pass) ownerAwayText(c *placement.Chain) string {
	o := p.view.Owner(c.ID)
	if o == nil {
		return ""
	}
	if n := p.view.Node(o.Node); n == nil || n.Unreachable == placement.Never {
		return ""
	}
	return fmt.Sprintf("; node %s ceases to be the owner if it does not renew its lease of %s",
		o.Node, briefDuration(p.view.LeaseMax))
}

// repairForecast classifies what will happen to a chain's unreachable copy. It groups chains with a similar
// [pass.lossText].
type repairForecast int

const (
	allReachable  repairForecast = iota
	lossUndecided                // whether the copy is replaced depends on another copy
	lossReplaced
	lossRemains
)

// forecastRepair returns what will become of the copy of c that is the next to count as lost.
func (p *pass) forecastRepair(c *placement.Chain) repairForecast {
	node, due := p.nextCopyLoss(c)
	switch {
	case node == "":
		return allReachable
	case p.view.Missing(c) != 0:
		return lossUndecided
	}
	if _, found := p.repairObstacle(c, node, due); found {
		return lossRemains
	}
	return lossReplaced
}

// repairObstacle predicts what would stop [pass.examineRepair] from replacing the chain's copy on node. It assumes
// that the copy is lost at the given time, and that nothing else changes. Budgets do not count, because the moves
// that use them end by themselves.
func (p *pass) repairObstacle(c *placement.Chain, node placement.NodeID, due placement.Time) (_ checkText, found bool) {
	c = c.Clone()
	c.Holder(node).Lost = true

	// Advance only the view's time, which the checks read. The texts still count down from the pass's time.
	view := *p.view
	view.Now = max(due, p.Now)
	then := *p
	then.view = &view
	then.trace = nil // consider all nodes, even when explaining a single node

	live := view.LiveCount(c)
	query := targetQuery{cause: placement.CauseRepair, alreadyBudgeted: true}
	_, hasTarget := then.leastLoadedTarget(c, query)
	switch {
	case !c.HasSource(live):
		return sourceText(c, live), true
	case !hasTarget:
		none := then.targetText(c, query)
		query.ignoreRoom = true
		if _, onlyFull := then.leastLoadedTarget(c, query); onlyFull && p.goals != nil && view.Config.BalanceMovesMax > 0 {
			none.text += "; the scheduler makes room if it can move other copies away"
		}
		return none, true
	case view.RepairPaused(c, live) && view.Now < view.RepairPause.Until:
		return p.repairPauseText(live), true
	case c.Quarantined(view.Now):
		return p.quarantineText(c), true
	}
	return checkText{}, false
}
