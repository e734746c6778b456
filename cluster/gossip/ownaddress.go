package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/holdfast-cluster/holdfast/cluster/internal/lobby"
	"github.com/holdfast-cluster/holdfast/transport"
)

// ownAddress returns the address to gossip, which may be invalid, and a channel that is closed when it changes.
func (g *Gossip) ownAddress(ctx context.Context) (netip.AddrPort, <-chan struct{}, error) {
	advertised := g.cfg.Mux.AdvertiseAddr()
	if advertised == "" {
		return netip.AddrPort{}, nil, errors.New("gossip: the node port is not bound")
	}
	if g.cfg.Own != nil {
		own, changed := g.cfg.Own()
		return own, changed, nil
	}
	var own netip.AddrPort
	all, err := g.cfg.Network.Resolve(ctx, advertised)
	if err == nil && len(all) == 0 {
		err = errors.New("no address found")
	}
	if err == nil {
		own, err = netip.ParseAddrPort(all[0])
	}
	if err != nil {
		return own, nil, fmt.Errorf("gossip: the advertised address %s: %w", advertised, err)
	}
	return own, nil, nil
}

// runAtAddress gossips under one address until it changes or ctx ends. memberlist cannot change its address, so
// to other nodes a new address looks like a restart.
func (g *Gossip) runAtAddress(ctx context.Context, own netip.AddrPort, changed <-chan struct{}) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wire := newPortTransport(ctx, g.cfg, own)
	if lobby.From(ctx) != nil && g.hasCluster() {
		passive, err := g.startPassiveLobby(wire)
		if err != nil {
			return fmt.Errorf("gossip: %w", err)
		}
		defer passive.Shutdown() //nolint:errcheck // it only fails if the transport does
	}
	if err := wire.listen(&g.packetsReceived); err != nil {
		return err
	}
	list, err := memberlist.Create(g.memberlistConfig(wire))
	if err != nil {
		_ = wire.Shutdown() // report the first error
		return fmt.Errorf("gossip: %w", err)
	}
	g.memberlist.Store(list)
	defer g.memberlist.Store(nil)
	var parts sync.WaitGroup
	parts.Go(func() { g.rejoin(ctx, list, wire) })
	parts.Go(func() { g.watchAddressClaims(ctx) })
	parts.Go(func() { g.sendMetaUpdates(ctx, list) })
	select {
	case <-changed:
	case <-ctx.Done():
	}
	cancel()
	wire.closeStreams()
	parts.Wait()
	return list.Shutdown()
}

// markAllDead records that no member is known to be alive, so that the next memberlist contacts them.
func (g *Gossip) markAllDead() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, m := range g.members {
		if m.Alive {
			m.Alive, m.Since = false, time.Now()
			g.members[id] = m
		}
	}
	delete(g.members, g.cfg.NodeID)
	g.aliveCount.Store(0)
}

// errLoopback is the error for a stream that would gossip this node's loopback address to another machine.
var errLoopback = errors.New("this node gossips a loopback address, and the other one is on another machine")

// leaksLoopback reports whether a stream would gossip this node's loopback address to another machine.
func (w *portTransport) leaksLoopback(conn net.Conn) bool {
	_, _, elsewhere := transport.Ends(conn)
	return elsewhere && w.ownAddress.Addr().IsLoopback()
}

// isOwnAlias reports whether this node's advertised name has resolved to a loopback address, as it often
// does through /etc/hosts.
func isOwnAlias(name, address, advertised string) bool {
	addr, err := netip.ParseAddrPort(address)
	return name == advertised && err == nil && addr.Addr().IsLoopback()
}
