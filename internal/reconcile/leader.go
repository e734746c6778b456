package reconcile

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/cluster/lessor"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// Clock returns the cluster time, and since when the leader's clock has run without discarding any
// (docs/internals/rules.md#s13).
type Clock func() (now, steady placement.Time)

// Evidence is what the leader knows besides the state, probes, leases and loads.
type Evidence interface {
	// Gossiping returns the instances that are alive according to gossip.
	Gossiping() map[string]bool
	// CutOff reports whether no majority of the voters has answered its last probe.
	CutOff(*fsm.View) bool
	// Facts returns the telemetry of all nodes. While nothing changes, it returns the same table.
	Facts() placement.Facts
	// Standings returns what nodes say about their copies of chains with acks, or nil if none has spoken.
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

	// Apart reports whether the passes must not call a scorer. The caller then plans with [Leader.NewPlanning].
	Apart func(scheduler.PlacementScorer) bool
	// OwnerScores replaces [scheduler.WithOwnerScores]. While the scores are not current, owners are not balanced.
	OwnerScores func(scheduler.Input) (v *placement.View, current bool)
}

// Leader decides for one term.
type Leader struct {
	Probes *Probes
	Leases *lessor.Leases
	Loads  *Loads

	cfg   Config
	stage stage // the next one

	observing    observing
	owning       owning
	planning     *Planning
	ticking      ticking
	loadLog      *LoadLog
	primaries    primaries.Planner
	primariesDue placement.Time // when a chain with acks needs the next pass; Never = none does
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
	l.ticking.committed = l.now()
	l.loadLog = NewLoadLog(l.now())
	return l
}

// stage is a part of a pass. It proposes at most one entry.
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

// Proposal is an entry for the log. One without operations only commits the time.
type Proposal struct {
	fsm.Batch           // with Ops, Term and ConfigAt
	View      *fsm.View // the state in which it was decided

	Decisions []placement.Decision // one for each operation, if they are the scheduler's
	Expiries  []lessor.Expiry      // the leases that it ends

	stage     stage
	more      bool                    // chains may get an owner in the state after it
	measured  []placement.ChainID     // whose loads it sets
	undecided []placement.Incarnation // not renewed until this or a later entry is committed
}

// Next returns the next entry of the pass. The caller proposes it, and calls [Leader.Settle] before it calls
// Next again. At the end of a pass Next returns nil, and the call after that begins another.
func (l *Leader) Next() *Proposal {
	for l.stage != stageEnd {
		if l.stage == stagePlan && l.ownersFirst() {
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
		l.Loads.again(p.measured)
		return true
	}
	l.ticking.committed = l.now()
	accepted := slices.ContainsFunc(results, func(r fsm.Result) bool { return r.OK() })
	if p.more && accepted && l.cfg.View().Revision != p.View.Revision {
		l.owning.more = true
	}
	return p.stage == stagePrimaries && !accepted
}

// Wake returns when the next pass is due if neither the state nor the evidence changes. It may have passed.
func (l *Leader) Wake() placement.Time {
	if l.planning.more {
		return l.planning.at
	}
	tick := l.now() + placement.Time(l.cfg.View().Config.TickInterval) // Add would take time 0 for Never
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

// fenced returns a proposal that is valid only in this term and the configuration of the view
// (docs/internals/rules.md#s11), or nil without operations.
func (l *Leader) fenced(view *fsm.View, ops []fsm.Op) *Proposal {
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
