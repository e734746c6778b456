package dispatch_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/google/uuid"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/pools/dispatch"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// W20: full servers refuse the workers of a large pool with a time to return, but not those of a small one. Those
// that have joined are still renewed.
func TestW20FullServers(t *testing.T) {
	bubble(t, 1, api.PoolPut{}, func(t *testing.T, c *testcluster.Cluster) {
		if _, err := c.Client().PutPool(t.Context(), "small", api.PoolPut{}); err != nil {
			t.Fatal(err)
		}
		s := serve(t, c, 1)
		workers := joinAll(t, s.sync, 8)
		s.full.Store(true)
		_, err := s.sync(t.Context(), api.SyncRequest{Process: uuid.NewString()})
		if refused, ok := errors.AsType[*dispatch.TooManyJoins](err); !ok || refused.RetryAfter <= 0 {
			t.Errorf("a worker of the large pool gets %v", err)
		}
		if _, err := s.Sync(t.Context(), "small", &api.SyncRequest{Process: uuid.NewString()}); err != nil {
			t.Errorf("a worker of the small pool gets %v", err)
		}
		if a := workers[0].must(api.SyncRequest{}); a.ValidMS == 0 {
			t.Errorf("a renewal gets %+v", a)
		}
	})
}

// A worker often starts before its pool exists. If the pool is created while the leader confirms the refusal, the
// worker joins with that same request. A refusal that stays true is not sent to the leader again.
func TestJoinWhilePoolIsCreated(t *testing.T) {
	bubble(t, 1, api.PoolPut{}, func(t *testing.T, c *testcluster.Cluster) {
		s := serve(t, c, 1)
		in := &api.SyncRequest{Process: uuid.NewString()}
		_, err := s.Sync(t.Context(), "late", in)
		if calls, _ := s.sent(); codeOf(err) != api.UnknownPool || calls != 1 {
			t.Errorf("without the pool, after %d calls to the leader: %v", calls, err)
		}

		joined := make(chan error, 1)
		go func() {
			_, err := s.Sync(t.Context(), "late", in)
			joined <- err
		}()
		synctest.Wait() // the leader has found no pool, and waits to confirm its term
		c.CreatePool("late", api.PoolPut{})
		if err := <-joined; err != nil {
			t.Errorf("while the pool is created: %v", err)
		}
		if n := c.View(1).MembersOf("late").Workers.Len(); n != 1 {
			t.Errorf("the pool has %d workers, want 1", n)
		}
	})
}
