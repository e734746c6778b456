package gossip

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/holdfast-cluster/holdfast/cluster/internal/lobby"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/transport"
)

// deadMemberTTL is how long a member that is not alive is listed and contacted.
const deadMemberTTL = 24 * time.Hour

// Config configures a Gossip.
type Config struct {
	NodeID  string            // name of the member
	Cluster string            // cluster name; packets with another name are dropped
	Mux     *transport.Mux    // already bound; Run must return before it is closed
	Network transport.Network // resolves names
	Meta    Meta              // initial metadata; see UpdateMeta
	Seeds   []string          // "host:port" of nodes to join, retried forever
	// Known returns the addresses of the cluster's nodes according to the
	// replicated state. It must not block, and may call Members. May be nil.
	Known func() []string
	// Own returns the address to gossip, and a channel that is closed when it changes. Gossip does not start
	// while the address is invalid. nil = the advertised address, which must resolve at the start.
	Own func() (netip.AddrPort, <-chan struct{})
	// Piggyback sends additional data with the gossip. May be nil.
	Piggyback Piggyback
	// Keys encrypts packets and streams. nil = plain text.
	Keys   *Keys
	Timing Timing
	Logger hclog.Logger
}

// Timing holds the intervals and timeouts.
type Timing struct {
	Probe         time.Duration // interval of probes
	ProbeTimeout  time.Duration // timeout of one direct probe
	Gossip        time.Duration // interval of gossip packets
	PushPull      time.Duration // interval of push/pull exchanges
	Stream        time.Duration // limit of one stream exchange
	Reclaim       time.Duration // after this time, a dead node's name may be used at another address
	Rejoin        time.Duration // between attempts to contact missing nodes; jitter adds up to half
	SuspicionMult int           // probe intervals that a suspected node has to show that it is alive
}

// LocalTiming is for nodes on one machine. It detects a failure in about 1 s.
func LocalTiming() Timing {
	return Timing{
		Probe: 200 * time.Millisecond, ProbeTimeout: 100 * time.Millisecond, Gossip: 100 * time.Millisecond,
		PushPull: time.Second, Stream: time.Second, Reclaim: reclaimAtOnce, Rejoin: 2 * time.Second, SuspicionMult: 3,
	}
}

// LANTiming is for production. It detects a failure in about 5 s.
func LANTiming() Timing {
	return Timing{
		Probe: time.Second, ProbeTimeout: 500 * time.Millisecond, Gossip: 200 * time.Millisecond,
		PushPull: 15 * time.Second, Stream: 2 * time.Second, Reclaim: reclaimAtOnce,
		Rejoin: 5 * time.Second, SuspicionMult: 4,
	}
}

// WANTiming is for nodes that are far apart.
func WANTiming() Timing {
	return Timing{
		Probe: 3 * time.Second, ProbeTimeout: 2 * time.Second, Gossip: 500 * time.Millisecond,
		PushPull: 30 * time.Second, Stream: 5 * time.Second, Reclaim: reclaimAtOnce,
		Rejoin: 10 * time.Second, SuspicionMult: 5,
	}
}

// Member is a node as gossip sees it.
type Member struct {
	Meta               // ClusterID is empty: see Hash
	ID     string      // node id
	Gossip string      // its gossip address, ip:port
	Alive  bool        // false if it failed or left
	Since  time.Time   // when this node last saw the member come alive or die
	Hash   ClusterHash // hash of its cluster id; zero if it has none
}

// Gossip maintains one node's view of the members.
type Gossip struct {
	cfg             Config
	broadcasts      memberlist.TransmitLimitedQueue
	aliveCount      atomic.Int64  // live members
	membersChanged  chan struct{} // size 1
	metaChanged     chan struct{} // size 1: meta changed
	memberMoved     chan struct{} // size 1: a moved member's old address was declared dead
	logBudget       logBudget
	memberlist      atomic.Pointer[memberlist.Memberlist] // nil while none runs
	packetsReceived atomic.Uint64                         // number of packets received
	discovered      *lobby.Lobby                          // gets the discovered nodes; nil except in the lobby's Gossip
	resolvedNames   map[string][]string                   // the last addresses of each name; only rejoin uses it
	lobbyName       string                                // the random member name that this process has in the lobby

	knownMu sync.Mutex // held while Config.Known runs; taken before mu

	mu               sync.Mutex // never held while memberlist is called
	started          bool
	meta             []byte
	clusterHash      ClusterHash
	members          map[string]Member
	addressClaims    map[string]addressClaim // by node id
	lastWarnings     map[string]string       // last text logged, by address or node
	emptyPacketSpace int                     // the most free bytes seen in any packet
	extraPacketsLeft int                     // extra packets still to send for this node's latest broadcast
}

// New checks the configuration and returns a Gossip that is not running.
func New(cfg Config) (*Gossip, error) {
	meta, err := cfg.Meta.encode()
	if err != nil {
		return nil, err
	}
	if n := len(cfg.Cluster); n == 0 || n > memberlist.LabelMaxSize {
		return nil, fmt.Errorf("gossip: cluster name of %d bytes: use 1 to %d", n, memberlist.LabelMaxSize)
	}
	if cfg.Known == nil {
		cfg.Known = func() []string { return nil }
	}
	if cfg.Piggyback == nil {
		cfg.Piggyback = noPiggyback{}
	}
	g := &Gossip{
		cfg: cfg, membersChanged: make(chan struct{}, 1), metaChanged: make(chan struct{}, 1),
		memberMoved: make(chan struct{}, 1),
		meta:        meta, clusterHash: HashCluster(cfg.Meta.ClusterID), lobbyName: rand.Text(),
		members: map[string]Member{}, addressClaims: map[string]addressClaim{}, lastWarnings: map[string]string{},
	}
	g.broadcasts.NumNodes = func() int { return int(g.aliveCount.Load()) }
	g.broadcasts.RetransmitMult = retransmitMult
	return g, nil
}

// Run gossips until ctx ends. It can be called only once.
func (g *Gossip) Run(ctx context.Context) error {
	g.mu.Lock()
	again := g.started
	g.started = true
	g.mu.Unlock()
	if again {
		return errors.New("gossip: Run called twice")
	}
	if found := lobby.From(ctx); found != nil && !g.hasCluster() {
		if err := g.waitInLobby(ctx, found); err != nil || ctx.Err() != nil {
			return err
		}
	}
	return g.run(ctx)
}

// run runs a memberlist until ctx ends, and replaces it whenever this node's address changes.
func (g *Gossip) run(ctx context.Context) error {
	for {
		own, changed, err := g.ownAddress(ctx)
		if err == nil && own.IsValid() {
			err = g.runAtAddress(ctx, own, changed)
		}
		if err != nil {
			return err
		}
		select {
		case <-changed:
			g.markAllDead()
		case <-ctx.Done():
			return nil
		}
	}
}

// sendMetaUpdates broadcasts changes of this node's metadata until ctx ends.
func (g *Gossip) sendMetaUpdates(ctx context.Context, list *memberlist.Memberlist) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.metaChanged:
			if err := list.UpdateNode(g.cfg.Timing.PushPull); err != nil {
				g.cfg.Logger.Debug("cannot send own metadata yet", "error", err)
			}
		}
	}
}

// UpdateMeta changes the metadata that this node announces. Once it has a cluster id,
// nodes of other clusters are refused.
func (g *Gossip) UpdateMeta(meta Meta) error {
	b, err := meta.encode()
	if err != nil {
		return err
	}
	g.mu.Lock()
	g.meta = b
	g.clusterHash = HashCluster(meta.ClusterID)
	g.mu.Unlock()
	chans.Signal(g.metaChanged)
	return nil
}

// Members returns all members, including this node, sorted by id. A member that is not
// alive is kept for 24 hours.
func (g *Gossip) Members() []Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	members := make([]Member, 0, len(g.members))
	for id := range g.members {
		members = append(members, g.locatedMember(id))
	}
	slices.SortFunc(members, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	return members
}

// Changed returns a channel that receives a value when Members may have changed.
func (g *Gossip) Changed() <-chan struct{} { return g.membersChanged }

func (g *Gossip) memberlistConfig(wire *portTransport) *memberlist.Config {
	t := g.cfg.Timing
	c := memberlist.DefaultLANConfig()
	c.Name = g.cfg.NodeID
	c.Transport = wire
	c.Label = g.cfg.Cluster
	c.BindAddr, c.BindPort, c.AdvertisePort = "", 0, 0
	c.ProbeInterval, c.ProbeTimeout = t.Probe, t.ProbeTimeout
	c.GossipInterval, c.PushPullInterval, c.TCPTimeout = t.Gossip, t.PushPull, t.Stream
	c.DeadNodeReclaimTime, c.SuspicionMult = t.Reclaim, t.SuspicionMult
	if g.cfg.Keys != nil {
		c.Keyring = g.cfg.Keys.ring
	}
	if g.discovered != nil {
		c.GossipToTheDeadTime = 0 // an unrelated node may have a dead node's address by now
	}
	c.EnableCompression = false
	c.MsgpackUseNewTimeFormat = true
	c.Logger = log.New(&limitedLog{next: g.cfg.Logger.StandardWriter(&hclog.StandardLoggerOptions{InferLevels: true})}, "", 0)
	d := delegates{g}
	c.Delegate, c.Events, c.Alive, c.Merge, c.Conflict, c.Ping = d, d, d, d, d, d
	return c
}
