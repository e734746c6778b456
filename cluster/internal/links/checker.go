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
	failuresMin     = 8
	callFailuresMin = 5  // each may wait for callTimeout
	stallsMin       = 15 // a batch of entries may take long to arrive
)

const checksMax = 100 // checks per second, of all nodes together

// Every returns the time between two checks of a node in a cluster of that size.
func Every(nodes int) time.Duration {
	return max(time.Second, time.Duration(nodes)*time.Second/checksMax)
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

// State is what a node knows at one moment.
type State struct {
	Instance string
	Address  string // as advertised
	Nodes    int
	Leader   string // the instance that raft follows, or ""
	Progress uint64 // changes while entries arrive
	Waiting  bool   // its log lacks committed entries, and the cause is not a snapshot
	Excused  bool   // another condition explains why it has no streams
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
	cfg    Config
	probes atomic.Uint64

	gossip, outbound, inbound, heartbeats, entries fault
}

// New returns a Checker. It starts nothing.
func New(cfg Config) *Checker { return &Checker{cfg: cfg} }

// Probed records that a call of the leader has arrived.
func (c *Checker) Probed() { c.probes.Add(1) }

// fault tracks one kind of link failure. Only one goroutine updates it, but any may call [fault.why].
type fault struct {
	failures int // in a row
	cause    atomic.Value
}

func (f *fault) why() string {
	why, _ := f.cause.Load().(string)
	return why
}

// update records the result of a check. It stores the reason only when the count of consecutive failures
// is a multiple of needed, because each new reason costs a log entry.
func (f *fault) update(failed bool, needed int, why string) {
	if !failed {
		f.end()
		return
	}
	f.failures++
	if f.failures%needed == 0 {
		f.cause.Store(why)
	}
}

func (f *fault) end() {
	f.failures = 0
	f.cause.Store("")
}

func (c *Checker) report(kind placement.ConditionKind, was, is string) {
	if is != was {
		c.cfg.Report(kind, is)
	}
}
