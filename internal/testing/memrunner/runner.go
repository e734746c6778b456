package memrunner

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Runner has the copies of one machine. The zero value has none.
type Runner struct {
	mu   sync.Mutex
	held []holder.Copy
}

// Pull implements [holder.Runner].
func (r *Runner) Pull(_ context.Context, a holder.Assignment) error {
	r.put(a.Chain, a.Epoch)
	return nil
}

// Drop implements [holder.Runner].
func (r *Runner) Drop(_ context.Context, c holder.Copy) error {
	r.drop(c.Chain, c.Epoch)
	return nil
}

// Held implements [holder.Runner].
func (r *Runner) Held(context.Context) ([]holder.Copy, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.held), nil
}

func (r *Runner) put(chain placement.ChainID, epoch placement.Epoch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.held = slices.DeleteFunc(r.held, func(c holder.Copy) bool { return c.Chain == chain })
	r.held = append(r.held, holder.Copy{Chain: chain, Epoch: epoch})
}

func (r *Runner) drop(chain placement.ChainID, epoch placement.Epoch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.held = slices.DeleteFunc(r.held, func(c holder.Copy) bool { return c.Chain == chain && c.Epoch == epoch })
}

// Serve is the external runner of a node until ctx ends. It goes on while the node is down.
func (r *Runner) Serve(ctx context.Context, node *client.Client, id string) {
	for wait.Sleep(ctx, 500*time.Millisecond) {
		tasks, err := node.Assignments(ctx, id)
		if err != nil {
			continue
		}
		if out := r.carryOut(ctx, tasks); out.Inventory || len(out.Reports) > 0 {
			_, _ = node.Report(ctx, id, out) // the next round repeats it
		}
	}
}

func (r *Runner) carryOut(ctx context.Context, tasks *api.Assignments) api.Reports {
	out := api.Reports{
		Lineage: tasks.Lineage, Incarnation: tasks.Incarnation, Revision: tasks.Revision, Inventory: tasks.Wanted,
	}
	report := func(chain string, epoch uint64, phase placement.ReportPhase) {
		out.Reports = append(out.Reports, api.Report{Chain: chain, Epoch: epoch, Phase: string(phase)})
	}
	if tasks.Wanted {
		held, _ := r.Held(ctx) // it never fails
		for _, c := range held {
			report(string(c.Chain), uint64(c.Epoch), placement.ReportReady)
		}
		return out
	}
	drops := tasks.Discard
	for _, a := range tasks.Assignments {
		switch a.Phase {
		case placement.Pulling.String():
			r.put(placement.ChainID(a.Chain), placement.Epoch(a.Epoch))
			report(a.Chain, a.Epoch, placement.ReportReady)
		case placement.Dropping.String():
			drops = append(drops, api.CopyRef{Chain: a.Chain, Epoch: a.Epoch})
		}
	}
	for _, c := range drops {
		r.drop(placement.ChainID(c.Chain), placement.Epoch(c.Epoch))
		report(c.Chain, c.Epoch, placement.ReportDropped)
	}
	return out
}
