package membership

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/gossip"
	"github.com/holdfast-cluster/holdfast/cluster/pledge"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// FormingFor is the grace period after a node starts or joins. During it, failures to reach other nodes are
// expected, and are not logged as warnings.
const FormingFor = 10 * time.Second

// Config is what a Member needs from its node. All fields are required unless their
// comment says otherwise.
type Config struct {
	// Announce describes this node: id, role, zone, labels, version and so on. The Member
	// fills in instance, process and addresses.
	Announce fsm.Announce
	// FeatureLevelMax is the operator's limit on the feature level; 0 = none. Announce must already reflect it.
	FeatureLevelMax int

	HTTP     string // address of the node's API, "" = none
	Service  string
	Cluster  string   // name of the cluster
	Founders int      // number of bootstrap servers; 0 = only join an existing cluster
	Seeds    []string // host:port, names allowed

	GossipKeys *gossip.Keys // joining nodes must have matching keys; nil = none
	TLS        bool         // whether the node port uses TLS

	Network   transport.Network // resolves the seeds
	Port      *transport.Mux
	Consensus *consensus.Runtime
	// Ended returns an earlier process of this node that could own chains and is known to
	// have ended, or 0. Admitted is called before this process uses its incarnation.
	Ended    func() placement.Incarnation
	Admitted func(placement.Incarnation)
	// Supersede is called on the leader before it registers a new process of a node, to stop renewing the
	// lease of the previous process. The returned function is told whether the outcome of the registration is
	// known.
	Supersede func(node placement.NodeID) (decided func(bool))
	// RaiseLevel is called on the leader after a node has joined, with the term locked.
	RaiseLevel func(context.Context, *consensus.Term)
	// Gossiped returns the gossip members.
	Gossiped func() []gossip.Member

	Elapsed func() time.Duration // monotonic, with an arbitrary start
	// LogNow reports whether a message that may repeat should be logged now.
	LogNow func(text string) bool
	Logger hclog.Logger
}

// Member manages this node's membership in its cluster.
type Member struct {
	cfg       Config
	log       hclog.Logger
	processID string // random id of this process

	ids             atomic.Pointer[storedIDs]
	pledgedProposal atomic.Pointer[pledge.Proposal] // nil = none
	bootstrapper    atomic.Pointer[bootstrapper]    // nil before Open
	joined          chan struct{}                   // closed when the cluster id is on disk
	joinedAt        atomic.Int64                    // on the clock Config.Elapsed; 0 = joined before this process started
	registration    registrationState
	latestSize      atomic.Pointer[nodeSize] // nil before Resize
	resized         chan struct{}            // size 1
	hasLobby        atomic.Bool              // gossip has a separate memberlist for new nodes
	hasLeft         atomic.Bool              // Leave has succeeded
	failedStop      atomic.Bool              // the previous process has left [datadir.Owner].FailedStop set
	listedInLineage atomic.Value             // a string; see listedLineage
	successors      successorCache
	joinProgress    joinProgress
	expelled        chan error // size 1
}

// storedIDs are the identities stored in the data directory.
type storedIDs struct {
	instance, clusterID string
	dir                 string
	former              []string // cluster ids from before recoveries, oldest first
}

func idsOf(dir *datadir.Dir) *storedIDs {
	return &storedIDs{instance: dir.Instance(), clusterID: dir.Cluster().ID, dir: dir.Path(), former: dir.Cluster().Former}
}

// New returns a member without a data directory. It starts nothing.
func New(cfg Config) *Member {
	m := &Member{
		cfg: cfg, log: cfg.Logger, processID: rand.Text(),
		joined: make(chan struct{}), expelled: make(chan error, 1), resized: make(chan struct{}, 1),
	}
	m.ids.Store(&storedIDs{})
	m.joinProgress.setWaiting("starting")
	return m
}

// Bind reads the node's identity from the data directory. It refuses a directory that
// belongs to another node or cluster, and a new one if the node can neither bootstrap a
// cluster nor join one.
func (m *Member) Bind(dir *datadir.Dir) error {
	if err := dir.BindNode(string(m.cfg.Announce.Node)); err != nil {
		return err
	}
	if err := dir.BindName(m.cfg.Cluster); err != nil {
		return err
	}
	_, pledged, err := dir.Pledge()
	if err != nil {
		return err
	}
	if err := checkNotRemoved(dir); err != nil {
		return err
	}
	if dir.Fresh() && m.cfg.Announce.NonVoter && (pledged || m.bootstrapExpect(dir) > 0) {
		return errors.New("voter: the nodes that bootstrap a cluster are its first voters: start a non-voter with a new data directory and join, and without bootstrap-expect")
	}
	if dir.Fresh() && !pledged && m.bootstrapExpect(dir) == 0 && len(m.cfg.Seeds) == 0 {
		return fmt.Errorf("data directory %s is new: set bootstrap-expect to create a cluster, or join to enter an existing one", dir.Path())
	}
	last, err := dir.Owner()
	m.failedStop.Store(err == nil && last.FailedStop)
	m.ids.Store(idsOf(dir))
	if !dir.Fresh() {
		close(m.joined)
	}
	return nil
}

// bootstrapExpect returns the number of bootstrap servers, or 0 if this node may only join. A node whose
// cluster was recovered may only join.
func (m *Member) bootstrapExpect(dir *datadir.Dir) int {
	if len(dir.Cluster().Former) > 0 {
		return 0
	}
	return m.cfg.Founders
}

// Joined returns a channel that is closed once this node is a member and its cluster id
// is on disk.
func (m *Member) Joined() <-chan struct{} { return m.joined }

// Instance returns the id of the data directory, or "" before Bind.
func (m *Member) Instance() string { return m.ids.Load().instance }

// ClusterID returns the id of the node's cluster, or "" until the node is a member.
func (m *Member) ClusterID() string { return m.ids.Load().clusterID }

// ClusterIDs returns the id of the node's cluster, followed by the ids that the cluster
// had before it was recovered, newest first. It returns none before the node has joined a
// cluster.
func (m *Member) ClusterIDs() []string {
	own := m.ids.Load()
	return datadir.Cluster{ID: own.clusterID, Former: own.former}.IDs()
}

// Forming reports whether this node has started or joined within FormingFor.
func (m *Member) Forming() bool {
	return m.cfg.Elapsed()-time.Duration(m.joinedAt.Load()) < FormingFor
}

// Expelled returns a channel that receives the reason if the cluster permanently refuses
// this node. The node must then stop.
func (m *Member) Expelled() <-chan error { return m.expelled }

func (m *Member) expel(why error) {
	select {
	case m.expelled <- why:
	default: // the node is already stopping
	}
}

// addresses returns the addresses that this node announces.
func (m *Member) addresses() placement.Addresses {
	return placement.Addresses{Node: m.cfg.Port.AdvertiseAddr(), HTTP: m.cfg.HTTP, Service: m.cfg.Service}
}
