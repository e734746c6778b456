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
	serviceCheckEvery = time.Second
	witnessTimeout    = servicecheck.Timeout + time.Second
)

// checkServices periodically runs the health checks of the nodes' services, and commits the resulting node
// conditions, until ctx ends (docs/internals/rules.md#o13).
func (t *leadership) checkServices(ctx context.Context) {
	if t.CheckService == nil {
		return
	}
	services := verdict.Services{Leader: t.Node, Leases: t.reconciler.Leases}
	for ctx.Err() == nil {
		due := beat.Next(ctx, serviceCheckEvery)
		view := t.Consensus.View()
		checks := services.Due(view)
		t.runHealthChecks(ctx, view, checks)
		if ctx.Err() != nil {
			return // the checks have failed because the term has ended
		}
		ops := services.Judge(view, checks)
		t.logConditions(ops)
		for part := range slices.Chunk(ops, fsm.BatchOpsMax) { // batched, so that a plan sees the results together
			_, _ = t.propose(ctx, "results of health checks", consensus.Fence{}, part...) // retried after the next checks
		}
		wait.Sleep(ctx, time.Until(due))
	}
}

// runHealthChecks runs the checks and fills in their results. The checks run concurrently, so many hanging
// services take no longer than one.
func (t *leadership) runHealthChecks(ctx context.Context, view *fsm.View, checks []verdict.Check) {
	var all sync.WaitGroup
	for _, c := range checks {
		all.Go(func() { t.runHealthCheck(ctx, view, c) })
	}
	all.Wait()
}

// runHealthCheck runs one health check from all its witnesses at once. A witness is a node that calls the
// service on the leader's behalf.
func (t *leadership) runHealthCheck(ctx context.Context, view *fsm.View, c verdict.Check) {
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
