package cluster

import (
	"context"
	"fmt"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/copies"
	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/gossip"
	"github.com/holdfast-cluster/holdfast/cluster/history"
	"github.com/holdfast-cluster/holdfast/cluster/internal/hostnames"
	"github.com/holdfast-cluster/holdfast/cluster/leader"
	"github.com/holdfast-cluster/holdfast/cluster/membership"
	"github.com/holdfast-cluster/holdfast/cluster/telemetry"
	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// New checks the configuration and creates a node. It opens no files and starts nothing.
// An error names the invalid field.
func New(cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	cfg = cfg.withDefaults()
	names := hostnames.New(cfg.Network)
	cfg.Network = names
	n := &Node{
		cfg: cfg, log: cfg.Logger.With("node", string(cfg.Node)), contents: datadir.NewVolume("the content volume"),
		leaseDisk: datadir.NewVolume("the data directory"),
		names:     names,
		bound:     make(chan struct{}), killed: make(chan struct{}),
	}
	n.failed, n.fail = context.WithCancelCause(context.Background())
	// The parts call each other through n, but only once the node runs.
	for _, part := range []func() error{n.newPort, n.newGossip, n.newConsensus, n.newHolder, n.newDriver, n.newOwners} {
		if err := part(); err != nil {
			return nil, fmt.Errorf("cluster: %w", err)
		}
	}
	n.newLinks()
	n.newLoads()
	n.newStandings()
	n.newDigests()
	return n, nil
}

func (n *Node) newPort() (err error) {
	n.port, err = transport.New(transport.Config{
		Network: n.cfg.Network, Listen: n.cfg.Listen, Advertise: n.cfg.Advertise, Wrap: n.cfg.Wrap,
		Identity: func() transport.Identity { return n.member.Identity() },
		Admit: func(kind transport.Kind, peer transport.Identity) *transport.Refused {
			return n.member.Admit(kind, peer)
		},
		Vet:           func(peer transport.Identity) *transport.Refused { return n.member.Vet(peer) },
		OnAcceptError: func(peer string, err error) { n.member.LogRefused(peer, err) },
		OnDialRefused: func(r *transport.Refused) { n.member.RefusedBy(r) },
		OnDialFailed:  func(to transport.Target) { n.consensus.Missed(to) },
		OnPeer:        func(peer transport.Identity, addr string) { n.consensus.Heard(peer, addr) },
		OnStream:      n.names.Met,
		// The leader admits a process only when no other server has its address.
		Contested: func() bool { return n.member.Incarnation() == 0 && n.consensus.AddressContested() },
	})
	if err == nil {
		n.caller, n.echoes, n.batches = transport.NewCaller(n.port), transport.NewCaller(n.port), transport.NewCaller(n.port)
		n.pulls = n.port.NodeTransport(transport.KindPull, n.instanceOf)
		n.https = &termTransport{
			NodeTransport: n.port.NodeTransport(transport.KindHTTP, n.instanceOf),
			consensus:     func() *consensus.Runtime { return n.consensus }, // it is created later
		}
	}
	return err
}

// instanceOf returns the instance of the node with the given id or, if id is "", with the given
// address. It returns "" if there is none.
func (n *Node) instanceOf(id, address string) string {
	if id == "" {
		return n.consensus.InstanceAt(address)
	}
	if node := n.View().Node(placement.NodeID(id)); node != nil {
		return node.Instance
	}
	return ""
}

// newGossip creates the gossip and the telemetry that it carries.
func (n *Node) newGossip() (err error) {
	n.telemetry, err = telemetry.New(telemetry.Config{
		Node: n.cfg.Node, Read: n.cfg.Telemetry, Monotonic: n.cfg.Elapsed, OnReading: n.showReadings,
		Incarnation: func() placement.Incarnation { return n.member.Incarnation() },
		Broadcast:   func(about string, message func() []byte) { n.gossip.Broadcast(about, message) },
	})
	if err != nil {
		return err
	}
	n.gossip, err = gossip.New(gossip.Config{
		NodeID: string(n.cfg.Node), Cluster: n.cfg.Cluster, Mux: n.port, Network: n.cfg.Network,
		Seeds: n.cfg.Join, Known: n.knownAddresses, Own: n.names.Own, Piggyback: n.telemetry,
		Keys: n.cfg.GossipKeys, Timing: n.cfg.Profile.gossip(), Logger: n.log.Named("gossip"),
	})
	return err
}

// newConsensus creates the parts that depend on raft: runtime, membership and leader
// loop.
func (n *Node) newConsensus() error {
	n.history = history.New(history.Config{SizeMax: n.cfg.HistoryBytes, Gate: n.cfg.Gate, Logger: n.log.Named("history")})
	fixed, _ := n.cfg.Profile.heartbeat()
	n.consensus = consensus.New(consensus.Config{
		Node: n.cfg.Node, HTTP: n.cfg.HTTP, Port: n.port,
		Lead:      func(ctx context.Context, term *consensus.Term) { n.leader.Lead(ctx, term) },
		Gossip:    n.gossipAddresses,
		Heartbeat: tuning.Report{Heartbeat: fixed, Why: "its profile is " + string(n.cfg.Profile)},
		Snapshots: n.cfg.Snapshots, Gate: n.cfg.Gate, CheckDisk: n.writeDisk, CheckTime: n.dataTimes.least, OnApply: n.beforeApply,
		OnEntry: n.history.Add, SyncEntries: n.history.Sync,
		Elapsed: n.cfg.Elapsed, Wall: n.cfg.Wall, Metrics: n.cfg.Metrics, Logger: n.log,
		RaftLogger: func(name string) hclog.Logger {
			return raftLogger{n.log.Named(name), n.repeated.allows, func() bool { return n.member.Forming() }}
		},
	})
	announce := fsm.NewAnnounce(&placement.Node{
		ID: n.cfg.Node, Role: placement.RoleServer, Zone: n.cfg.Zone, Rack: n.cfg.Rack,
		Labels: n.cfg.Labels, Capabilities: levelcap.Mark(n.cfg.Capabilities, n.cfg.FeatureLevelMax),
		Version: n.cfg.Version, FeatureLevel: n.cfg.featureLevel(),
		CapacityBytes: n.cfg.CapacityBytes, Resources: n.cfg.Resources, LoadCapacity: n.cfg.LoadCapacity, NonVoter: n.cfg.NonVoter,
	})
	n.member = membership.New(membership.Config{
		Announce: *announce, HTTP: n.cfg.HTTP, Service: n.cfg.Service, FeatureLevelMax: n.cfg.FeatureLevelMax,
		Cluster: n.cfg.Cluster, Founders: n.cfg.BootstrapExpect, Seeds: n.cfg.Join,
		GossipKeys: n.cfg.GossipKeys, TLS: n.cfg.Wrap.ClientConn != nil,
		Network: n.cfg.Network, Port: n.port, Consensus: n.consensus, Gossiped: n.gossip.Members,
		Ended: func() placement.Incarnation { return n.ended }, Admitted: n.storeOwner,
		Supersede:  func(node placement.NodeID) func(bool) { return n.leader.Supersede(node) },
		RaiseLevel: func(ctx context.Context, locked *consensus.Term) { n.leader.RaiseLevel(ctx, locked) },
		Elapsed:    n.cfg.Elapsed, LogNow: n.repeated.allows, Logger: n.log,
	})
	n.copies = copies.New(n.cfg.Node, n.port, n.consensus, n.member)
	n.leader = leader.New(leader.Config{
		Node: n.cfg.Node, Consensus: n.consensus, Gossip: n.gossip, Ping: n.gossip.Ping,
		Founders: n.cfg.BootstrapExpect,
		Contact:  n.askContact,
		Lag:      n.consensus.Lag,
		Genesis:  n.genesis, Probe: n.probe, Echo: n.echo, CheckService: n.checkService, Facts: n.Facts, Registry: n.cfg.Registry,
		Elapsed: n.cfg.Elapsed, Metrics: n.cfg.Metrics, Logger: n.log,
	})
	return nil
}

func (n *Node) newHolder() (err error) {
	if n.cfg.Runner == nil {
		return nil
	}
	n.holder, err = holder.New(holder.Config{
		Runner: n.cfg.Runner, State: n.copies, Reports: n.copies, Space: n.cfg.Space, CheckDisk: n.checkWork,
		MaxPulls: n.cfg.MaxPulls, Logger: n.log.Named("holder"),
	})
	return err
}

// genesis returns the first operation of a new cluster, once the cluster id is on disk.
func (n *Node) genesis(ctx context.Context) fsm.Op {
	select {
	case <-n.member.Joined():
	case <-ctx.Done():
	}
	lineage := uuid.New()
	lineage[6] = lineage[6]&0x0f | 0x80 // version 8 marks a cluster that enforces its quota (docs/internals/rules.md#s34)
	return fsm.Op{
		Actor: fsm.NodeActor(n.cfg.Node), Reason: "cluster bootstrapped",
		Body: &fsm.Genesis{ClusterID: n.member.ClusterID(), Name: n.cfg.Cluster, Lineage: lineage.String()},
	}
}

// gossipAddresses returns the node addresses of the live gossip members, by instance.
func (n *Node) gossipAddresses() map[string]string {
	addresses := map[string]string{}
	for _, m := range n.gossip.Members() {
		if m.Alive && m.Meta.Node != "" {
			addresses[m.Instance] = m.Meta.Node
		}
	}
	return addresses
}

// knownAddresses returns the node addresses of all members in the state and in the raft
// configuration. The latter is needed after a restart: the state stays empty until a
// leader announces the commit index.
func (n *Node) knownAddresses() []string {
	var all []string
	for _, s := range n.consensus.Servers() {
		if s.Address != "" {
			all = append(all, s.Address)
		}
	}
	n.View().Nodes.Ascend("", func(_ placement.NodeID, node *placement.Node) bool {
		if node.State != placement.NodeLeft && node.Addresses.Node != "" {
			all = append(all, node.Addresses.Node)
		}
		return true
	})
	return all
}
