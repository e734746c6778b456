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
	view      *placement.View // the state as planned, with the pass's time, configuration and usages
	index     *workIndex
	r         *Reservations
	scores    Scores  // nil = no scorer
	ranker    *ranker // scores, if they rank goals; else nil
	plan      Plan
	awaited   int // decisions up to the last one for which a client waits
	textBytes int // approximate size of the decisions in bytes
	touched   map[placement.ChainID]bool
	waits     int         // chains of the present stage that wait for a busy node
	trace     *trace      // nil unless explaining
	pool      *projection // nil unless the nodes stand for the workers of a pool
	full      map[string]fullness
	cooled    bool // balance has left a copy alone that might move after its cooldown

	pushed     scoring.Pushed            // the tables that the scorer uses
	stageBegan time.Duration             // see pass.overtime
	lowSince   map[string]placement.Time // see Cursor.Waiting
	searched   moveKind                  // the kinds of moves that balance has looked for
	levels     *ownerLevels              // see pass.handOversHelp
	yielding   map[placement.NodeID]int  // hand-overs from each node, once counted
	incoming   map[placement.NodeID]int  // hand-overs to each node that this pass has asked for

	handsOver map[placement.NodeID]bool // see pass.handsOverFirst

	shared      map[placement.NodeID]int64 // see pass.shares
	sharesKnown bool

	roomWork  int                                     // spent on making room, see roomWorkMax
	holding   map[placement.NodeID]bool               // nodes that count a copy which waits for room there
	residents map[placement.NodeID][]*placement.Chain // copies that might make room
}

// newPass prepares a pass over an index.
func newPass(in Input, a *workIndex) *pass {
	view := a.view
	view.Now, view.Config = in.Now, in.Config
	p := &pass{Input: in, view: &view, index: a, touched: map[placement.ChainID]bool{}, full: map[string]fullness{}, plan: Plan{Passes: 1}}
	p.residents, p.holding = map[placement.NodeID][]*placement.Chain{}, map[placement.NodeID]bool{}
	p.r = newReservations(&view, a.nodes, &a.pendingChanges)
	p.r.watch = in.Watch
	p.handsOver = map[placement.NodeID]bool{}
	p.lowSince = map[string]placement.Time{}
	p.yielding, p.incoming = map[placement.NodeID]int{}, map[placement.NodeID]int{}
	if in.Scorer != nil {
		p.scores = p.bind()
		p.ranker = rankerOf(p.scores)
	}
	if p.ranker != nil {
		p.pushed = scoring.PushedIn(&view, in.Now)
		p.wake(p.pushed.Expires)
	}
	view.OwnerScore = p.ownerScore()
	return p
}

// decideAll runs the stages in order.
func (p *pass) decideAll() Plan {
	a := p.index
	p.forced()
	p.plan.Next.Ending = p.run("", &a.ending, p.Cursor.Ending, p.examineEnding)
	p.plan.Next.Refill = p.run("", &a.refill, p.Cursor.Refill, p.examineRefill)
	if p.frozen() {
		p.assignSupplied()
		p.ownerStage() // it only renews the scores of holders
		p.keepWaiting()
		return p.plan // open moves finish, no others start (docs/internals/rules.md#s12)
	}
	p.repairStage()
	p.plan.Next.Drain = p.run(placement.CauseDrain, &a.drain, p.Cursor.Drain, p.examineDrain)
	p.plan.Next.Constraint = p.run(placement.CauseConstraint, &a.constraint, p.Cursor.Constraint, p.examineConstraint)
	p.plan.Next.Excess = p.run("", &a.excess, p.Cursor.Excess, p.examineExcess)
	p.rebalance()
	return p.plan
}

// rebalance runs the stages that only scores call for.
func (p *pass) rebalance() {
	if p.scores != nil && p.paused() == "" {
		p.recallWaiting()
		p.balanceStage()
		p.ownerStage()
	}
	p.keepWaiting()
	p.withdrawEvictions()
	if p.Watch != nil && p.Watch.Repeats && (p.paused() != "" || len(p.Watch.Faults()) > 0) {
		p.wake(p.Now.Add(p.Config.TickInterval)) // no log entry says when the scorer works again
	}
}

// run examines the chains of a set in cyclic order, starting after last. cause is that of the budget which the stage
// uses, or "". If Work, the plan's size or the budget ends the stage early, run returns the next cursor.
func (p *pass) run(cause placement.Cause, chains *chainSet, last ChainID, examine func(*placement.Chain)) ChainID {
	examined := 0
	p.waits = 0
	for id := range after(chains, last) {
		if p.stop(cause, examined, chains.Len()) {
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
	if !p.touched[id] {
		examine(p.view.Chain(id))
	}
}

// stop reports whether a stage must end before its next chain. all is the number of its
// chains.
func (p *pass) stop(cause placement.Cause, examined, all int) bool {
	if p.Work > 0 && examined >= p.Work {
		p.plan.More, p.plan.Passes = true, max(p.plan.Passes, (all+p.Work-1)/p.Work)
		return true
	}
	if p.overtime(examined) {
		p.plan.More = true
		p.plan.Passes = max(p.plan.Passes, all) // each examines at least one chain
		return true
	}
	if p.filled() {
		return true
	}
	return cause != "" && (p.waits >= waitsMax || p.spent(cause))
}

// filled reports whether the plan is full.
func (p *pass) filled() bool {
	filled := len(p.plan.Decisions) >= p.decisionsMax() || p.textBytes > textMax
	p.plan.More = p.plan.More || filled
	return filled
}

// decisionsMax returns how many decisions the plan may have. One for which a client waits has few
// others, so that it is committed soon.
func (p *pass) decisionsMax() int {
	if p.awaited > 0 {
		return min(p.awaited+DecisionsMax/8, DecisionsMax)
	}
	return DecisionsMax
}

// spent reports whether no more moves of that cause can be opened, because the budget of
// the cluster or of every node is used up.
func (p *pass) spent(cause placement.Cause) bool {
	from := anyVictim
	if cause == placement.CauseRepair {
		from = ""
	}
	return p.noNode(string(cause), func(id placement.NodeID) bool { return p.view.Budget(cause, from, id).OK() })
}

// noNode reports whether takes returns false for every eligible node. The result is cached
// under name until the reservations change.
func (p *pass) noNode(name string, takes func(placement.NodeID) bool) bool {
	if f, known := p.full[name]; known && f.version == p.r.Version() {
		return f.none
	}
	none := true
	p.view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		none = n.State != placement.NodeAlive || n.Eligibility != placement.Eligible || !takes(id)
		return none
	})
	p.full[name] = fullness{p.r.Version(), none}
	return none
}

// anyVictim stands for a victim without open moves. It is not a valid id.
const anyVictim placement.NodeID = "*"

// fullness is a cached result of noNode.
type fullness struct {
	version int
	none    bool
}

// decide adds a decision about c to the plan.
func (p *pass) decide(c *placement.Chain, d placement.Decision) {
	p.recordHolders(c, d.To) // so that the leader knows them before the copy is ready
	d.Chain, d.ChainRevision = c.ID, c.Revision
	d.Reason.Detail = clipDetail(d.Reason.Detail)
	p.textBytes += 256 + len(d.Chain) + len(d.From) + len(d.To) + len(d.Source) + 2*len(d.Reason.Detail)
	if p.trace == nil { // an explanation only asks what would be decided
		p.r.reserve(c, &d)
	}
	p.touched[c.ID] = true
	p.plan.Decisions = append(p.plan.Decisions, d)
}

func clipDetail(detail string) string {
	if len(detail) > detailMax {
		return strings.ToValidUTF8(detail[:detailMax], "") + " …"
	}
	return detail
}

// wake requests a pass at t.
func (p *pass) wake(t placement.Time) {
	if t != placement.Never && (p.plan.Wake == placement.Never || t < p.plan.Wake) {
		p.plan.Wake = t
	}
}

// after returns the chains of a set in cyclic order, starting after id.
func after(set *chainSet, id placement.ChainID) iter.Seq[placement.ChainID] {
	return func(yield func(placement.ChainID) bool) {
		going := true
		set.Ascend(id, func(key placement.ChainID) bool {
			going = key == id || yield(key)
			return going
		})
		if !going || id == "" {
			return
		}
		set.Scan(func(key placement.ChainID) bool { return key <= id && yield(key) })
	}
}
