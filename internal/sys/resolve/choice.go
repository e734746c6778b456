package resolve

import (
	"context"
	"fmt"
	"net"
	"net/http/httptrace"
	"slices"
	"sync"
	"sync/atomic"
)

// failedMax is how many failed addresses a Choice remembers.
const failedMax = 64

// Choice orders the addresses of a name for one client. The kernel of a hung server still accepts connections, so
// only the client can tell which address to avoid. Addresses are "ip:port". The zero value is ready to use.
type Choice struct {
	mu     sync.Mutex
	known  []string // of the last dial
	failed []string // the latest failure is last
}

// dialHooks connect a request with its dial. Both fields are required.
type dialHooks struct {
	order     func(addrs []string) []string // returns which of the addresses to dial, in order
	connected func(net.Conn)
}

// hooksKey is the context key of the dialHooks.
type hooksKey struct{}

// dialChosen is dialAny with the hooks of the context, if it has any.
func dialChosen(ctx context.Context, addrs []string, dial DialFunc) (net.Conn, error) {
	hooks, ok := ctx.Value(hooksKey{}).(dialHooks)
	if !ok {
		return dialAny(ctx, addrs, dial)
	}
	conn, err := dialAny(ctx, hooks.order(addrs), dial)
	if err == nil {
		hooks.connected(conn)
	}
	return conn, err
}

// Only returns a context in which [Cache.Dial] dials the given address. TLS still verifies the name in the URL.
func Only(ctx context.Context, addr string) context.Context {
	return context.WithValue(ctx, hooksKey{}, dialHooks{
		order:     func([]string) []string { return []string{addr} },
		connected: func(net.Conn) {},
	})
}

// Track returns the context for an HTTP request whose dial follows the choice, and a function that returns the
// address that the request has reached, or "".
//
// Only a trace shows which idle connection a request takes. But a user's transport may add a trace of its own to all
// requests, and package httptrace would write our hooks into that shared value. So the context gets a trace only once
// a dial has shown that the transport uses [Cache.Dial].
func (c *Choice) Track(ctx context.Context) (_ context.Context, peer func() string) {
	var reached atomic.Value
	reached.Store("")
	ctx = context.WithValue(ctx, hooksKey{}, dialHooks{
		order: c.order,
		connected: func(conn net.Conn) { // a TLS handshake hangs before GotConn
			reached.CompareAndSwap("", fmt.Sprint(conn.RemoteAddr()))
		},
	})
	if len(c.Known()) > 0 {
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
			if got.Conn != nil {
				reached.Store(fmt.Sprint(got.Conn.RemoteAddr()))
			}
		}})
	}
	return ctx, func() string { return fmt.Sprint(reached.Load()) }
}

func (c *Choice) order(addrs []string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	slices.SortStableFunc(addrs, func(a, b string) int { return slices.Index(c.failed, a) - slices.Index(c.failed, b) })
	c.known = addrs
	return addrs
}

// Known returns the addresses of the last dial, which the caller must not change. With a foreign dialer, it has none.
func (c *Choice) Known() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.known
}

// Avoid makes later dials try an address last.
func (c *Choice) Avoid(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	others := slices.DeleteFunc(c.failed, func(a string) bool { return a == addr })
	c.failed = slices.Concat(others[max(len(others)+1-failedMax, 0):], []string{addr})
}
