package transport_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
	"github.com/holdfast-cluster/holdfast/transport"
)

// A Caller must keep its stream between calls, and replace it after ten, but not within a second. If the
// other node has closed it in the meantime, or has restarted, the next call must still succeed.
// An unused stream must be closed.
func TestCaller(t *testing.T) {
	rpcBubble(t, func(t *testing.T, _ *simnet.Net, a, b *node) {
		handle := func(ctx context.Context, _ transport.Identity, _ string, body []byte) ([]byte, error) {
			if string(body) == "refuse" {
				return nil, &transport.RPCError{Code: "refused", Detail: "no"}
			}
			return body, nil
		}
		accept := &countingListener{Listener: b.Accept(transport.KindRPC)}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- transport.ServeRPC(ctx, accept, handle) }()
		caller := transport.NewCaller(a.Mux)
		calls := func(count int, pause time.Duration, want int) {
			t.Helper()
			before := accept.streams.Load()
			for range count {
				if got, err := caller.Call(t.Context(), b.AdvertiseAddr(), "echo", []byte("x")); err != nil || string(got) != "x" {
					t.Fatalf("got %q, %v", got, err)
				}
				time.Sleep(pause) // fake time: the test runs in a synctest bubble
				synctest.Wait()
			}
			if got := int(accept.streams.Load() - before); got != want {
				t.Errorf("%d calls with pauses of %v used %d new streams, want %d", count, pause, got, want)
			}
		}
		calls(20, time.Second, 2)
		calls(30, time.Millisecond, 1)
		calls(1, 6*time.Second, 0)
		calls(3, 6*time.Second, 3) // idle for more than 5 s
		calls(1, time.Second, 1)
		b.CloseStreams(transport.KindRPC)
		calls(1, time.Second, 1)
		before := accept.streams.Load()
		_, err := caller.Call(t.Context(), b.AdvertiseAddr(), "echo", []byte("refuse"))
		if refused, ok := errors.AsType[*transport.RPCError](err); !ok || refused.Code != "refused" || accept.streams.Load() != before {
			t.Errorf("got %v, want the handler's error, without a new stream", err)
		}
		calls(1, time.Second, 1)
		began := time.Now()
		cancel()
		if err := <-ended; err != nil || time.Since(began) > 100*time.Millisecond {
			t.Errorf("the server ended after %v with an idle stream: %v", time.Since(began), err)
		}
	})
}

type countingListener struct {
	net.Listener
	streams atomic.Int32
}

func (l *countingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		l.streams.Add(1)
	}
	return conn, err
}
