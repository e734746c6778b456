package reconcile

import (
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/internal/replicas/unreplicated"
	"github.com/holdfast-cluster/holdfast/placement"
)

// managePrimaries chooses a primary for each database that has none, and updates the members of the other databases.
func (l *Leader) managePrimaries(view *fsm.View, now placement.Time) *Proposal {
	in := l.primariesInput(view, now)
	if in.Standings == nil {
		return nil
	}
	in.View, _ = l.withOwnerScores(view, now)
	plan := l.primaries.Plan(in)
	l.primariesDue = plan.Wake
	if end := l.Leases.NextExpiry(view, (*placement.Node).HasAdapter); end > now {
		l.primariesDue = Earlier(plan.Wake, end) // start a failover as soon as the lease expires
	}
	for i := range plan.Ops {
		plan.Ops[i].Actor = fsm.NodeActor(l.cfg.Node)
	}
	p := l.fencedProposal(view, plan.Ops)
	if p != nil {
		p.moreOwners = plan.More
	}
	return p
}

func (l *Leader) primariesInput(view *fsm.View, now placement.Time) primaries.Input {
	_, steady := l.cfg.Clock()
	return primaries.Input{
		View: &view.View, Now: now, Listening: steady,
		Standings: l.cfg.Evidence.Standings(&view.View),
		Renewed:   l.freshLeaseCheck(view, now),
		Down:      l.isServiceDown,
	}
}

// LagFunc returns how far a node's replica is behind the primary, and whether the replica may become the primary.
type LagFunc = func(*placement.Chain, placement.NodeID) (time.Duration, bool)

// Lag returns the function with which the scheduler finds successors for primaries. It does not know the
// hand-overs that have failed in this term.
func (l *Leader) Lag(view *fsm.View, now placement.Time) LagFunc {
	return l.lag(new(primaries.Planner), view, now)
}

func (l *Leader) lag(planner *primaries.Planner, view *fsm.View, now placement.Time) LagFunc {
	in := l.primariesInput(view, now)
	if in.Standings == nil { // no replica has reported; this is usual in clusters without databases
		return func(*placement.Chain, placement.NodeID) (time.Duration, bool) { return 0, false }
	}
	return planner.Lag(in, l.Leases.Stopping())
}

// Unreplicated returns a function that describes, for the scheduler, what a primary has that its replicas lack.
func (l *Leader) Unreplicated(view *fsm.View) func(placement.ChainID, placement.NodeID) string {
	return unreplicated.In(l.cfg.Evidence.Standings(&view.View))
}
