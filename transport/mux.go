package transport

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Limits of the port.
const (
	defaultTimeout = 5 * time.Second // for a dial with its handshake, and for an accepted handshake
	handshakesMax  = 1024            // unfinished accepted handshakes; beyond that, the oldest is closed
	acceptQueueMax = 1024            // accepted streams of one kind that wait for Accept
	bindAttempts   = 16              // with port 0: attempts to find a port that is free for TCP and UDP
)

// ErrUnsecured marks the error of a stream for which a function of [Wrap] failed, as in a failed TLS
// handshake.
var ErrUnsecured = errors.New("cannot secure the stream")

// Wrap adds a layer such as TLS below the handshake. Either function may be nil. They
// share the timeout of the handshake.
type Wrap struct {
	ServerConn func(net.Conn) (net.Conn, error)
	ClientConn func(conn net.Conn, addr string) (net.Conn, error)
}

// Config configures a Mux.
type Config struct {
	// Network is the network to use. Default: System().
	Network Network
	// Listen is the address of the node port, "host:port". Port 0 chooses a free port.
	Listen string
	// Advertise is the address at which other nodes reach this one. Default: the bound
	// address. It is required if Listen has no specific host (0.0.0.0, ::, or none).
	// Port 0 means the bound port.
	Advertise string
	// Identity returns this node's current identity. Required. All functions of Config
	// are called concurrently and must not block.
	Identity func() Identity
	// Admit decides about each incoming stream after the built-in checks of version,
	// cluster and instance. It returns nil to accept. Default: accept all.
	Admit func(kind Kind, peer Identity) *Refused
	// Vet decides about each incoming stream before the built-in checks. It returns nil
	// to continue with them. Default: always continue.
	Vet func(peer Identity) *Refused
	// OnDialRefused is called when another node refuses a stream. Optional.
	OnDialRefused func(r *Refused)
	// OnDialFailed is called when a dial to an instance fails, unless it was canceled.
	// Optional.
	OnDialFailed func(to Target)
	// OnPeer is called with the address that a peer advertises in a handshake, even if the
	// stream is refused, unless it belongs to another cluster. Older releases advertise none.
	// Optional.
	OnPeer func(peer Identity, addr string)
	// OnStream is called after each handshake with a node of the same cluster. Optional.
	OnStream func(Met)
	// Contested reports whether this node's address may have belonged to another node, so that peers may dial it
	// by mistake. While it returns true, Raft and pull streams are refused unless they name the instance that they
	// are meant for. Older releases name none. Default: never.
	Contested func() bool
	// Wrap adds TLS. Default: plain text.
	Wrap Wrap
	// OnAcceptError is called with the remote address for each incoming stream that is
	// not accepted, and with the port's own address for errors of the port. Optional.
	OnAcceptError func(addr string, err error)
	// Timeout limits a dial including its handshake, and the handshake of an accepted
	// stream. Default: 5 s.
	Timeout time.Duration
}

// validate sets the defaults and checks the configuration.
func (c *Config) validate() error {
	if c.Network == nil {
		c.Network = System()
	}
	if c.Identity == nil {
		return errors.New("transport: Config.Identity is missing")
	}
	if c.Timeout == 0 {
		c.Timeout = defaultTimeout
	}
	if c.Timeout < 0 {
		return fmt.Errorf("transport: Config.Timeout %s is negative", c.Timeout)
	}
	if c.Vet == nil {
		c.Vet = func(Identity) *Refused { return nil }
	}
	if c.OnDialRefused == nil {
		c.OnDialRefused = func(*Refused) {}
	}
	if c.OnDialFailed == nil {
		c.OnDialFailed = func(Target) {}
	}
	if c.OnPeer == nil {
		c.OnPeer = func(Identity, string) {}
	}
	if c.OnStream == nil {
		c.OnStream = func(Met) {}
	}
	if c.Contested == nil {
		c.Contested = func() bool { return false }
	}
	if c.OnAcceptError == nil {
		c.OnAcceptError = func(string, error) {}
	}
	host, _, err := net.SplitHostPort(c.Listen)
	if err != nil {
		return fmt.Errorf("listen address %q is not host:port: %w", c.Listen, err)
	}
	if c.Advertise == "" {
		if isUnspecifiedHost(host) {
			return fmt.Errorf("listen address %q is not an address that others can reach: set the advertise address", c.Listen)
		}
		return nil
	}
	host, _, err = net.SplitHostPort(c.Advertise)
	if err != nil {
		return fmt.Errorf("advertise address %q is not host:port: %w", c.Advertise, err)
	}
	if isUnspecifiedHost(host) {
		return fmt.Errorf("advertise address %q is not an address that others can reach: use a host name or IP address", c.Advertise)
	}
	return nil
}

func isUnspecifiedHost(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "" || err == nil && ip.IsUnspecified()
}

// Mux is a node's port. It accepts streams and distributes them by kind, and it dials
// other nodes. It tracks each stream until the stream is closed.
type Mux struct {
	cfg            Config
	processID      string
	lifetimeCtx    context.Context // canceled by Close
	cancelLifetime context.CancelFunc
	handshakeGroup sync.WaitGroup // the goroutines that run incoming handshakes

	certRejections atomic.Uint64

	mu                sync.Mutex
	tcp               net.Listener
	udp               net.PacketConn
	advertiseAddr     string
	started           bool
	listeners         map[Kind]*listener
	streams           map[net.Conn]streamInfo // open streams by their network connection
	pendingDials      map[*pendingDial]bool
	pendingHandshakes []net.Conn // accepted with an unfinished handshake, oldest first
}

// New checks the configuration and returns a Mux that is not bound.
func New(cfg Config) (*Mux, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	done, end := context.WithCancel(context.Background())
	return &Mux{
		cfg:            cfg,
		processID:      rand.Text(),
		lifetimeCtx:    done,
		cancelLifetime: end,
		listeners:      make(map[Kind]*listener),
		pendingDials:   make(map[*pendingDial]bool),
		streams:        make(map[net.Conn]streamInfo),
	}, nil
}

// Bind binds TCP and UDP on the listen address. After that, AdvertiseAddr, PacketConn and
// Dial work, and Run can accept streams. Without Run, the caller must call Close.
func (m *Mux) Bind() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lifetimeCtx.Err() != nil {
		return fmt.Errorf("bind %s: %w", m.cfg.Listen, net.ErrClosed)
	}
	if m.tcp != nil {
		return fmt.Errorf("bind %s: already bound", m.cfg.Listen)
	}
	tcp, udp, err := bindTCPAndUDP(m.cfg.Network, m.cfg.Listen)
	if err != nil {
		return err
	}
	bound := tcp.Addr().String()
	m.advertiseAddr = bound
	if m.cfg.Advertise != "" {
		host, port, _ := net.SplitHostPort(m.cfg.Advertise) // validate has checked it
		if port == "0" || port == "" {
			_, port, _ = net.SplitHostPort(bound)
		}
		m.advertiseAddr = net.JoinHostPort(host, port)
	}
	m.tcp, m.udp = tcp, udp
	return nil
}

// bindTCPAndUDP binds TCP and UDP on the same port. With port 0, it retries if UDP is in use
// on the chosen port.
func bindTCPAndUDP(network Network, addr string) (net.Listener, net.PacketConn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, nil, fmt.Errorf("listen address %q is not host:port: %w", addr, err)
	}
	for attempt := 1; ; attempt++ {
		tcp, err := network.Listen(addr)
		if err != nil {
			return nil, nil, bindError("TCP", addr, err)
		}
		_, got, err := net.SplitHostPort(tcp.Addr().String())
		if err != nil {
			tcp.Close()
			return nil, nil, bindError("TCP", addr, err)
		}
		udp, err := network.ListenPacket(net.JoinHostPort(host, got))
		if err == nil {
			return tcp, udp, nil
		}
		tcp.Close()
		retry := port == "0" && errors.Is(err, syscall.EADDRINUSE) && attempt < bindAttempts
		if !retry {
			return nil, nil, bindError("UDP", net.JoinHostPort(host, got), err)
		}
	}
}

func bindError(proto, addr string, err error) error {
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%s address %s is in use: stop the other process, or listen on another address: %w", proto, addr, err)
	}
	return fmt.Errorf("bind %s address %s: %w", proto, addr, err)
}

// AdvertiseAddr returns the advertised address, or "" before Bind.
func (m *Mux) AdvertiseAddr() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.advertiseAddr
}

// PacketConn returns the UDP socket, or nil before Bind. The Mux closes it on shutdown.
func (m *Mux) PacketConn() net.PacketConn {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.udp
}

// SendPacket sends one packet to "host:port". It resolves a host name each time.
func (m *Mux) SendPacket(ctx context.Context, b []byte, addr string) error {
	udp := m.PacketConn()
	if udp == nil {
		return fmt.Errorf("packet to %s: port not bound", addr)
	}
	ap, err := netip.ParseAddrPort(addr)
	if err != nil {
		all, err := m.cfg.Network.Resolve(ctx, addr)
		if err != nil {
			return fmt.Errorf("packet to %s: %w", addr, err)
		}
		if len(all) == 0 {
			return fmt.Errorf("packet to %s: no address found", addr)
		}
		if ap, err = netip.ParseAddrPort(all[0]); err != nil {
			return fmt.Errorf("packet to %s: %w", addr, err)
		}
	}
	if _, err := udp.WriteTo(b, net.UDPAddrFromAddrPort(ap)); err != nil {
		return fmt.Errorf("packet to %s: %w", addr, err)
	}
	return nil
}

// identity returns this node's current identity.
func (m *Mux) identity() Identity {
	id := m.cfg.Identity()
	if id.Process == "" {
		id.Process = m.processID
	}
	return id
}
