package testcluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// The example must hold what it promises.
func TestNeverTwoWriters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, neverTwoWriters)
}

// Only n1 runs a service. It must get the first copy of each owned chain, other nodes must still get
// the second, and n1 may not be stopped, although other copies are live.
func TestOnlyOneService(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Config: func(_ int, cfg *agent.Config) {
			if cfg.Node == "n1" {
				cfg.Own = func(ctx context.Context, _ holder.Ownership) error { <-ctx.Done(); return nil }
			}
		}})
		c.Settle()
		for i := range 6 {
			id := fmt.Sprint("tenant-", i)
			if _, err := c.Client().PutChain(t.Context(), id, api.Spec{Desired: new(2), Owned: new(true)}); err != nil {
				t.Fatal(err)
			}
			c.WaitOwner(id)
		}
		c.Settle()
		if check, err := c.Client().CanStop(t.Context(), "n1"); err != nil || check.BlockersTotal != 6 || check.Blockers[0].Code != api.NoOwner {
			t.Errorf("can-stop: %+v, %v; want 6 chains without a successor", check, err)
		}
		_, err := c.Client().Maintenance(t.Context(), "n1", time.Minute, "update")
		if p, ok := errors.AsType[*api.Problem](err); !ok || p.Code != api.CannotStop || len(p.Blockers) != 6 {
			t.Errorf("maintenance: %v, want %s", err, api.CannotStop)
		}
	})
}

// All services run in one zone. The second copy of an owned chain must still go to the other one.
func TestServicesCostNoZone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Zones: []string{"a", "a", "b"}, Config: func(_ int, cfg *agent.Config) {
			if cfg.Zone == "a" {
				cfg.Own = func(ctx context.Context, _ holder.Ownership) error { <-ctx.Done(); return nil }
			}
		}})
		c.Settle()
		if _, err := c.Client().PutChain(t.Context(), "room", api.Spec{Desired: new(2), Owned: new(true)}); err != nil {
			t.Fatal(err)
		}
		c.Settle()
		if room := c.View(c.WaitOwner("room")).Chain("room"); room.Holder("n3") == nil {
			t.Errorf("no copy in zone b: %+v", room.Holders)
		}
	})
}

// The leader's status must name a node whose service ignores the end of its ownership, until it
// returns. Its time must go on while nothing is written to the log.
func TestStatusOfServices(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		hang := make(chan struct{})
		c := testcluster.Start(t, testcluster.Options{Config: func(_ int, cfg *agent.Config) {
			cfg.Own = func(ctx context.Context, _ holder.Ownership) error { <-ctx.Done(); <-hang; return nil }
		}})
		statusAfter := func(d time.Duration) *api.ClusterStatus {
			c.Advance(d)
			status, err := c.Client().Status(t.Context(), client.At(api.FromLeader))
			if err != nil {
				t.Fatal(err)
			}
			return status
		}
		if _, err := c.Client().PutChain(t.Context(), "room", api.Spec{Owned: new(true)}); err != nil {
			t.Fatal(err)
		}
		c.Settle() // a hand-over needs a second copy
		old := string(c.ID(c.WaitOwner("room")))
		if _, err := c.Client().HandOver(t.Context(), "room", "", "test"); err != nil {
			t.Fatal(err)
		}
		before := statusAfter(40 * time.Second)
		close(hang)
		after := statusAfter(10 * time.Second)
		if !slices.Equal(before.Owned.Stuck, []string{old}) || len(after.Owned.Stuck) > 0 {
			t.Errorf("stuck are %v and then %v, want %s and then none", before.Owned.Stuck, after.Owned.Stuck, old)
		}
		if passed := time.Duration(after.LeaderTime - before.LeaderTime); passed < 9*time.Second {
			t.Errorf("the leader's time has advanced by %v in 10s", passed)
		}
	})
}
