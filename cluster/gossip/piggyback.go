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
	// State returns the data for a full exchange, which happens at the start and
	// periodically.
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

// Each packet wakes its receiver, which costs more than its bytes do. So messages get packets of
// their own only in two cases.
const (
	promptPackets = 3  // for a message about this node, so that it starts to spread at once
	crowdedFrom   = 16 // waiting messages; so many samples of telemetry fill most of a packet
)

// fills reports whether a packet with so many free bytes gets some of the waiting messages.
func (g *Gossip) fills(free, waiting int) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if free < g.freeMax {
		return true // it has other content, so it is sent anyway
	}
	g.freeMax = free
	if g.prompt > 0 {
		g.prompt--
		return true
	}
	return waiting >= crowdedFrom
}

// Broadcast sends a message to the other nodes in the free space of probes and gossip packets. It
// replaces an earlier message about the same subject that has not been sent yet. It calls
// message each time it sends it; the length of the result must not change. Broadcast may
// be called before Run.
func (g *Gossip) Broadcast(about string, message func() []byte) {
	g.queue.QueueBroadcast(broadcast{about, message})
	if about == g.cfg.NodeID {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.prompt = min(promptPackets, int(g.aliveCount.Load())-1)
	}
}

// broadcast implements memberlist.NamedBroadcast.
type broadcast struct {
	about   string
	message func() []byte
}

// Name returns the subject; a newer message about it replaces this one.
func (b broadcast) Name() string { return b.about }

// Message returns the bytes to send.
func (b broadcast) Message() []byte { return b.message() }

// Invalidates is never called for a named broadcast.
func (b broadcast) Invalidates(memberlist.Broadcast) bool { return false }

// Finished does nothing.
func (b broadcast) Finished() {}

// none is an empty Piggyback.
type none struct{}

// Receive does nothing.
func (none) Receive([]byte) {}

// State returns nil.
func (none) State() []byte { return nil }

// MergeState does nothing.
func (none) MergeState([]byte) {}

// PingPayload returns nil.
func (none) PingPayload() []byte { return nil }

// PingDone does nothing.
func (none) PingDone(string, time.Duration, []byte) {}
