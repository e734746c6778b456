package testcluster_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// byEpoch is a runner that keeps the copies of a chain side by side.
type byEpoch struct {
	copies   sync.Map
	pullTime time.Duration
	dropTime time.Duration
}

func (r *byEpoch) Pull(ctx context.Context, a holder.Assignment) error {
	if err := sleep.For(ctx, r.pullTime); err != nil {
		return err
	}
	r.copies.Store(holder.Copy{Chain: a.Chain, Epoch: a.Epoch}, true)
	return nil
}

func (r *byEpoch) Drop(ctx context.Context, c holder.Copy) error {
	sleep.For(ctx, r.dropTime)
	r.copies.Delete(c)
	return nil
}

func (r *byEpoch) Held(context.Context) (held []holder.Copy, _ error) {
	for c := range r.copies.Range {
		held = append(held, c.(holder.Copy))
	}
	return held, nil
}

// largeDisk is a runner that lists its only chain at once, but needs 20 s to list the whole disk.
type largeDisk struct{ holder.Runner }

func (r largeDisk) Held(ctx context.Context) ([]holder.Copy, error) {
	held, _ := r.Runner.Held(ctx)
	return held, sleep.For(ctx, 20*time.Second)
}

func (r largeDisk) HeldOf(ctx context.Context, _ placement.ChainID) ([]holder.Copy, error) {
	return r.Runner.Held(ctx)
}

// S38: when a chain returns to the node with its unsaved copy, the owner finds only the new copy there. It waits for
// the drop of the old one, but not for a listing of the whole disk.
func TestOwnerDoesNotFindReplacedCopy(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		runner func() holder.Runner
		limit  time.Duration
	}{
		"side by side":             {func() holder.Runner { return new(byEpoch) }, 2 * time.Second},
		"side by side, slow drop":  {func() holder.Runner { return &byEpoch{dropTime: time.Minute} }, 62 * time.Second},
		"side by side, large disk": {func() holder.Runner { return largeDisk{new(byEpoch)} }, 2 * time.Second},
		"in place":                 {func() holder.Runner { return new(inPlace) }, 2 * time.Second},
		"in place, large disk":     {func() holder.Runner { return largeDisk{new(inPlace)} }, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				returnToUnsavedCopy(t, []holder.Runner{nil, c.runner(), c.runner()}, c.limit)
			})
		})
	}
}

func returnToUnsavedCopy(t *testing.T, runners []holder.Runner, limit time.Duration) {
	c := testcluster.Start(t, testcluster.Options{Nodes: 2, Config: func(i int, cfg *agent.Config) {
		cfg.Runner = runners[i]
		cfg.Own = func(ctx context.Context, o holder.Ownership) error {
			disk := runners[i]
			if large, ok := disk.(largeDisk); ok {
				disk = large.Runner
			}
			if held, _ := disk.Held(ctx); len(held) != 1 {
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
	c.WaitFor("the return of the chain", limit, func() bool { return c.Owner("a") == old })
}

// uploadPullTime is how long a pull takes in [leaveUpload]. A regular inventory is due meanwhile.
const uploadPullTime = 2 * time.Minute

// leaveUpload starts two nodes, and drains the owner of a chain. That node keeps an unsaved copy, and under the same
// epoch an upload that was never committed.
func leaveUpload(t *testing.T) (c *testcluster.Cluster, node int, disk *sync.Map, upload holder.Copy) {
	runners := []*byEpoch{nil, {pullTime: uploadPullTime}, {pullTime: uploadPullTime}}
	c = testcluster.Start(t, testcluster.Options{Nodes: 2, Config: func(i int, cfg *agent.Config) {
		cfg.Runner = runners[i]
		cfg.Own = func(ctx context.Context, o holder.Ownership) error {
			obey(ctx, o)
			return context.Canceled
		}
	}})
	if _, err := c.Client().PutChain(t.Context(), "a", api.Spec{Desired: new(1), Owned: new(true)}); err != nil {
		t.Fatal(err)
	}
	c.WaitFor("an owner", 2*uploadPullTime, func() bool { return c.Owner("a") != 0 })
	node = c.Owner("a")
	epoch := c.View(node).Chain("a").Holder(c.ID(node)).Epoch
	upload = holder.Copy{Chain: "a", Epoch: epoch, SHA256: strings.Repeat("b", 64), Staged: true}
	disk = &runners[node].copies
	disk.Store(upload, true)
	drainOwner(t, c, 2*uploadPullTime)
	return c, node, disk, upload
}

// S38: the state hears of such an upload while the chain returns to its node. The chain still gets there. The unsaved
// copy is deleted, and the upload stays.
func TestUploadBesideReplacedCopy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, node, disk, upload := leaveUpload(t)
		c.WaitFor("the move back", time.Minute, func() bool { // refused until the first move has ended
			_, err := c.Client().Move(t.Context(), "a", string(c.ID(3-node)), string(c.ID(node)), "test")
			return err == nil
		})
		disk.Store(holder.Copy{Chain: "b"}, true) // an orphan makes the node send its regular inventories

		c.WaitFor("the return of the chain", 2*uploadPullTime, func() bool { return c.Owner("a") == node })
		c.WaitFor("the drop of the unsaved copy", time.Minute, func() bool {
			_, has := disk.Load(holder.Copy{Chain: "a", Epoch: upload.Epoch})
			return !has
		})
		if _, has := disk.Load(upload); !has {
			t.Error("the upload is gone")
		}
	})
}

// S38: an upload that the state has heard of gives way to no drain, so the forecast does not say that it may.
func TestUploadBlocksDrain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, node, _, _ := leaveUpload(t)
		c.WaitFor("both orphans", 2*time.Minute, func() bool {
			return c.View(1).OrphanCount() == 2 && c.View(2).OrphanCount() == 2
		})
		forecast, err := c.Client().DrainForecast(t.Context(), string(c.ID(3-node)))
		if err != nil {
			t.Fatal(err)
		}
		if got := forecast.Stuck; len(got) != 1 || strings.Contains(got[0].Why, "may replace") {
			t.Errorf("stuck copies: %+v", got)
		}
	})
}
