package server

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

func from(address string) *exchange {
	r := httptest.NewRequest(http.MethodGet, "/v1/chains", http.NoBody)
	r.RemoteAddr = address
	return &exchange{r: r}
}

// W20: of a flood of lists, only a few compute at once, and another client waits for no more than a few of them.
func TestGateIsFair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const takes = 10 * time.Millisecond
		g := newGate(nil)
		ctx, stop := context.WithCancel(t.Context())
		var flood sync.WaitGroup
		var inside atomic.Int64
		for range 100 * cap(g.places) {
			flood.Go(func() {
				if leave := g.enter(ctx, from("10.0.0.1:1")); leave != nil {
					if n := inside.Add(1); n > int64(cap(g.places)) {
						t.Errorf("%d compute at once", n)
					}
					time.Sleep(takes) // it computes
					inside.Add(-1)
					leave()
				}
			})
		}
		time.Sleep(takes / 2) // all places are taken
		began := time.Now()
		g.enter(ctx, from("10.0.0.2:1"))()
		if waited := time.Since(began); waited > takes {
			t.Errorf("another client has waited for %v", waited)
		}
		stop()
		flood.Wait()
	})
}

// A request that waits for something must not keep its place.
func TestGateOutlastsHangingRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, began := newGate(nil), time.Now()
		for range cap(g.places) + 1 {
			t.Cleanup(g.enter(t.Context(), from("10.0.0.1:1")))
		}
		if waited := time.Since(began); waited != gateHoldMax {
			t.Errorf("the last one has waited for %v", waited)
		}
	})
}

// Lists that end while they wait must not all be computed at that moment.
func TestEndedListsAreNotComputed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s := newBackend(t).serve("n1")
		for range cap(s.gate.places) {
			t.Cleanup(s.gate.enter(t.Context(), from("10.0.0.1:1")))
		}
		ctx, cancel := context.WithTimeout(t.Context(), gateHoldMax/2)
		defer cancel()
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/v1/chains", http.NoBody))
		refusedWith(t, w, api.Overloaded, "")
	})
}

// W20: while renewals are late, a flood of writes is slowed down and then refused, but the operator can still see
// the status and change settings.
func TestClientsWaitForRenewals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var late atomic.Int64
		_, s := newBackend(t).serve("n1", func(c *Config) {
			c.RenewalsLate = func() time.Duration { return time.Duration(late.Load()) }
		})
		flood := func() (refused int64) {
			var all sync.WaitGroup
			var count atomic.Int64
			for range 20 * cap(s.gate.places) {
				all.Go(func() {
					w := ask(t, s, http.MethodPut, "/v1/chains/c", `{"spec":{"desired":1}}`)
					if w.Header().Get(api.HeaderCode) == string(api.Overloaded) {
						count.Add(1)
					}
				})
			}
			synctest.Wait()
			began := time.Now()
			into[api.ClusterStatus](t, ask(t, s, http.MethodGet, "/v1/status", ""), http.StatusOK)
			into[api.Config](t, ask(t, s, http.MethodPatch, "/v1/config", `{"cooldown":"10s"}`), http.StatusOK)
			if waited := time.Since(began); waited > 0 {
				t.Errorf("the operator has waited for %v", waited)
			}
			all.Wait()
			return count.Load()
		}
		if refused := flood(); refused > 0 {
			t.Errorf("%d writes were refused while renewals were on time", refused)
		}
		late.Store(int64(3 * time.Second))
		if refused := flood(); refused == 0 || refused == int64(20*cap(s.gate.places)) {
			t.Errorf("%d writes were refused while renewals were late, want some", refused)
		}
		time.Sleep(time.Second) // the last pause
	})
}
