package testcluster_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// byEpoch is a runner that keeps the copies of a chain side by side, and needs a minute to delete one.
type byEpoch struct{ copies sync.Map }

func (r *byEpoch) Pull(_ context.Context, a holder.Assignment) error {
	r.copies.Store(holder.Copy{Chain: a.Chain, Epoch: a.Epoch}, true)
	return nil
}

func (r *byEpoch) Drop(ctx context.Context, c holder.Copy) error {
	sleep.For(ctx, time.Minute)
	r.copies.Delete(c)
	return nil
}

func (r *byEpoch) Held(context.Context) (held []holder.Copy, _ error) {
	for c := range r.copies.Range {
		held = append(held, c.(holder.Copy))
	}
	return held, nil
}

// S38: when a chain returns to the node with its unsaved copy, the owner finds only the new copy there.
func TestOwnerDoesNotFindReplacedCopy(t *testing.T) {
	t.Parallel()
	for name, runners := range map[string][]holder.Runner{
		"side by side": {nil, new(byEpoch), new(byEpoch)},
		"in place":     {nil, new(inPlace), new(inPlace)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { returnToUnsavedCopy(t, runners) })
		})
	}
}

func returnToUnsavedCopy(t *testing.T, runners []holder.Runner) {
	c := testcluster.Start(t, testcluster.Options{Nodes: 2, Config: func(i int, cfg *agent.Config) {
		cfg.Runner = runners[i]
		cfg.Own = func(ctx context.Context, o holder.Ownership) error {
			if held, _ := runners[i].Held(ctx); len(held) != 1 {
				t.Errorf("the owner on node %d finds the copies %v", i, held)
			}
			obey(ctx, o)
			return context.Canceled
		}
	}})
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(c.Client().PutChain(t.Context(), "a", api.Spec{Desired: new(1), Owned: new(true)}))
	old := c.WaitOwner("a")
	must(c.Client().Drain(t.Context(), string(c.ID(old)), 0, "test"))
	c.WaitFor("the kept copy", time.Minute, func() bool { return c.View(old).OrphanCount() == 1 })
	must(c.Client().Uncordon(t.Context(), string(c.ID(old)), "test"))

	must(c.Client().Move(t.Context(), "a", string(c.ID(3-old)), string(c.ID(old)), "test"))
	c.WaitFor("the return of the chain", 70*time.Second, func() bool { return c.Owner("a") == old })
}
