package testcluster_test

import (
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/worker"
)

// W16: short sessions make the workers differ by chance all the time. That is hardly ever a reason for a hand-over.
func TestW16ShortSessionsMoveLittle(t *testing.T) {
	t.Parallel()
	const tenants, sessions = 6, 300
	opts := testcluster.Options{Nodes: 1, Config: func(_ int, cfg *agent.Config) { cfg.Scorer = nil }}
	for _, how := range []api.NullString{"even", "scorer"} {
		t.Run(string(how), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := testcluster.Start(t, opts)
				var handOvers atomic.Int32
				c.CreatePool("p", api.PoolPut{OnDemand: true, Settings: &api.PoolSettings{Placement: how}})
				for range 3 {
					c.StartWorker(worker.Config{Pool: "p", Own: ownSessions(&handOvers)})
				}
				c.Advance(lease)
				rng := rand.New(rand.NewPCG(1, 2))
				for i := range tenants + sessions {
					kind := "session"
					if i < tenants {
						kind = "tenant"
					}
					if _, err := c.Client().Use(t.Context(), "p", fmt.Sprint(kind, i)); err != nil {
						t.Fatal(err)
					}
					c.Advance(time.Duration(rng.ExpFloat64() * float64(time.Second)))
				}
				if n := handOvers.Load(); n > sessions/20 {
					t.Errorf("%d sessions have caused %d hand-overs", sessions, n)
				}
			})
		})
	}
}

// ownSessions returns a service whose sessions end after about 20 seconds, and which counts its hand-overs.
func ownSessions(handOvers *atomic.Int32) holder.Own {
	return func(ctx context.Context, o holder.Ownership) error {
		var ends <-chan time.Time
		if strings.HasPrefix(o.Key, "session") {
			ends = time.After(time.Duration(15+crc32.ChecksumIEEE([]byte(o.Key))%8) * time.Second)
		}
		select {
		case <-ends:
			return worker.ErrIdle
		case <-o.Yield:
			handOvers.Add(1)
		case <-ctx.Done():
		}
		return nil
	}
}
