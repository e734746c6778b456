package resolve

import (
	"context"
	"fmt"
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

// orderKey is the context key of a function that returns which of the addresses to dial, in order.
type orderKey struct{}

func ordered(ctx context.Context, addrs []string) []string {
	if order, ok := ctx.Value(orderKey{}).(func([]string) []string); ok {
		return order(addrs)
	}
	return addrs
}

// Only returns a context in which [Cache.Dial] dials the given address. TLS still verifies the name in the URL.
func Only(ctx context.Context, addr string) context.Context {
	return context.WithValue(ctx, orderKey{}, func([]string) []string { return []string{addr} })
}

// Track returns the context for an HTTP request whose dial follows the choice, and a function that returns the
// address that the request has reached, or "".
func (c *Choice) Track(ctx context.Context) (_ context.Context, peer func() string) {
	var reached atomic.Value
	reached.Store("")
	ctx = httptrace.WithClientTrace(context.WithValue(ctx, orderKey{}, c.order), &httptrace.ClientTrace{
		ConnectDone: func(_, addr string, err error) { // a TLS handshake hangs before GotConn
			if err == nil {
				reached.CompareAndSwap("", addr)
			}
		},
		GotConn: func(got httptrace.GotConnInfo) {
			if got.Conn != nil {
				reached.Store(fmt.Sprint(got.Conn.RemoteAddr()))
			}
		},
	})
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
