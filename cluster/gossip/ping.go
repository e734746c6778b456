package gossip

import "context"

// Ping reports whether a node answers one packet in time. It uses the node's gossiped address if the node
// is alive, and the given address otherwise. That is empty if the caller does not know it yet.
func (g *Gossip) Ping(ctx context.Context, node, address string) bool {
	list := g.memberlist.Load()
	if list == nil {
		return false
	}
	if m := g.member(node); m.Alive {
		address = m.Gossip // an IP address, which needs no DNS lookup
	}
	if address == "" {
		return false
	}
	answered := make(chan bool, 1)
	go func() { // memberlist cannot cancel a ping, but gives up after ProbeTimeout
		_, err := list.Ping(node, packetAddress(address))
		answered <- err == nil
	}()
	select {
	case ok := <-answered:
		return ok
	case <-ctx.Done():
		return false
	}
}

// Hears reports whether a node is alive according to gossip, by packets or by streams.
func (g *Gossip) Hears(node string) bool { return g.member(node).Alive }

// Packets returns how many packets have arrived, including those that could not be read.
func (g *Gossip) Packets() uint64 { return g.packetsReceived.Load() }

func (g *Gossip) member(node string) Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.locatedMember(node)
}

// packetAddress is a "host:port" that need not be resolved yet.
type packetAddress string

// Network implements net.Addr.
func (packetAddress) Network() string { return "udp" }

// String implements net.Addr.
func (a packetAddress) String() string { return string(a) }
