package relay_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/relay"
)

// channel is a caller with one HTTP/2 connection to a relay. The service behind it has Go's default limits. It
// echoes all calls but those of the key "slow", which it never reads.
type channel struct {
	t           *testing.T
	conn        *http.ClientConn
	url         string
	slow        chan struct{} // gets a value for each slow call that reaches the service
	connections atomic.Int64  // to the service
}

func newChannel(t *testing.T, secure bool) *channel {
	t.Helper()
	c := &channel{t: t, slow: make(chan struct{}, 1000)}
	var protocols http.Protocols
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	service := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(api.HeaderKey) == "slow" {
			c.slow <- struct{}{}
			<-r.Context().Done()
			return
		}
		io.Copy(w, r.Body)
	}))
	service.Config.Protocols = &protocols
	service.Start()
	t.Cleanup(service.Close)

	log := slog.New(slog.DiscardHandler)
	front := httptest.NewUnstartedServer(nil)
	front.Config = relay.NewServer(relay.New(relay.Config{
		Transport: relay.NewTransport(func(ctx context.Context, network, address string) (net.Conn, error) {
			c.connections.Add(1)
			return new(net.Dialer).DialContext(ctx, network, address)
		}, nil),
		Rewrite: func(out, _ *http.Request) {
			out.URL.Scheme = "http"
			out.URL.Host = service.Listener.Addr().String()
		},
		Fail: func(w http.ResponseWriter, r *http.Request, err error) {
			relay.Error(w, r, http.StatusBadGateway, err.Error())
		},
		Logger: log,
	}), log)
	front.EnableHTTP2 = true
	if secure {
		front.StartTLS()
	} else {
		front.Start()
	}
	t.Cleanup(front.Close)

	c.url = front.URL
	caller := &http.Transport{Protocols: &protocols}
	caller.TLSClientConfig = front.Client().Transport.(*http.Transport).TLSClientConfig
	scheme, address, _ := strings.Cut(front.URL, "://")
	var err error
	c.conn, err = caller.NewClientConn(t.Context(), scheme, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.conn.Close() })
	return c
}

// call returns the length of the answer to a call.
func (c *channel) call(key string, body []byte) (int64, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	r, _ := http.NewRequestWithContext(ctx, http.MethodPost, c.url, bytes.NewReader(body))
	r.Header.Set("Content-Type", "application/grpc")
	r.Header.Set(api.HeaderKey, key)
	resp, err := c.conn.RoundTrip(r)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	return io.Copy(io.Discard, resp.Body)
}

func (c *channel) wantEcho(key string, size int) {
	c.t.Helper()
	if n, err := c.call(key, make([]byte, size)); n != int64(size) || err != nil {
		c.t.Fatalf("key %s got %d of %d bytes: %v", key, n, size, err)
	}
}

// Neither unread uploads nor open streams of one key may hold up the call of another, before or behind the relay.
func TestKeysShareNoLimit(t *testing.T) {
	for _, load := range []struct {
		calls, size int
		secure      bool
	}{{1, 4 << 20, false}, {20, 4 << 20, true}, {600, 5, false}} {
		t.Run(fmt.Sprint(load), func(t *testing.T) {
			var calls sync.WaitGroup
			t.Cleanup(calls.Wait)
			c := newChannel(t, load.secure)
			c.wantEcho("first", 5) // the caller now knows the limits
			body := make([]byte, load.size)
			for range load.calls {
				calls.Go(func() { c.call("slow", body) })
				select {
				case <-c.slow:
				case <-time.After(time.Minute):
					t.Fatal("a call has not reached the service")
				}
			}
			c.wantEcho("well", 8<<20) // it takes long enough for the uploads to fill their windows
		})
	}
}

// Keys that call one after the other must not get a connection each.
func TestKeysReuseConnections(t *testing.T) {
	const keys = 100
	c := newChannel(t, false)
	for i := range keys {
		c.wantEcho(fmt.Sprint("key-", i), 5)
	}
	if n := c.connections.Load(); n > keys/2 { // one, unless the machine pauses until it is closed as idle
		t.Errorf("%d connections for %d keys", n, keys)
	}
}
