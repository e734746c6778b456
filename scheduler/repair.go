package scheduler

import (
	"fmt"
	"iter"

	"github.com/holdfast-cluster/holdfast/placement"
)

// repairStage assigns missing copies. Chains for which a client waits go first. Then, for each repairKind, the
// stage resumes at its cursor in a queue that is sorted by live copies and id. During a repair pause, it examines
// only chains that have one live copy, or never had any.
func (p *pass) repairStage() {
	before := len(p.plan.Decisions)
	for id := range cycleAfter(&p.index.awaitedRepairQueue, "") { // this queue is short, so it needs no cursor
		if p.isPlanFull() {
			return
		}
		p.examineIfUndecided(id, p.examineRepair)
	}
	if len(p.plan.Decisions) > before {
		p.awaitedRepairsEnd = len(p.plan.Decisions)
	}
	for kind := range repairKinds {
		examined, at := 0, p.Cursor.Repair[kind]
		if at.Live > 1 && kind != repairEmpty {
			p.repairLastCopies(kind)
		}
		p.busyWaitCount = 0
		for next := range p.repairCandidates(kind, at.Live, at.Chain) {
			if p.mustStop("", examined, p.index.repairCount(kind)) || p.busyWaitCount >= busyWaitsMax ||
				p.isRepairBudgetSpent(kind) {
				p.plan.Next.Repair[kind] = at
				break
			}
			p.examineIfUndecided(next.id, p.examineRepair)
			at = RepairCursor{next.liveCopies, next.id}
			examined++
		}
	}
}

// assignReuploadedChains is the repair stage during a freeze. It assigns copies only to chains whose lost content a
// client is uploading again; see [placement.View.Supplied].
func (p *pass) assignReuploadedChains() {
	for id := range cycleAfter(&p.index.awaitedRepairQueue, "") {
		if p.isPlanFull() {
			return
		}
		if p.view.Supplied(p.view.Chain(id)) {
			p.examineIfUndecided(id, p.examineRepair)
		}
	}
}

// lastCopyRepairsMax limits the chains that repairLastCopies examines, so that chains without a target cannot delay
// all other repairs.
const lastCopyRepairsMax = 100

// repairLastCopies lets chains with a single live copy jump the queue. Suppose n1 has failed, and the cursor is
// among the chains with two live copies. If n2 fails too, the chains that were on both nodes are behind the cursor,
// and would otherwise wait for all the less urgent repairs.
func (p *pass) repairLastCopies(kind repairKind) {
	examined := 0
	for id := range cycleAfter(&p.index.repairQueues[kind][1], "") {
		if examined++; examined > lastCopyRepairsMax || p.isPlanFull() || p.isRepairBudgetSpent(kind) {
			return
		}
		p.examineIfUndecided(id, p.examineRepair)
	}
}

// isRepairBudgetSpent reports whether the budgets allow no more repairs of that kind. Small and
// empty copies have budgets of their own, and may also use that of moves.
func (p *pass) isRepairBudgetSpent(kind repairKind) bool {
	if !p.isBudgetSpent(placement.CauseRepair) {
		return false
	}
	switch kind {
	case repairSmall:
		return p.noNodeTakes("small", p.view.TakesSmall)
	case repairEmpty:
		return p.noNodeTakes("empty", func(id placement.NodeID) bool { return p.view.Node(id).EmptyReady() })
	default:
		return true
	}
}

// repairCandidate is a chain that lacks copies.
type repairCandidate struct {
	liveCopies int
	id         placement.ChainID
}

// repairCandidates returns the chains to repair in cyclic order, starting after the given
// one.
func (p *pass) repairCandidates(kind repairKind, live int, id placement.ChainID) iter.Seq[repairCandidate] {
	sets := p.index.repairQueues[kind][:]
	if p.view.RepairPause != nil {
		p.wakeAt(p.view.RepairPause.Until)
		sets = sets[:2]
	}
	live = min(live, len(sets)-1)
	return func(yield func(repairCandidate) bool) {
		more := true
		visit := func(live int, id placement.ChainID) bool {
			more = yield(repairCandidate{live, id})
			return more
		}
		sets[live].Ascend(id, func(key placement.ChainID) bool { return key == id || visit(live, key) })
		for i := 1; i < len(sets) && more; i++ {
			at := (live + i) % len(sets)
			sets[at].Scan(func(key placement.ChainID) bool { return visit(at, key) })
		}
		if more {
			sets[live].Scan(func(key placement.ChainID) bool { return key <= id && visit(live, key) })
		}
	}
}

// examineRepair assigns one missing copy of c.
func (p *pass) examineRepair(c *placement.Chain) {
	live := p.view.LiveCount(c)
	if p.view.Missing(c) <= 0 || refillMove(c) != nil ||
		!p.check(GateRepairPause, !p.isRepairPaused(c, live), func() checkText { return p.repairPauseText(live) }) ||
		!p.mayAssign(c, live) {
		return
	}
	query := targetQuery{cause: placement.CauseRepair}
	to, score, ok := p.placeOrWait(c, query, p.mayWaitForBetterNode(c, live))
	if !ok {
		return
	}
	p.addDecision(c, placement.Decision{
		Kind: placement.KindAssign, Cause: placement.CauseRepair, To: to, Source: p.pullSource(c, ""),
		ScoreFrom: placement.NoScore, ScoreTo: score, Reason: p.repairReason(c, live),
	})
}

// examineRefill replaces the copy that an evict-first move has dropped. If the move's target is no longer eligible,
// the best other node gets the copy as an ordinary repair, and the state machine cancels the move. The copy returns
// to the victim's node only as a last resort (docs/internals/rules.md#s8).
func (p *pass) examineRefill(c *placement.Chain) {
	m := refillMove(c)
	if m == nil || p.view.Missing(c) <= 0 || !p.mayAssign(c, p.view.LiveCount(c)) {
		return
	}
	p.reservations.reserveRefill(c, m, -1) // the refill may use the space that is reserved for it
	d, ok := p.refillDecision(c, m)
	p.reservations.reserveRefill(c, m, 1)
	if !p.check(GateTarget, ok, func() checkText { return p.targetText(c, targetQuery{cause: placement.CauseRepair}) }) {
		p.wakeAfterBackoffs(c)
		return
	}
	p.addDecision(c, d)
}

func (p *pass) refillDecision(c *placement.Chain, m *placement.Move) (placement.Decision, bool) {
	d := placement.Decision{
		Kind: placement.KindAssign, Cause: m.Cause, Move: m.ID, To: m.To, Source: p.pullSource(c, ""), Mode: m.Mode,
		ScoreFrom: m.ScoreFrom, ScoreTo: m.ScoreTo,
		Reason: placement.Reason{Name: placement.ReasonRefill, Detail: fmt.Sprintf("node %s gave up its copy", m.From)},
	}
	recorded := p.checkTarget(c, targetQuery{cause: m.Cause, from: m.From, alreadyBudgeted: true}, m.To)
	if recorded.OK() {
		return d, true
	}
	if p.view.Freeze != nil || p.isRepairPaused(c, p.view.LiveCount(c)) {
		return d, false
	}
	d.Cause, d.Mode, d.ScoreFrom = placement.CauseRepair, placement.PlaceFirst, placement.NoScore
	d.Reason = placement.Reason{Name: placement.ReasonBelowDesired, Detail: fmt.Sprintf("node %s gave up its copy, but %s", m.From, recorded.Detail)}
	query := targetQuery{cause: placement.CauseRepair, excludedNode: m.From}
	ok := false
	if d.To, d.ScoreTo, ok = p.pickTarget(c, query); !ok {
		d.To, d.ScoreTo, ok = m.From, p.score(c, m.From), p.checkTarget(c, query, m.From).OK()
	}
	return d, ok
}

// mayAssign reports whether a new copy of the chain may be started.
func (p *pass) mayAssign(c *placement.Chain, live int) bool {
	return p.isOutOfQuarantine(c) &&
		p.check(GateSource, c.HasSource(live), func() checkText { return sourceText(c, live) }) &&
		p.check(GateCopies, !p.hasTooManyCopies(c), func() checkText { return p.copiesText(c) })
}

// isRepairPaused reports whether a repair pause applies to c.
func (p *pass) isRepairPaused(c *placement.Chain, live int) bool {
	if !p.view.RepairPaused(c, live) {
		return false
	}
	p.wakeAt(p.view.RepairPause.Until)
	return true
}

// isOutOfQuarantine checks that no quarantine keeps c from being copied.
func (p *pass) isOutOfQuarantine(c *placement.Chain) bool {
	quarantined := c.Quarantine != nil && p.deferUntil(c.Quarantine.Until)
	return p.check(GateQuarantine, !quarantined, func() checkText { return p.quarantineText(c) })
}

func (p *pass) repairReason(c *placement.Chain, live int) placement.Reason {
	if !c.EverReady {
		return placement.Reason{Name: placement.ReasonFirstCopy, Detail: "the chain has never had a ready copy"}
	}
	return placement.Reason{
		Name: placement.ReasonBelowDesired, Detail: fmt.Sprintf("%d of %d copies are missing, %d live", p.view.Missing(c), c.Spec.Desired, live),
	}
}

// refillMove returns the evict-first move of c whose target is not assigned yet, or nil.
func refillMove(c *placement.Chain) *placement.Move {
	if m := c.Rebalance(); m != nil && m.AwaitsTarget() {
		return m
	}
	return nil
}

// wakeAfterBackoffs requests passes for the times at which failed targets may be tried again.
func (p *pass) wakeAfterBackoffs(c *placement.Chain) {
	for i := range c.Backoffs {
		p.deferUntil(c.Backoffs[i].Until)
	}
}
