package reconcile

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/cluster/lessor"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// Clock returns the cluster time as now. steady is the cluster time at which the leader's clock started, or last
// skipped a pause of the process (docs/internals/rules.md#s13).
type Clock func() (now, steady placement.Time)

// Evidence provides what the leader knows outside the replicated state, apart from [Probes], leases and [Loads].
type Evidence interface {
	// Gossiping returns the instances that are alive according to gossip.
	Gossiping() map[string]bool
	// CutOff reports whether the leader's latest probes have failed to reach a majority of the voters.
	CutOff(*fsm.View) bool
	// Facts returns the telemetry of all nodes. While nothing changes, it returns the same table.
	Facts() placement.Facts
	// Standings returns the status reports of the databases' replicas, or nil if no node has sent any.
	Standings(*placement.View) placement.Standings
}

// Config is what a [Leader] needs. All fields but the last two are required.
type Config struct {
	Node     placement.NodeID
	Term     uint64
	View     func() *fsm.View // the newest state
	Clock    Clock
	Evidence Evidence
	Registry *scheduler.Registry
	Plan     PlanFunc

	// Apart reports whether a scorer must run on a separate goroutine, because it may hang. Rounds then skip the
	// scheduler, and the caller plans with [Leader.NewPlanning].
	Apart func(scheduler.PlacementScorer) bool
	// OwnerScores replaces [scheduler.WithOwnerScores]. While the scores are not current, owners are not balanced.
	OwnerScores func(scheduler.Input) (v *placement.View, current bool)
}

// Leader decides which entries the raft leader proposes during one term. It performs no I/O.
type Leader struct {
	Probes *Probes
	Leases *lessor.Leases
	Loads  *Loads

	cfg   Config
	stage stage // the next stage to run

	observeState observeState
	ownerState   ownerState
	planning     *Planning
	tickState    tickState
	loadLog      *LoadLog
	primaries    primaries.Planner
	primariesDue placement.Time // when a database needs the next round; Never = none is waiting
}

// New returns the leader of a term whose first entry is committed.
func New(cfg Config) *Leader {
	l := &Leader{cfg: cfg, Probes: newProbes(cfg.Clock), Loads: newLoads()}
	l.Leases = lessor.New(lessor.Config{
		View:        cfg.View,
		Clock:       cfg.Clock,
		Unreachable: func(n *placement.Node) bool { return l.Probes.Of(n).Failures > 0 },
	})
	l.planning = l.NewPlanning(cfg.Plan)
	l.tickState.committedAt = l.now()
	l.loadLog = NewLoadLog(l.now())
	return l
}

// stage is one step of a round. Each run of a stage proposes at most one entry.
type stage int

const (
	stageObserve stage = iota
	stageLoads
	stageOwners
	stagePrimaries
	stagePlan
	stageTick
	stageEnd
)

// Proposal is an entry for the log. A proposal without operations is a tick: it only commits the cluster time.
type Proposal struct {
	fsm.Batch           // only Ops, Term and ConfigAt are set
	View      *fsm.View // the state on which the proposal is based

	Decisions []placement.Decision // the scheduler's decisions, one per operation; nil in other stages
	Expiries  []lessor.Expiry      // the leases that the entry ends

	stage          stage
	moreOwners     bool                    // more chains may get an owner once the entry is applied
	measuredChains []placement.ChainID     // the chains whose loads the entry sets
	undecided      []placement.Incarnation // processes that cannot renew until this or a later entry commits
}

// Next returns the next entry of the round. The caller proposes it, and calls [Leader.Settle] before calling Next
// again. At the end of a round Next returns nil, and the following call begins a new round.
func (l *Leader) Next() *Proposal {
	for l.stage != stageEnd {
		if l.stage == stagePlan && l.shouldRepeatOwners() {
			l.stage = stageOwners
		}
		current := l.stage
		l.stage++
		view := l.cfg.View()
		if p := l.decide(current, view, l.now()); p != nil {
			p.View = view
			p.stage = current
			p.undecided = l.Leases.TakeUndecided()
			return p
		}
	}
	l.stage = stageObserve
	return nil
}

func (l *Leader) decide(s stage, view *fsm.View, now placement.Time) *Proposal {
	switch s {
	case stageObserve:
		return l.observe(view, now)
	case stageLoads:
		return l.commitLoads(view, now)
	case stageOwners:
		return l.manageOwners(view, now)
	case stagePrimaries:
		return l.managePrimaries(view, now)
	case stagePlan:
		return l.plan(view, now)
	default:
		return l.tick(view, now)
	}
}

// Settle records the outcome of a proposal. An error means that the outcome is unknown: the entry may still
// be committed, but not after a later one. Settle reports whether the caller should pause before it goes on,
// so that a failure that repeats does not fill the log.
func (l *Leader) Settle(p *Proposal, results []fsm.Result, err error) (pause bool) {
	l.Leases.Decide(p.undecided, err == nil)
	if p.stage == stagePlan {
		l.planning.Settle(p, results)
	}
	if err != nil {
		l.Loads.requeue(p.measuredChains)
		return true
	}
	l.tickState.committedAt = l.now()
	accepted := slices.ContainsFunc(results, func(r fsm.Result) bool { return r.OK() })
	if p.moreOwners && accepted && l.cfg.View().Revision != p.View.Revision {
		l.ownerState.hasMoreWork = true
	}
	return p.stage == stagePrimaries && !accepted
}

// Wake returns when the next round is due if neither the state nor the evidence changes. The time may be in the past.
func (l *Leader) Wake() placement.Time {
	if l.planning.hasMoreChains {
		return l.planning.lastPassAt
	}
	tick := l.now() + placement.Time(l.cfg.View().Config.TickInterval) // not Time.Add, which treats time 0 as Never
	return Earlier(tick, l.primariesDue)
}

// Earlier returns the earlier of two times. Never is the latest.
func Earlier(a, b placement.Time) placement.Time {
	if a == placement.Never || (b != placement.Never && b < a) {
		return b
	}
	return a
}

func (l *Leader) now() placement.Time {
	now, _ := l.cfg.Clock()
	return now
}

// fencedProposal returns a proposal that the state machine accepts only in this term, and only while the
// configuration is that of view (docs/internals/rules.md#s11). It returns nil if ops is empty.
func (l *Leader) fencedProposal(view *fsm.View, ops []fsm.Op) *Proposal {
	if len(ops) == 0 {
		return nil
	}
	return &Proposal{Batch: fsm.Batch{Term: l.cfg.Term, ConfigAt: view.ConfigGeneration, Ops: ops}}
}

// Op returns an operation, with its reason cut to the limit.
func Op(actor, reason string, body fsm.Body) fsm.Op {
	return fsm.Op{Actor: actor, Reason: reason[:min(len(reason), fsm.ReasonMax)], Body: body}
}

// op returns an operation with the leader as its actor.
func (l *Leader) op(reason string, body fsm.Body) fsm.Op {
	return Op(fsm.NodeActor(l.cfg.Node), reason, body)
}
