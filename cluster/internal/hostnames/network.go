package hostnames

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/internal/sys/resolve"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Network is a network that remembers the addresses of names. Create one with [New].
type Network struct {
	transport.Network
	cache                *resolve.Cache
	wasReached           atomic.Bool   // a node has reached this one at its advertised address
	outboundIPSet        chan struct{} // size 1
	gossipAddressChanged wait.Notifier // wakes the callers of Own

	mu            sync.Mutex
	outboundIP    netip.Addr     // the local IP address of the first stream with another machine
	gossipAddress netip.AddrPort // the address that this node gossips
}

// New returns a network on top of another. It starts nothing.
func New(below transport.Network) *Network {
	return &Network{
		Network: below, outboundIPSet: make(chan struct{}, 1),
		cache: resolve.New(func(ctx context.Context, host string) ([]string, error) {
			ips, err := below.Resolve(ctx, net.JoinHostPort(host, "0"))
			for i, addr := range ips {
				ips[i] = hostOf(addr)
			}
			return ips, err
		}),
	}
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr) // "" if it is invalid
	return host
}

// Remember adds the addresses that an earlier process has stored.
func (n *Network) Remember(known map[string][]string) { n.cache.Remember(known) }

// Close ends the lookups in progress.
func (n *Network) Close() { n.cache.Close() }

// Dial implements transport.Network.
func (n *Network) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return n.cache.Dial(ctx, addr, n.Network.Dial)
}

// Resolve implements transport.Network.
func (n *Network) Resolve(ctx context.Context, addr string) ([]string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || !resolve.IsName(host) {
		return n.Network.Resolve(ctx, addr)
	}
	all, err := n.cache.Lookup(ctx, host)
	for i, ip := range all {
		all[i] = net.JoinHostPort(ip, port)
	}
	slices.Sort(all)
	return all, err
}

// Met learns this machine's IP address, and the peer's, from a stream with a node of the cluster. It is
// for [transport.Config.OnStream].
func (n *Network) Met(s transport.Met) {
	if s.Targeted {
		n.wasReached.Store(true)
	}
	local, remote, elsewhere := transport.Ends(s.Conn)
	if !elsewhere {
		return
	}
	if host := hostOf(s.Advertised); resolve.IsName(host) {
		n.cache.Hint(host, remote.String())
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.outboundIP.IsValid() {
		n.outboundIP = local
		n.outboundIPSet <- struct{}{} // happens once
	}
}

// Own returns the address for gossip, which is invalid until one is known, and a channel that is closed
// when it changes.
func (n *Network) Own() (netip.AddrPort, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.gossipAddress, n.gossipAddressChanged.Next()
}

func (n *Network) knownOutboundIP() netip.Addr {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.outboundIP
}

// isLocal reports whether ip is an address of this machine.
func (n *Network) isLocal(ip netip.Addr) bool {
	socket, err := n.ListenPacket(netip.AddrPortFrom(ip, 0).String())
	if err == nil {
		socket.Close()
	}
	return err == nil
}
