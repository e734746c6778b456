package links

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/placement"
)

// How many checks in a row must fail before a fault is reported.
const (
	failedChecksMin  = 8
	callFailuresMin  = 5  // fewer, because each failed call may take callTimeout
	stalledChecksMin = 15 // more, because a batch of entries may take long to arrive
)

const checksPerSecondMax = 100 // checks per second, of all nodes together

// Every returns the time between two checks of a node in a cluster of that size.
func Every(nodes int) time.Duration {
	return max(time.Second, time.Duration(nodes)*time.Second/checksPerSecondMax)
}

// Peer is another node.
type Peer struct {
	Node     placement.NodeID // "" if this node has no state yet
	Instance string
	Address  string
}

func (p Peer) name() string {
	if p.Node == "" {
		return p.Address
	}
	return string(p.Node)
}

// State is what the link checks need to know about this node at one moment.
type State struct {
	Instance string
	Address  string // as advertised
	Nodes    int
	Leader   string // the instance that raft follows, or ""
	Progress uint64 // changes while entries arrive
	Waiting  bool   // the node lacks committed entries, and is not waiting for a snapshot
	Excused  bool   // another fault, such as a bad certificate, explains why streams fail
}

// Gossip is the part of the gossip that a Checker uses.
type Gossip interface {
	Ping(ctx context.Context, node, address string) bool
	Hears(node string) bool
	Packets() uint64
}

// Config is what a Checker needs from its node. All fields are required.
type Config struct {
	State func() State
	// Voters returns the other nodes that may lead, and Alive those that answer the leader.
	Voters, Alive func() []Peer
	Peer          func(instance string) Peer
	// Echo sends a link probe to a node.
	Echo   func(ctx context.Context, instance string, request rpc.EchoRequest) (rpc.EchoAnswer, error)
	Gossip Gossip
	Keyed  bool // gossip is encrypted
	// Report is called when a fault begins, changes or ends. At its end, why is "".
	Report func(kind placement.ConditionKind, why string)
}

// Checker checks the links of one node.
type Checker struct {
	cfg            Config
	probesReceived atomic.Uint64

	gossipFault, outboundFault, inboundFault, heartbeatFault, entriesFault fault
}

// New returns a Checker. It starts nothing.
func New(cfg Config) *Checker { return &Checker{cfg: cfg} }

// Probed records that a call of the leader has arrived.
func (c *Checker) Probed() { c.probesReceived.Add(1) }

// fault tracks one kind of link failure. Only one goroutine updates it, but any may call [fault.reason].
type fault struct {
	failuresInARow int // reset by a successful check
	cause          atomic.Value
}

func (f *fault) reason() string {
	why, _ := f.cause.Load().(string)
	return why
}

// update records the result of a check. The fault is set after the needed number of consecutive failures.
// Its reason is refreshed only after as many failures again, because each new reason costs a log entry.
func (f *fault) update(failed bool, needed int, why string) {
	if !failed {
		f.clear()
		return
	}
	f.failuresInARow++
	if f.failuresInARow%needed == 0 {
		f.cause.Store(why)
	}
}

func (f *fault) clear() {
	f.failuresInARow = 0
	f.cause.Store("")
}

func (c *Checker) reportIfChanged(kind placement.ConditionKind, was, is string) {
	if is != was {
		c.cfg.Report(kind, is)
	}
}
