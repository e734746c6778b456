package leader

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/internal/replicas/standings"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Hear stores the standings of a node's copies.
func (l *Loop) Hear(r standings.Request) (standings.Answer, error) {
	t := l.current.Load()
	if t == nil {
		return standings.Answer{}, errors.New("this node does not lead")
	}
	answer, news, err := t.standings.Hear(&t.Consensus.View().View, t.clock.read(), r)
	if news {
		select {
		case t.standingsChanged <- struct{}{}:
		default:
		}
	}
	return answer, err
}

// Standings returns the standings in the present state, or nil if this node does not lead.
func (l *Loop) Standings() placement.Standings {
	if t := l.current.Load(); t != nil {
		return t.standings.In(&t.Consensus.View().View)
	}
	return nil
}

// primariesInput returns what the plans for chains with acks depend on.
func (t *leadership) primariesInput(view *fsm.View, now placement.Time) primaries.Input {
	return primaries.Input{
		View: &view.View, Now: now, Listening: t.clock.steadySince(), Standings: t.standings.In(&view.View), Down: t.serviceDown,
		Renewed: func(n *placement.Node) bool { return t.leases.MayGrant(n, now, view.LeaseTTL()) },
	}
}

// lag returns the function with which the scheduler finds successors for primaries.
func (t *leadership) lag(view *fsm.View, now placement.Time) func(*placement.Chain, placement.NodeID) (time.Duration, bool) {
	if t.standings.Empty() { // nothing is known to be fit, and most clusters have no adapter
		return func(*placement.Chain, placement.NodeID) (time.Duration, bool) { return 0, false }
	}
	return t.primaries.Lag(t.primariesInput(view, now), t.leases.Stopping())
}

// managePrimaries gives vacant chains with acks a primary, and changes the members of the others. It
// reports whether it has proposed anything, and whether it has more to do in the state after that.
func (t *leadership) managePrimaries(ctx context.Context, view *fsm.View, now placement.Time) (busy, more bool) {
	if t.standings.Empty() {
		return false, false
	}
	plan := t.primaries.Plan(t.primariesInput(view, now))
	t.primariesDue = plan.Wake
	if end := t.leases.NextExpiry(view, (*placement.Node).HasAdapter); end > now && (plan.Wake == placement.Never || end < plan.Wake) {
		t.primariesDue = end // a failover begins then, and not at the next tick
	}
	if len(plan.Ops) == 0 {
		return false, false
	}
	for i := range plan.Ops {
		plan.Ops[i].Actor = fsm.NodeActor(t.Node)
	}
	results := t.propose(ctx, t.term.Fence(view), plan.Ops)
	if len(results) > 0 && !slices.ContainsFunc(results, func(r fsm.Result) bool { return r.OK() }) {
		t.Logger.Info("a change of primaries or members was refused", "code", results[0].Code, "detail", results[0].Detail)
		wait.Sleep(ctx, proposeRetry) // a refusal that repeats must not fill the log
		return true, false
	}
	return true, plan.More && results != nil
}
