package transport

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"
)

// resolvedAddrsMax limits how many IP addresses Resolve returns for one host name.
const resolvedAddrsMax = 64

// Network is the machine's network, or a simulated one in tests. All addresses have the
// form "host:port".
type Network interface {
	// Listen opens a TCP listener. Port 0 chooses a free port.
	Listen(addr string) (net.Listener, error)
	// ListenPacket opens a UDP socket. Port 0 chooses a free port.
	ListenPacket(addr string) (net.PacketConn, error)
	// Dial opens a TCP stream.
	Dial(ctx context.Context, addr string) (net.Conn, error)
	// Resolve resolves the host of addr. It returns sorted addresses with the same port.
	Resolve(ctx context.Context, addr string) ([]string, error)
}

// System returns the machine's network. TCP keepalive detects a vanished peer within about
// half a minute.
func System() Network { return systemNetwork{} }

type systemNetwork struct{}

// keepAliveConfig returns settings that detect a dead peer after 10 s + 4 × 5 s.
func keepAliveConfig() net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: 10 * time.Second, Interval: 5 * time.Second, Count: 4}
}

// Listen implements Network.
func (systemNetwork) Listen(addr string) (net.Listener, error) {
	lc := net.ListenConfig{KeepAliveConfig: keepAliveConfig()}
	ln, err := lc.Listen(context.Background(), "tcp", addr)
	if err != nil {
		return nil, err
	}
	return ln, nil
}

// ListenPacket implements Network.
func (systemNetwork) ListenPacket(addr string) (net.PacketConn, error) {
	return net.ListenPacket("udp", addr)
}

// Dial implements Network.
func (systemNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	d := net.Dialer{KeepAliveConfig: keepAliveConfig()}
	c, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	if tcp, ok := c.(*net.TCPConn); ok {
		// This is Go's default, but raft's latency depends on it.
		if err := tcp.SetNoDelay(true); err != nil {
			c.Close()
			return nil, err
		}
	}
	return c, nil
}

// Resolve implements Network with the machine's resolver.
func (systemNetwork) Resolve(ctx context.Context, addr string) ([]string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, fmt.Errorf("address %q is not host:port: %w", addr, err)
	}
	ips, err := net.DefaultResolver.LookupHost(ctx, host)
	if err != nil {
		return nil, err
	}
	ips = ips[:min(len(ips), resolvedAddrsMax)]
	slices.Sort(ips)
	out := make([]string, 0, len(ips))
	for _, ip := range slices.Compact(ips) {
		out = append(out, net.JoinHostPort(ip, port))
	}
	return out, nil
}
