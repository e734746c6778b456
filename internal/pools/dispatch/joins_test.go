package dispatch_test

import (
	"errors"
	"testing"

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
