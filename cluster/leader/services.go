package leader

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/internal/servicecheck"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/internal/verdict"
)

// Times and limits of the health checks of services.
const (
	serviceEvery   = time.Second
	witnessTimeout = servicecheck.Timeout + time.Second
)

// checkServices has the services of all nodes checked in rounds until ctx ends, and commits
// the verdicts (docs/internals/rules.md#o13).
func (t *leadership) checkServices(ctx context.Context) {
	if t.CheckService == nil {
		return
	}
	services := verdict.Services{Leader: t.Node, Leases: t.leader.Leases}
	for ctx.Err() == nil {
		due := beat.Next(ctx, serviceEvery)
		view := t.Consensus.View()
		checks := services.Due(view)
		t.checkRound(ctx, view, checks)
		if ctx.Err() != nil {
			return // the checks have failed because the term has ended
		}
		ops := services.Judge(view, checks)
		t.reportConditions(ops)
		for part := range slices.Chunk(ops, fsm.BatchOpsMax) { // together, so that no plan sees only some of them
			_, _ = t.propose(ctx, "results of health checks", consensus.Fence{}, part...) // the next round tries again
		}
		wait.Sleep(ctx, time.Until(due))
	}
}

// checkRound fills in the results of the checks. They all run at once, so that many services that hang do not make
// the round longer than one does.
func (t *leadership) checkRound(ctx context.Context, view *fsm.View, checks []verdict.Check) {
	var all sync.WaitGroup
	for _, c := range checks {
		all.Go(func() { t.askWitnesses(ctx, view, c) })
	}
	all.Wait()
}

// askWitnesses has the witnesses of a check make it at the same time.
func (t *leadership) askWitnesses(ctx context.Context, view *fsm.View, c verdict.Check) {
	ctx, cancel := context.WithTimeout(ctx, witnessTimeout)
	defer cancel()
	var all sync.WaitGroup
	for i := range c.Results {
		r := &c.Results[i]
		all.Go(func() {
			r.Failure, r.Err = t.CheckService(ctx, view.Node(r.Witness), c.Node, c.Check)
			if r.Failure != "" || r.Err != nil {
				t.Logger.Debug("a health check has failed",
					"member", c.Node.ID, "from", r.Witness, "failure", r.Failure, "error", r.Err)
			}
		})
	}
	all.Wait()
}
