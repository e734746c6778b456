package proxy_test

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/proxy"
	"github.com/holdfast-cluster/holdfast/worker"
)

const (
	badKey      = "502 the service for this key cannot start: check the key; the workers' logs say why\n"
	cannotStart = "503 the service for this key cannot start; the workers' logs say why\n"
)

// failingWhile makes a worker fail at once at each chain, while broken is set.
func failingWhile(broken *atomic.Bool) func(*worker.Config) {
	return func(cfg *worker.Config) {
		cfg.Own = func(ctx context.Context, o worker.Ownership) error {
			if broken.Load() {
				return errors.New("a secret")
			}
			return own(ctx, o)
		}
	}
}

// W21: each caller of a bad key is told so within seconds, its chain goes away, and the key works as soon as its
// tenant exists.
func TestBadKey(t *testing.T) {
	for workers := 1; workers <= 2; workers++ {
		inWorld(t, func(w *world) {
			var broken atomic.Bool
			broken.Store(true)
			w.pool(api.PoolPut{OnDemand: true})
			for range workers {
				w.worker(nil, failingWhile(&broken))
			}
			w.proxy("path:1", proxy.Config{Pool: "p"})
			for range 3 {
				w.within(5*time.Second, func() { w.want(w.ask("POST", "/typo", "x"), badKey) })
			}
			pool, err := w.admin.Pool(w.Context(), "p")
			w.must(err)
			if pool.Chains != 0 {
				w.Errorf("%d chains are left", pool.Chains)
			}
			broken.Store(false)
			w.within(2*time.Second, func() { w.want(w.ask("GET", "/typo", ""), "200 w") })
		})
	}
}

// The caller of a fixed chain that cannot start is told so after its wait. The chain stays, and is no outage
// of its pool.
func TestBadSlot(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(4)})
		w.worker(nil, func(cfg *worker.Config) {
			cfg.Own = func(ctx context.Context, o worker.Ownership) error {
				if o.Chain == "p-0" { // that of the key "a"
					return errors.New("a secret")
				}
				return own(ctx, o)
			}
		})
		w.proxy("path:1", proxy.Config{Pool: "p"})
		w.pass(40 * time.Second)
		w.want(w.ask("GET", "/a", ""), cannotStart)
		status, err := w.admin.Status(w.Context())
		w.must(err)
		kinds := map[string]bool{}
		for _, f := range status.Findings {
			kinds[f.Kind] = true
		}
		if kinds["pool-vacant"] || !kinds["pool-failing"] {
			w.Errorf("the findings are %v", kinds)
		}
	})
}

// A request waits for an owner that says that its service cannot start. If that is in vain, it learns the cause.
func TestOwnerCannotStart(t *testing.T) {
	for fault, want := range map[time.Duration]string{10 * time.Second: "200 repaired", time.Hour: cannotStart} {
		inWorld(t, func(w *world) {
			w.pool(api.PoolPut{Slots: new(1)})
			repaired := time.Now().Add(fault)
			w.worker(func(out http.ResponseWriter, _ *http.Request) {
				if time.Now().After(repaired) {
					_, _ = out.Write([]byte("repaired"))
					return
				}
				out.Header().Set(api.HeaderCannotStart, "true")
				out.WriteHeader(http.StatusMisdirectedRequest)
			})
			w.proxy("path:1", proxy.Config{Pool: "p"})
			w.want(w.ask("GET", "/a", ""), want)
		})
	}
}
