package gossip

import (
	"time"

	"github.com/hashicorp/memberlist"
)

// Piggyback exchanges additional data with the gossip. Its methods must not block, and
// must not keep the bytes passed to them. Those come from the network and may be invalid.
type Piggyback interface {
	// Receive handles a broadcast message from another node.
	Receive(message []byte)
	// State returns the data for a push/pull exchange, which happens at the start and periodically.
	State() []byte
	// MergeState handles what State returned on another node.
	MergeState(state []byte)
	// PingPayload returns the payload of the answer to a probe.
	PingPayload() []byte
	// PingDone handles the round-trip time and payload of a probe that was
	// answered directly.
	PingDone(node string, rtt time.Duration, payload []byte)
}

// A node sends each message retransmitMult × ⌈log10(live members + 1)⌉ times. This is
// memberlist's default; with half of it, nodes of small clusters miss one message in
// thirty.
const retransmitMult = 4

// Waking the receiver of a packet costs more than the packet's bytes. So broadcasts normally travel in
// packets that are sent anyway, and get packets of their own only in these two cases.
const (
	extraPacketsMax    = 3  // extra packets for a message about this node, so that it spreads at once
	fullPacketMessages = 16 // this many queued telemetry samples fill most of a packet
)

// shouldAddBroadcasts reports whether to add queued broadcasts to a packet, given the packet's free bytes and the
// length of the queue. It also counts down the extra packets for this node's own broadcast.
func (g *Gossip) shouldAddBroadcasts(free, waiting int) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if free < g.emptyPacketSpace {
		return true // the packet has other content, so it is sent anyway
	}
	g.emptyPacketSpace = free
	if g.extraPacketsLeft > 0 {
		g.extraPacketsLeft--
		return true
	}
	return waiting >= fullPacketMessages
}

// Broadcast sends a message to the other nodes in the free space of probes and gossip packets. It
// replaces an earlier message about the same subject that has not been sent yet. It calls
// message each time it sends it; the length of the result must not change. Broadcast may
// be called before Run.
func (g *Gossip) Broadcast(about string, message func() []byte) {
	g.broadcasts.QueueBroadcast(broadcast{about, message})
	if about == g.cfg.NodeID {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.extraPacketsLeft = min(extraPacketsMax, int(g.aliveCount.Load())-1)
	}
}

// broadcast implements memberlist.NamedBroadcast.
type broadcast struct {
	subject string
	message func() []byte
}

// Name returns the subject; a newer message about it replaces this one.
func (b broadcast) Name() string { return b.subject }

// Message returns the bytes to send.
func (b broadcast) Message() []byte { return b.message() }

// Invalidates is never called for a named broadcast.
func (b broadcast) Invalidates(memberlist.Broadcast) bool { return false }

// Finished does nothing.
func (b broadcast) Finished() {}

// noPiggyback is an empty Piggyback.
type noPiggyback struct{}

// Receive does nothing.
func (noPiggyback) Receive([]byte) {}

// State returns nil.
func (noPiggyback) State() []byte { return nil }

// MergeState does nothing.
func (noPiggyback) MergeState([]byte) {}

// PingPayload returns nil.
func (noPiggyback) PingPayload() []byte { return nil }

// PingDone does nothing.
func (noPiggyback) PingDone(string, time.Duration, []byte) {}
