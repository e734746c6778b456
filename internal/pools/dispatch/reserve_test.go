package dispatch_test

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// compute lets a server use a part of its half of a processor for a while.
func (s *server) compute(ctx context.Context, percent int, length time.Duration) {
	for ; length > 0 && sleep.For(ctx, time.Second) == nil; length -= time.Second {
		s.used.Add(int64(time.Second/2) * int64(percent) / 100)
	}
}

// renew keeps a session until ctx ends, and stores for how long its last answer was valid.
func (s *server) renew(ctx context.Context, valid *atomic.Int64) {
	in := api.SyncRequest{Process: uuid.NewString(), WaitMS: 1000}
	for ctx.Err() == nil {
		out, err := s.sync(ctx, in)
		if err != nil {
			_ = sleep.For(ctx, time.Second)
			continue
		}
		in.Session = &out.Session
		in.Revision = out.Revision
		valid.Store(out.ValidMS)
	}
}

// W20: many workers get longer leases while a server has little time to spare. A new leader keeps that up until it
// can tell.
func TestW20BusyServerStretchesLeases(t *testing.T) {
	bubble(t, 3, api.PoolPut{Slots: new(1)}, func(t *testing.T, c *testcluster.Cluster) {
		leader, node := c.WaitLeader(), follower(c)
		s := serve(t, c, node)
		var valid atomic.Int64
		var workers sync.WaitGroup
		t.Cleanup(workers.Wait)
		start := func(n int) {
			for range n {
				workers.Go(func() { s.renew(t.Context(), &valid) })
			}
		}
		check := func(what string, percent int, length time.Duration, validMS int64, finding bool) {
			t.Helper()
			s.compute(t.Context(), percent, length)
			status, err := c.Client(node).Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			found := slices.ContainsFunc(status.Findings, func(f api.Finding) bool { return f.Kind == "lease-long" })
			if valid.Load() != validMS || found != finding {
				t.Fatalf("%s: answers are valid for %d ms, with the findings %+v", what, valid.Load(), status.Findings)
			}
		}
		start(10)
		check("few workers", 90, 8*time.Second, 4300, false)
		s.compute(t.Context(), 50, 8*time.Second)
		start(200)
		check("time to spare", 50, 8*time.Second, 4300, false)
		check("none to spare", 70, 8*time.Second, 13300, true)
		s.compute(t.Context(), 10, 8*time.Second)
		c.Kill(leader)
		check("a new leader", 10, 25*time.Second, 13300, true)
		check("calm", 10, 25*time.Second, 4300, false)
	})
}
