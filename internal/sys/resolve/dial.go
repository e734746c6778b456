package resolve

import (
	"context"
	"net"
	"time"
)

// nextAfter is how long an address has for itself before the next one is dialed, too.
const nextAfter = 250 * time.Millisecond

// DialFunc opens a stream to "ip:port".
type DialFunc func(ctx context.Context, addr string) (net.Conn, error)

// Dial opens a stream to "host:port", at the first address of [Cache.Lookup] that accepts it.
func (c *Cache) Dial(ctx context.Context, addr string, dial DialFunc) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || !IsName(host) {
		return dialChosen(ctx, []string{addr}, dial)
	}
	ips, err := c.Lookup(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err} // as net.Dialer does: nothing was sent
	}
	for i, ip := range ips {
		ips[i] = net.JoinHostPort(ip, port)
	}
	return dialChosen(ctx, ips, dial)
}

// dialAny dials the first address, and the others if that fails or takes long. If all fail, it returns the
// error of the first.
func dialAny(ctx context.Context, addrs []string, dial DialFunc) (net.Conn, error) {
	if len(addrs) == 1 {
		return dial(ctx, addrs[0])
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	failed, others := make(chan struct{}), make(chan net.Conn, 1)
	go func() {
		defer close(others)
		timer := time.NewTimer(nextAfter)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-failed:
		case <-ctx.Done():
			return
		}
		if conn, err := dialAny(ctx, addrs[1:], dial); err == nil {
			others <- conn
			cancel()
		}
	}()
	conn, err := dial(ctx, addrs[0])
	if err == nil {
		cancel()
	} else {
		close(failed)
	}
	switch other := <-others; {
	case other != nil && err != nil:
		return other, nil
	case other != nil:
		other.Close()
	}
	return conn, err
}

// Dialer returns a function for [net/http.Transport.DialContext] that has a cache of its own. timeout
// limits the lookup and the dial together.
func Dialer(timeout time.Duration) func(ctx context.Context, network, addr string) (net.Conn, error) {
	c := New(func(ctx context.Context, host string) ([]string, error) {
		return net.DefaultResolver.LookupHost(ctx, host)
	})
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return c.Dial(ctx, addr, func(ctx context.Context, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, addr)
		})
	}
}
