package reconcile

import (
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/internal/replicas/unreplicated"
	"github.com/holdfast-cluster/holdfast/placement"
)

// managePrimaries gives vacant chains with acks a primary, and changes the members of the others.
func (l *Leader) managePrimaries(view *fsm.View, now placement.Time) *Proposal {
	in := l.primariesInput(view, now)
	if in.Standings == nil {
		return nil
	}
	in.View, _ = l.withOwnerScores(view, now)
	plan := l.primaries.Plan(in)
	l.primariesDue = plan.Wake
	if end := l.Leases.NextExpiry(view, (*placement.Node).HasAdapter); end > now {
		l.primariesDue = Earlier(plan.Wake, end) // a failover begins then, and not at the next tick
	}
	for i := range plan.Ops {
		plan.Ops[i].Actor = fsm.NodeActor(l.cfg.Node)
	}
	p := l.fenced(view, plan.Ops)
	if p != nil {
		p.more = plan.More
	}
	return p
}

func (l *Leader) primariesInput(view *fsm.View, now placement.Time) primaries.Input {
	_, steady := l.cfg.Clock()
	return primaries.Input{
		View: &view.View, Now: now, Listening: steady,
		Standings: l.cfg.Evidence.Standings(&view.View),
		Renewed:   l.renewed(view, now),
		Down:      l.serviceDown,
	}
}

// LagFunc returns how far a copy is behind its primary, and whether it may succeed it.
type LagFunc = func(*placement.Chain, placement.NodeID) (time.Duration, bool)

// Lag returns the function with which the scheduler finds successors for primaries. It does not know the
// hand-overs that have failed in this term.
func (l *Leader) Lag(view *fsm.View, now placement.Time) LagFunc {
	return l.lag(new(primaries.Planner), view, now)
}

func (l *Leader) lag(planner *primaries.Planner, view *fsm.View, now placement.Time) LagFunc {
	in := l.primariesInput(view, now)
	if in.Standings == nil { // nothing is known to be fit, and most clusters have no adapter
		return func(*placement.Chain, placement.NodeID) (time.Duration, bool) { return 0, false }
	}
	return planner.Lag(in, l.Leases.Stopping())
}

// Unreplicated returns the function with which the scheduler learns what a primary has and its replicas lack.
func (l *Leader) Unreplicated(view *fsm.View) func(placement.ChainID, placement.NodeID) string {
	return unreplicated.In(l.cfg.Evidence.Standings(&view.View))
}
