package proxy_test

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/proxy"
)

// A key whose requests have used up the memory must not keep another key out.
func TestMemoryHasReserveForOtherKeys(t *testing.T) {
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(1)})
		w.proxy("path:1", proxy.Config{Pool: "p", Memory: 1 << 20})
		var calls sync.WaitGroup
		for range 40 {
			calls.Go(func() { w.ask("GET", "/a", "") })
		}
		w.pass(time.Second)
		w.want(w.ask("GET", "/a", ""), "503 too many requests")
		calls.Go(func() { w.want(w.ask("GET", "/b", ""), "200 w1 p-0 b") })
		w.pass(time.Second)
		w.worker(nil)
		calls.Wait()
		w.wantMetric("holdfast_proxy_memory_bytes 0")
	})
}

// Requests that have waited for an owner must reach it a few at a time, and none may wait for another's answer.
func TestHeldRequestsArePaced(t *testing.T) {
	const held = 200
	inWorld(t, func(w *world) {
		w.pool(api.PoolPut{Slots: new(1)})
		w.proxy("path:1", inPool())
		var calls, arrived sync.WaitGroup
		arrived.Add(held)
		for range held {
			calls.Go(func() { w.want(w.ask("POST", "/a", "x"), "200") })
		}
		w.pass(time.Second)
		var mu sync.Mutex
		perMillisecond := map[int64]int{}
		w.worker(func(http.ResponseWriter, *http.Request) {
			mu.Lock()
			perMillisecond[time.Now().UnixMilli()]++
			mu.Unlock()
			arrived.Done()
			arrived.Wait()
		})
		calls.Wait()
		for _, count := range perMillisecond {
			if count > 8 {
				t.Errorf("%d requests have arrived at once", count)
			}
		}
	})
}
