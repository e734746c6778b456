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
	view              *placement.View // the state as planned, with the pass's time, configuration and usages
	index             *workIndex
	reservations      *Reservations
	scores            Scores      // nil = no scorer
	goals             *goalScores // the built-in scorer's extra methods; nil with other scorers
	plan              Plan
	awaitedRepairsEnd int                        // plan length after the repairs that clients wait for
	planBytes         int                        // approximate size of the decisions in bytes
	decidedChains     map[placement.ChainID]bool // chains that the pass has decided on, or counts as moved
	busyWaitCount     int                        // chains of the present stage that wait for a busy node
	trace             *checkTrace                // nil unless explaining
	pool              *poolProjection            // nil unless the nodes stand for the workers of a pool
	budgetCache       map[string]budgetResult    // the results of noNodeTakes
	hasDeferredMove   bool                       // a move waits for cooldown, evict_after or evict_share

	pushedScores          scoring.Pushed            // the pushed scores that the built-in scorer uses
	scorerTimeBeforeStage time.Duration             // time spent in the scorer before the current stage
	waitingSince          map[string]placement.Time // when each wait for evict_after began, by waitingKey
	searchedKinds         moveKind                  // the kinds of moves that the rebalancer has looked for
	ownerBalancer         *ownerBalancer            // created by the first call of handOversHelp that needs it
	handOversOut          map[placement.NodeID]int  // open and planned hand-overs by node; see mayHandOver
	handOversIn           map[placement.NodeID]int  // hand-overs to each node that this pass has asked for

	handsOverFirstCache map[placement.NodeID]bool // caches the results of handsOverFirst

	shareDeltas       map[placement.NodeID]int64 // caches the result of equalShareDeltas
	shareDeltasCached bool

	roomEffort     int                                     // effort spent on making room, up to roomEffortMax
	roomReservedOn map[placement.NodeID]bool               // nodes on which room is reserved for a waiting copy
	evictableCache map[placement.NodeID][]*placement.Chain // the results of evictableChains
}

// newPass prepares a pass over an index.
func newPass(in Input, x *workIndex) *pass {
	view := x.view
	view.Now, view.Config = in.Now, in.Config
	p := &pass{
		Input: in, view: &view, index: x, decidedChains: map[placement.ChainID]bool{}, budgetCache: map[string]budgetResult{},
		plan: Plan{Passes: 1},
	}
	p.evictableCache, p.roomReservedOn = map[placement.NodeID][]*placement.Chain{}, map[placement.NodeID]bool{}
	p.reservations = newReservations(&view, x.nodes, &x.pendingChanges)
	p.reservations.scorerGuard = in.Watch
	p.handsOverFirstCache = map[placement.NodeID]bool{}
	p.waitingSince = map[string]placement.Time{}
	p.handOversOut, p.handOversIn = map[placement.NodeID]int{}, map[placement.NodeID]int{}
	if in.Scorer != nil {
		p.scores = p.bindScorer()
		p.goals = goalScoresOf(p.scores)
	}
	if p.goals != nil {
		p.pushedScores = scoring.PushedIn(&view, in.Now)
		p.wakeAt(p.pushedScores.Expires)
	}
	view.OwnerScore = p.ownerScore()
	return p
}

// decideAll runs the stages in order.
func (p *pass) decideAll() Plan {
	x := p.index
	p.forcedStage()
	p.plan.Next.Ending = p.runStage("", &x.openMoveQueue, p.Cursor.Ending, p.examineEnding)
	p.plan.Next.Refill = p.runStage("", &x.refillQueue, p.Cursor.Refill, p.examineRefill)
	if p.isFrozen() {
		p.assignReuploadedChains()
		p.ownerStage() // during a freeze, this only reports the holders' scores to the leader
		p.saveWaits()
		return p.plan // open moves finish, no others start (docs/internals/rules.md#s12)
	}
	p.repairStage()
	p.plan.Next.Drain = p.runStage(placement.CauseDrain, &x.drainQueue, p.Cursor.Drain, p.examineDrain)
	p.plan.Next.Constraint = p.runStage(placement.CauseConstraint, &x.constraintQueue, p.Cursor.Constraint,
		p.examineConstraint)
	p.plan.Next.Excess = p.runStage("", &x.excessQueue, p.Cursor.Excess, p.examineExcess)
	p.rebalance()
	return p.plan
}

// rebalance runs the two stages that move chains only because of their scores: balance and owners.
func (p *pass) rebalance() {
	if p.scores != nil && p.whyEvictionsPaused() == "" {
		p.loadWaits()
		p.balanceStage()
		p.ownerStage()
	}
	p.saveWaits()
	p.withdrawEvictions()
	if p.Watch != nil && p.Watch.Repeats && (p.whyEvictionsPaused() != "" || len(p.Watch.Faults()) > 0) {
		p.wakeAt(p.Now.Add(p.Config.TickInterval)) // poll, because the scorer recovers without a log entry
	}
}

// runStage examines the chains of a queue. It starts after the given chain, and wraps around. The cause selects the
// stage's budget; "" means no budget. If a limit ends the stage early, the result is the cursor for the next pass.
// Otherwise the result is "".
func (p *pass) runStage(cause placement.Cause, chains *chainSet, last ChainID, examine func(*placement.Chain)) ChainID {
	examined := 0
	p.busyWaitCount = 0
	for id := range cycleAfter(chains, last) {
		if p.mustStop(cause, examined, chains.Len()) {
			return last
		}
		p.examineIfUndecided(id, examine)
		last = id
		examined++
	}
	return ""
}

// examineIfUndecided runs a stage's function on a chain, unless the pass has already made a decision about that
// chain.
func (p *pass) examineIfUndecided(id placement.ChainID, examine func(*placement.Chain)) {
	if !p.decidedChains[id] {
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
	return cause != "" && (p.busyWaitCount >= busyWaitsMax || p.isBudgetSpent(cause))
}

// isPlanFull reports whether the plan has reached its size limit. If so, it sets Plan.More.
func (p *pass) isPlanFull() bool {
	filled := len(p.plan.Decisions) >= p.decisionsMax() || p.planBytes > planBytesMax
	p.plan.More = p.plan.More || filled
	return filled
}

// decisionsMax returns how many decisions the plan may have. A plan with a repair that a client waits for is kept
// short, so that it commits quickly.
func (p *pass) decisionsMax() int {
	if p.awaitedRepairsEnd > 0 {
		return min(p.awaitedRepairsEnd+DecisionsMax/8, DecisionsMax)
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

// noNodeTakes reports whether the predicate rejects every alive, eligible node. The result is cached under the
// given name until the reservations change.
func (p *pass) noNodeTakes(name string, takes func(placement.NodeID) bool) bool {
	if f, known := p.budgetCache[name]; known && f.reservationsVersion == p.reservations.Version() {
		return f.noNodeTakes
	}
	none := true
	p.view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		none = n.State != placement.NodeAlive || n.Eligibility != placement.Eligible || !takes(id)
		return none
	})
	p.budgetCache[name] = budgetResult{p.reservations.Version(), none}
	return none
}

// anyVictim is a placeholder for budget checks. It is not a valid node id, so it has no open moves.
const anyVictim placement.NodeID = "*"

// budgetResult is a cached result of noNodeTakes.
type budgetResult struct {
	reservationsVersion int
	noNodeTakes         bool
}

// addDecision adds a decision about c to the plan.
func (p *pass) addDecision(c *placement.Chain, d placement.Decision) {
	p.reportHolderScores(c, d.To) // so that the leader has the scores before the copy is ready
	d.Chain, d.ChainRevision = c.ID, c.Revision
	d.Reason.Detail = clipDetail(d.Reason.Detail)
	p.planBytes += 256 + len(d.Chain) + len(d.From) + len(d.To) + len(d.Source) + 2*len(d.Reason.Detail)
	if p.trace == nil { // an explanation only asks what would be decided
		p.reservations.reserve(c, &d)
	}
	p.decidedChains[c.ID] = true
	p.plan.Decisions = append(p.plan.Decisions, d)
}

func clipDetail(detail string) string {
	if len(detail) > reasonBytesMax {
		return strings.ToValidUTF8(detail[:reasonBytesMax], "") + " …"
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
