package proxy_test

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/proxy"
)

// The window of a gRPC call counts while an upload may fill it, so fewer uploads than small calls may wait.
func TestWindowsCount(t *testing.T) {
	for size, fit := range map[int]bool{5: true, 256 << 10: false} {
		inWorld(t, func(w *world) {
			w.pool(api.PoolPut{Slots: new(1)})
			w.proxy("path:1", proxy.Config{Pool: "p", Memory: 2 << 20})
			caller := w.transport(w.net.Host("grpc", "10.0.2.9"))
			caller.Protocols = new(http.Protocols)
			caller.Protocols.SetUnencryptedHTTP2(true)
			defer caller.CloseIdleConnections()
			var calls sync.WaitGroup
			for range 30 {
				calls.Go(func() {
					body := io.MultiReader(strings.NewReader(strings.Repeat("x", size)))
					r, _ := http.NewRequestWithContext(w.Context(), http.MethodPost, "http://"+proxyAddress+"/a", body)
					r.Header.Set("Content-Type", "application/grpc")
					if resp, err := caller.RoundTrip(r); err == nil {
						resp.Body.Close()
					}
				})
				w.pass(10 * time.Millisecond)
			}
			if got := w.ask("GET", "/a", ""); strings.Contains(got, "too many requests") == fit {
				w.Errorf("after calls of %d bytes, a request gets %q", size, got)
			}
			calls.Wait()
			w.pass(time.Second)
			w.wantMetric("holdfast_proxy_memory_bytes 0")
		})
	}
}
