package dispatch

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// TooManyJoins is the error for a join that must be repeated later.
type TooManyJoins struct {
	*api.Problem

	RetryAfter time.Duration
}

// Unwrap returns the problem.
func (e *TooManyJoins) Unwrap() error { return e.Problem }

// isSmall reports whether a pool has less than half the workers of the mean pool. It is not what fills the
// servers, and must not be kept out by the others (docs/internals/rules.md#w7).
func isSmall(v *fsm.View, pool placement.PoolID) bool {
	return v.Pools != nil && v.Workers != nil && 2*v.MembersOf(pool).Workers.Len()*v.Pools.Len() < v.Workers.Len()
}

// admit waits for the turn of a join, or refuses it (docs/internals/rules.md#w20).
func (d *Dispatcher) admit(ctx context.Context, pool placement.PoolID) error {
	backlog := d.node.WorkerBacklog()
	backlog.Full = backlog.Full && !isSmall(d.node.View(), pool)
	d.mu.Lock()
	wait, ok := d.turns.Turn(time.Since(d.began), backlog)
	d.mu.Unlock()
	if ok {
		_ = sleep.For(ctx, wait) // if ctx ends, the caller notices that next
		return nil
	}
	why := "many workers are joining at this server"
	if backlog.Full {
		why = "the servers take no more workers for now (if that lasts, see holdfast status)"
	}
	problem := api.NewProblem(api.Overloaded, "%s: retry in %v", why, max(wait.Truncate(time.Second), time.Second))
	return &TooManyJoins{problem, wait}
}
