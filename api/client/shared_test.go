package client

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/resolve"
	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
)

// dialed is a connection that names the address that it stands for.
type dialed struct {
	net.Conn
	to net.Addr
}

func (d dialed) RemoteAddr() net.Addr { return d.to }

// sharing returns a client whose one name, with TLS, stands for all nodes: by their addresses, or by a round robin.
func sharing(t *testing.T, balanced bool, nodes ...ailing) (*ward, *Client) {
	w, _ := newWard(t, nodes...)
	network := simnet.New(1)
	t.Cleanup(func() { network.Close() })
	host := network.Host("all", "10.0.0.1")
	var servers []*httptest.Server
	for i := range nodes {
		listener, err := host.Listen(fmt.Sprint("10.0.0.1:", 7000+i))
		if err != nil {
			t.Fatal(err)
		}
		s := &httptest.Server{Listener: listener, Config: new(http.Server)}
		s.Config.Handler = http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
			r.URL.Host = string(rune('a' + i))
			resp, _ := w.RoundTrip(r)
			defer resp.Body.Close()
			maps.Copy(out.Header(), resp.Header)
			out.WriteHeader(resp.StatusCode)
			io.Copy(out, resp.Body)
		})
		s.StartTLS()
		t.Cleanup(s.Close)
		servers = append(servers, s)
	}
	ips := []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}[:len(nodes)]
	if balanced {
		ips = ips[:1]
	}
	names := resolve.New(func(context.Context, string) ([]string, error) { return ips, nil })
	var turn atomic.Int64
	over := servers[0].Client()
	over.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
		return names.Dial(ctx, addr, func(ctx context.Context, addr string) (net.Conn, error) {
			to, _ := net.ResolveTCPAddr("tcp", addr)
			i := int(to.IP.To4()[3]) - 1
			if balanced {
				i = int(turn.Add(1)-1) % len(nodes)
			}
			conn, err := host.Dial(ctx, servers[i].Listener.Addr().String())
			return dialed{conn, to}, err
		})
	}
	c, err := New([]string{"https://example.com"}, WithHTTPClient(over), WithRetry(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return w, c
}

// With one address for all nodes, a call leaves a failed node before its timeout, and stays with a slow one.
func TestSharedAddress(t *testing.T) {
	slow := ailing{latency: 600 * time.Millisecond, work: 2 * time.Second}
	for _, test := range []struct {
		balanced bool
		nodes    []ailing
		asked    string // "" = any
		opts     []CallOption
	}{
		{nodes: []ailing{{hangs: true}, {}, {}}, asked: "ab"},
		{nodes: []ailing{{cutOff: true}, {}, {}}, asked: "ab"},
		{nodes: []ailing{{hangs: true}, {}}, asked: "ab", opts: []CallOption{After(1, time.Millisecond)}},
		{nodes: []ailing{{work: 3 * time.Second}, {hangs: true}, {}}, asked: "a"},
		{nodes: []ailing{slow}, asked: "a"},
		{balanced: true, nodes: []ailing{slow, slow}, asked: "a"},
		{balanced: true, nodes: []ailing{{cutOff: true}, {}, {}}},
		{balanced: true, nodes: []ailing{{hangs: true}, {}, {}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, c := sharing(t, test.balanced, test.nodes...)
			ctx, cancel := context.WithTimeout(t.Context(), 4900*time.Millisecond) // commands try for 5 s
			defer cancel()
			if _, err := c.Status(ctx, test.opts...); err != nil {
				t.Errorf("%+v: %v", test, err)
			}
			if test.asked != "" {
				w.want(t, test.asked)
			}
		})
	}
}
