package transport_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
	"github.com/holdfast-cluster/holdfast/transport"
)

// crowd is a server with its callers. A call with a body waits for a minute.
type crowd struct {
	t                              *testing.T
	server, member, other, unknown *node
	entered                        atomic.Int32 // calls with a body
	calls                          sync.WaitGroup
}

func withCrowd(t *testing.T, test func(t *testing.T, c *crowd)) {
	synctest.Test(t, func(t *testing.T) {
		n := simnet.New(1)
		t.Cleanup(func() { n.Close() })
		p := place{
			network: func(host string) transport.Network { return n.Host(host, "10.0.0."+host) },
			listen:  func(host string) string { return "10.0.0." + host + ":7400" },
		}
		in := func(cluster, host string) *node {
			id := identity(host)
			id.ClusterID = cluster
			return start(t, p, id, nil)
		}
		c := &crowd{t: t, server: in("c", "1"), member: in("c", "2"), other: in("c", "3"), unknown: in("", "4")}
		serveRPC(t, c.server, func(_ context.Context, _ transport.Identity, _ string, body []byte) ([]byte, error) {
			if len(body) > 0 {
				c.entered.Add(1)
				time.Sleep(time.Minute)
			}
			return nil, nil
		})
		test(t, c)
		c.calls.Wait()
	})
}

// call makes a call that must be answered at once, and keeps its stream.
func (c *crowd) call(from *node, method string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := transport.NewCaller(from.Mux).Call(ctx, c.server.AdvertiseAddr(), method, nil); err != nil {
		c.t.Error(err)
	}
}

// block starts a call that its caller gives up after 5 s.
func (c *crowd) block(from *node, method string, bytes int) {
	c.calls.Go(func() {
		ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
		defer cancel()
		transport.Call(ctx, from.Mux, c.server.AdvertiseAddr(), method, make([]byte, bytes))
	})
}

// The idle streams of a thousand nodes must not delay a call.
func TestIdleStreamsHoldNoSlot(t *testing.T) {
	withCrowd(t, func(t *testing.T, c *crowd) {
		for i := 0; i < 100 && !t.Failed(); i++ {
			for range 40 {
				c.calls.Go(func() { c.call(c.member, "lease") })
			}
			c.calls.Wait()
		}
	})
}

// Calls that wait long must delay neither other methods nor other members. Those that got no slot before their
// callers gave up must not run.
func TestLongCallsStarveNoOthers(t *testing.T) {
	withCrowd(t, func(t *testing.T, c *crowd) {
		for range 300 {
			c.block(c.member, "await", 1)
			c.block(c.unknown, "lease", 1)
		}
		time.Sleep(time.Second)
		c.call(c.member, "lease")
		c.call(c.other, "await")
		time.Sleep(2 * time.Minute)
		if got := c.entered.Load(); got != 2*256 {
			t.Errorf("%d calls have run, want 256 of each caller", got)
		}
	})
}

// Large requests must share their slots whatever their methods, and not delay small ones.
func TestLargeCallsAreBounded(t *testing.T) {
	withCrowd(t, func(t *testing.T, c *crowd) {
		for i := range 300 {
			c.block(c.member, fmt.Sprint("method", i), 32<<10)
		}
		time.Sleep(time.Second)
		c.call(c.member, "method0")
		if got := c.entered.Load(); got != 256 {
			t.Errorf("%d large calls run, want 256", got)
		}
	})
}

// The silent streams of strangers must stay bounded, keep no new node out, and close no stream of a member.
func TestStreamsOfStrangersAreBounded(t *testing.T) {
	withCrowd(t, func(t *testing.T, c *crowd) {
		dial := func(from *node) *transport.Conn {
			conn, err := from.Dial(t.Context(), transport.KindRPC, c.server.AdvertiseAddr())
			if err != nil {
				t.Fatal(err)
			}
			return conn
		}
		isOpen := func(conn *transport.Conn) bool {
			conn.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
			_, err := conn.Read(make([]byte, 1))
			return errors.Is(err, os.ErrDeadlineExceeded)
		}
		member := dial(c.member)
		var silent []*transport.Conn
		for range 1024 {
			silent = append(silent, dial(c.unknown))
		}
		c.call(c.unknown, "join")
		if isOpen(silent[0]) || !isOpen(silent[1]) || !isOpen(member) {
			t.Error("the oldest stream of a stranger must be closed, and no other")
		}
	})
}
