package simnet

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/transport"
)

const (
	defaultDelay = time.Millisecond      // one way, between two hosts
	selfDelay    = 50 * time.Microsecond // within a host; with zero, a busy loop would stop fake time
	delayMin     = time.Microsecond

	portFirst = 20000 // first automatically assigned port
	portLast  = 65535
)

// link is one direction between two hosts, identified by name.
type link struct{ from, to string }

// Net is a simulated network. Its methods may be called from any goroutine. Methods that
// take host names panic if a host does not exist, because a misspelled fault would make a
// test meaningless.
type Net struct {
	mu     sync.Mutex
	rng    *rand.Rand
	closed bool
	hosts  map[string]*host // by name
	byIP   map[string]*host
	names  map[string][]string // extra DNS names
	outage Outage
	cut    map[link]bool
	delay  map[link]time.Duration
	loss   map[link]float64
	limits map[link]*bandwidth
	conns  []*conn // open ends in the order of creation
	topo   signal  // signals changes of links or hosts
}

// New returns a network without hosts. The seed determines which packets are lost.
func New(seed int64) *Net {
	return &Net{
		rng:    rand.New(rand.NewPCG(uint64(seed), 0)),
		hosts:  make(map[string]*host),
		byIP:   make(map[string]*host),
		names:  make(map[string][]string),
		cut:    make(map[link]bool),
		delay:  make(map[link]time.Duration),
		loss:   make(map[link]float64),
		limits: make(map[link]*bandwidth),
	}
}

// host is one machine.
type host struct {
	net      *Net
	name, ip string
	down     bool
	flaw     Flaw
	nextPort int
	tcp      map[int]*listener
	udp      map[int]*packetConn
	known    map[string]string // its hosts file
}

// Host returns the network as seen by a host. The first call with a name creates the host.
// Name and IP address must be unique. The name also resolves like a DNS name.
func (n *Net) Host(name, ip string) transport.Network {
	n.mu.Lock()
	defer n.mu.Unlock()
	if h := n.hosts[name]; h != nil {
		if h.ip != ip {
			panic(fmt.Sprintf("simnet: host %q has address %s, not %s", name, h.ip, ip))
		}
		return h
	}
	if h := n.byIP[ip]; h != nil || net.ParseIP(ip) == nil {
		panic(fmt.Sprintf("simnet: host %q: %q is not an IP address, or taken", name, ip))
	}
	h := &host{
		net: n, name: name, ip: ip, nextPort: portFirst,
		tcp: make(map[int]*listener), udp: make(map[int]*packetConn), known: make(map[string]string),
	}
	n.hosts[name], n.byIP[ip] = h, h
	return h
}

// Move gives a host another IP address, as DHCP does at a restart. Nothing may listen on the
// host. If another host has the address, that one loses it, and must be moved before it is used.
// The old address answers nothing until a host gets it.
func (n *Net) Move(name, ip string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.named(name)
	if net.ParseIP(ip) == nil {
		panic(fmt.Sprintf("simnet: host %q: %q is not an IP address", name, ip))
	}
	for _, changed := range []*host{h, n.byIP[ip]} {
		if changed != nil && len(changed.tcp)+len(changed.udp) > 0 {
			panic(fmt.Sprintf("simnet: host %q cannot move to %s while host %q listens", name, ip, changed.name))
		}
	}
	if n.byIP[h.ip] == h {
		delete(n.byIP, h.ip)
	}
	h.ip, n.byIP[ip] = ip, h
	n.topo.wake()
}

// DNS sets the IP addresses of a name for all hosts. Without addresses, the name does not
// resolve.
func (n *Net) DNS(name string, ips ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.names[name] = slices.Clone(ips)
}

// Close closes the network: all listeners, connections and blocked calls fail with
// net.ErrClosed.
func (n *Net) Close() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closed = true
	for _, h := range n.sortedHosts() {
		h.closeAll()
	}
	for _, c := range slices.Clone(n.conns) {
		c.close()
	}
	n.topo.wake()
	return nil
}

// sortedHosts returns the hosts by name.
func (n *Net) sortedHosts() []*host {
	out := make([]*host, 0, len(n.hosts))
	for _, h := range n.hosts {
		out = append(out, h)
	}
	slices.SortFunc(out, func(a, b *host) int {
		if a.name < b.name {
			return -1
		}
		return 1
	})
	return out
}

// closeAll closes the host's listeners and sockets.
func (h *host) closeAll() {
	for _, l := range h.tcp {
		l.close()
	}
	for _, p := range h.udp {
		p.close()
	}
}

// named returns the host with that name, or panics.
func (n *Net) named(name string) *host {
	h := n.hosts[name]
	if h == nil {
		panic(fmt.Sprintf("simnet: no host %q", name))
	}
	return h
}

// isCut reports whether the link from a to b is cut.
func (n *Net) isCut(a, b *host) bool { return n.cut[link{a.name, b.name}] }

// delayOf returns the delay from a to b.
func (n *Net) delayOf(a, b *host) time.Duration {
	if d, ok := n.delay[link{a.name, b.name}]; ok {
		return d
	}
	if a == b {
		return selfDelay
	}
	return defaultDelay
}

// freePort returns a port of the host that is free for both TCP and UDP.
func (h *host) freePort() (int, error) {
	for range portLast - portFirst + 1 {
		p := h.nextPort
		if h.nextPort++; h.nextPort > portLast {
			h.nextPort = portFirst
		}
		if h.tcp[p] == nil && h.udp[p] == nil {
			return p, nil
		}
	}
	return 0, fmt.Errorf("host %s has no free port", h.name)
}

// isLocal reports whether the host part of an address means this host.
func (h *host) isLocal(ip string) bool {
	parsed := net.ParseIP(ip)
	return ip == "" || ip == h.ip || ip == "localhost" || parsed != nil && (parsed.IsUnspecified() || parsed.IsLoopback())
}

// split parses "host:port".
func split(addr string) (string, int, error) {
	hostPart, portPart, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, err
	}
	port, err := strconv.Atoi(portPart)
	if err != nil || port < 0 || port > portLast {
		return "", 0, &net.AddrError{Err: "port is not a number in 0..65535", Addr: addr}
	}
	return hostPart, port, nil
}

// bindPort checks an address to bind and returns its port. Port 0 is replaced by a free
// one.
func (h *host) bindPort(addr string) (int, error) {
	ip, port, err := split(addr)
	if err != nil {
		return 0, err
	}
	switch {
	case h.net.closed:
		return 0, net.ErrClosed
	case h.down:
		return 0, errDown
	case !h.isLocal(ip):
		return 0, errNotOurs
	case port == 0:
		return h.freePort()
	}
	return port, nil
}

// lookup returns the addresses of a name or IP address, as seen by h.
func (h *host) lookup(ctx context.Context, name string) ([]string, error) {
	n := h.net
	if h.isLocal(name) {
		return []string{h.ip}, nil
	}
	if net.ParseIP(name) != nil {
		return []string{name}, nil
	}
	if ip := h.known[name]; ip != "" {
		return []string{ip}, nil
	}
	if err := n.failLookup(ctx, name); err != nil {
		return nil, err
	}
	if ips := n.names[name]; len(ips) > 0 {
		return slices.Sorted(slices.Values(ips)), nil
	}
	if other, ok := n.hosts[name]; ok {
		return []string{other.ip}, nil
	}
	return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
}
