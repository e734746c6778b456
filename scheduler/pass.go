package scheduler

import (
	"iter"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
)

// pass is one run of Decide: its input and its decisions so far.
type pass struct {
	Input
	view         *placement.View // the state as planned, with the pass's time, configuration and usages
	index        *workIndex
	reserved     *Reservations
	scores       Scores      // nil = no scorer
	goals        *goalScores // the built-in scorer's extra methods; nil with other scorers
	plan         Plan
	awaitedCount int                        // length of the plan after the last repair that a client waits for
	textBytes    int                        // approximate size of the decisions in bytes
	decided      map[placement.ChainID]bool // chains that the pass has decided on, or counts as moved
	waitCount    int                        // chains of the present stage that wait for a busy node
	trace        *trace                     // nil unless explaining
	pool         *projection                // nil unless the nodes stand for the workers of a pool
	budgetCache  map[string]budgetResult    // the results of noNodeTakes
	deferredMove bool                       // a copy may move after its cooldown, evict_after or evict_share

	pushed        scoring.Pushed            // the pushed scores that the built-in scorer uses
	stageBegan    time.Duration             // the time spent in the scorer before the current stage
	lowSince      map[string]placement.Time // when each wait for evict_after began, by waitingKey
	searched      moveKind                  // the kinds of moves that the rebalancer has looked for
	ownerBalancer *ownerBalancer            // created by the first call of handOversHelp that needs it
	handOversOut  map[placement.NodeID]int  // open and planned hand-overs by node; see mayHandOver
	handOversIn   map[placement.NodeID]int  // hand-overs to each node that this pass has asked for

	handsOver map[placement.NodeID]bool // caches the results of handsOverFirst

	shareDeltas map[placement.NodeID]int64 // caches the result of equalShareDeltas
	sharesKnown bool

	roomWork       int                                     // effort spent on making room, up to roomWorkMax
	roomHeld       map[placement.NodeID]bool               // nodes on which room is reserved for a waiting copy
	evictableCache map[placement.NodeID][]*placement.Chain // the results of evictableChains
}

// newPass prepares a pass over an index.
func newPass(in Input, x *workIndex) *pass {
	view := x.view
	view.Now, view.Config = in.Now, in.Config
	p := &pass{
		Input: in, view: &view, index: x, decided: map[placement.ChainID]bool{}, budgetCache: map[string]budgetResult{},
		plan: Plan{Passes: 1},
	}
	p.evictableCache, p.roomHeld = map[placement.NodeID][]*placement.Chain{}, map[placement.NodeID]bool{}
	p.reserved = newReservations(&view, x.nodes, &x.pendingChanges)
	p.reserved.watch = in.Watch
	p.handsOver = map[placement.NodeID]bool{}
	p.lowSince = map[string]placement.Time{}
	p.handOversOut, p.handOversIn = map[placement.NodeID]int{}, map[placement.NodeID]int{}
	if in.Scorer != nil {
		p.scores = p.bind()
		p.goals = goalScoresOf(p.scores)
	}
	if p.goals != nil {
		p.pushed = scoring.PushedIn(&view, in.Now)
		p.wakeAt(p.pushed.Expires)
	}
	view.OwnerScore = p.ownerScore()
	return p
}

// decideAll runs the stages in order.
func (p *pass) decideAll() Plan {
	x := p.index
	p.forcedStage()
	p.plan.Next.Ending = p.runStage("", &x.moveOpen, p.Cursor.Ending, p.examineEnding)
	p.plan.Next.Refill = p.runStage("", &x.refill, p.Cursor.Refill, p.examineRefill)
	if p.isFrozen() {
		p.assignSupplied()
		p.ownerStage() // during a freeze, this only reports the holders' scores to the leader
		p.saveWaits()
		return p.plan // open moves finish, no others start (docs/internals/rules.md#s12)
	}
	p.repairStage()
	p.plan.Next.Drain = p.runStage(placement.CauseDrain, &x.drain, p.Cursor.Drain, p.examineDrain)
	p.plan.Next.Constraint = p.runStage(placement.CauseConstraint, &x.constraint, p.Cursor.Constraint, p.examineConstraint)
	p.plan.Next.Excess = p.runStage("", &x.excess, p.Cursor.Excess, p.examineExcess)
	p.rebalance()
	return p.plan
}

// rebalance runs the two stages that move chains only because of their scores: balance and owners.
func (p *pass) rebalance() {
	if p.scores != nil && p.whyPaused() == "" {
		p.loadWaits()
		p.balanceStage()
		p.ownerStage()
	}
	p.saveWaits()
	p.withdrawEvictions()
	if p.Watch != nil && p.Watch.Repeats && (p.whyPaused() != "" || len(p.Watch.Faults()) > 0) {
		p.wakeAt(p.Now.Add(p.Config.TickInterval)) // no log entry says when the scorer works again
	}
}

// runStage examines the chains of a queue in cyclic order, starting after the chain last. cause selects the budget
// that the stage uses; "" = none. If a limit ends the stage early, runStage returns the cursor for the next pass,
// and otherwise "".
func (p *pass) runStage(cause placement.Cause, chains *chainSet, last ChainID, examine func(*placement.Chain)) ChainID {
	examined := 0
	p.waitCount = 0
	for id := range cycleAfter(chains, last) {
		if p.mustStop(cause, examined, chains.Len()) {
			return last
		}
		p.examine(id, examine)
		last = id
		examined++
	}
	return ""
}

// examine calls examine for a chain, unless the pass has already made a decision about it.
func (p *pass) examine(id placement.ChainID, examine func(*placement.Chain)) {
	if !p.decided[id] {
		examine(p.view.Chain(id))
	}
}

// mustStop reports whether a stage must end before its next chain, because it has reached a limit on work, time,
// plan size or moves. all is the length of the stage's queue.
func (p *pass) mustStop(cause placement.Cause, examined, all int) bool {
	if p.Work > 0 && examined >= p.Work {
		p.plan.More, p.plan.Passes = true, max(p.plan.Passes, (all+p.Work-1)/p.Work)
		return true
	}
	if p.isOutOfTime(examined) {
		p.plan.More = true
		p.plan.Passes = max(p.plan.Passes, all) // each pass examines at least one chain
		return true
	}
	if p.isPlanFull() {
		return true
	}
	return cause != "" && (p.waitCount >= waitsMax || p.isBudgetSpent(cause))
}

// isPlanFull reports whether the plan has reached its size limit. If so, it sets Plan.More.
func (p *pass) isPlanFull() bool {
	filled := len(p.plan.Decisions) >= p.decisionsMax() || p.textBytes > textMax
	p.plan.More = p.plan.More || filled
	return filled
}

// decisionsMax returns how many decisions the plan may have. A plan with a repair that a client waits for is kept
// short, so that it commits quickly.
func (p *pass) decisionsMax() int {
	if p.awaitedCount > 0 {
		return min(p.awaitedCount+DecisionsMax/8, DecisionsMax)
	}
	return DecisionsMax
}

// isBudgetSpent reports whether no more moves of that cause can be opened, because the budget of
// the cluster or of every node is used up.
func (p *pass) isBudgetSpent(cause placement.Cause) bool {
	from := anyVictim
	if cause == placement.CauseRepair {
		from = ""
	}
	return p.noNodeTakes(string(cause), func(id placement.NodeID) bool { return p.view.Budget(cause, from, id).OK() })
}

// noNodeTakes reports whether takes returns false for every eligible node. The result is cached
// under name until the reservations change.
func (p *pass) noNodeTakes(name string, takes func(placement.NodeID) bool) bool {
	if f, known := p.budgetCache[name]; known && f.version == p.reserved.Version() {
		return f.none
	}
	none := true
	p.view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		none = n.State != placement.NodeAlive || n.Eligibility != placement.Eligible || !takes(id)
		return none
	})
	p.budgetCache[name] = budgetResult{p.reserved.Version(), none}
	return none
}

// anyVictim stands for a victim without open moves. It is not a valid id.
const anyVictim placement.NodeID = "*"

// budgetResult is a cached result of noNodeTakes.
type budgetResult struct {
	version int
	none    bool
}

// decide adds a decision about c to the plan.
func (p *pass) decide(c *placement.Chain, d placement.Decision) {
	p.recordHolders(c, d.To) // so that the leader has the scores before the copy is ready
	d.Chain, d.ChainRevision = c.ID, c.Revision
	d.Reason.Detail = clipDetail(d.Reason.Detail)
	p.textBytes += 256 + len(d.Chain) + len(d.From) + len(d.To) + len(d.Source) + 2*len(d.Reason.Detail)
	if p.trace == nil { // an explanation only asks what would be decided
		p.reserved.reserve(c, &d)
	}
	p.decided[c.ID] = true
	p.plan.Decisions = append(p.plan.Decisions, d)
}

func clipDetail(detail string) string {
	if len(detail) > detailMax {
		return strings.ToValidUTF8(detail[:detailMax], "") + " …"
	}
	return detail
}

// wakeAt requests another pass no later than cluster time t. It ignores Never.
func (p *pass) wakeAt(t placement.Time) {
	if t != placement.Never && (p.plan.Wake == placement.Never || t < p.plan.Wake) {
		p.plan.Wake = t
	}
}

// cycleAfter returns the chains of a set in cyclic order, starting after id.
func cycleAfter(set *chainSet, id placement.ChainID) iter.Seq[placement.ChainID] {
	return func(yield func(placement.ChainID) bool) {
		more := true
		set.Ascend(id, func(key placement.ChainID) bool {
			more = key == id || yield(key)
			return more
		})
		if !more || id == "" {
			return
		}
		set.Scan(func(key placement.ChainID) bool { return key <= id && yield(key) })
	}
}
