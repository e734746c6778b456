package cluster

import (
	"context"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/copies"
	"github.com/holdfast-cluster/holdfast/cluster/gossip"
	"github.com/holdfast-cluster/holdfast/cluster/history"
	"github.com/holdfast-cluster/holdfast/cluster/internal/hostnames"
	"github.com/holdfast-cluster/holdfast/cluster/leader"
	"github.com/holdfast-cluster/holdfast/cluster/membership"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/telemetry"
	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// core bundles the parts that most other parts need: the node port, raft and the membership.
type core struct {
	id        placement.NodeID
	log       hclog.Logger
	port      *transport.Mux
	consensus *consensus.Runtime
	member    *membership.Member
}

func newPort(
	cfg Config, names *hostnames.Network, gate streamAdmitter, member joinState, addresses addressBook,
) (*transport.Mux, error) {
	return transport.New(transport.Config{
		Network: cfg.Network, Listen: cfg.Listen, Advertise: cfg.Advertise, Wrap: cfg.Wrap,
		Identity: gate.Identity, Admit: gate.Admit, Vet: gate.Vet,
		OnAcceptError: gate.LogRefused, OnDialRefused: gate.RefusedBy,
		OnDialFailed: addresses.Missed, OnPeer: addresses.Heard, OnStream: names.Met,
		// Another server can contest this node's address only before this process has registered, because the
		// leader registers a process only if no other server has its address.
		Contested: func() bool { return member.Incarnation() == 0 && addresses.AddressContested() },
	})
}

func newConsensus(
	cfg Config, port *transport.Mux, disks *diskChecker, historyStore *history.Store,
	member joinState, peers gossiper, lead leaderLoop, digests applyObserver,
) *consensus.Runtime {
	fixed, _ := cfg.Profile.heartbeatTimeout()
	logThrottle := new(throttle) // a separate throttle: hundreds of dead peers would fill the node's shared one
	return consensus.New(consensus.Config{
		Node: cfg.Node, HTTP: cfg.HTTP, Port: port, Lead: lead.Lead,
		Gossip:    func() map[string]string { return liveAddresses(peers.Members()) },
		Heartbeat: tuning.Report{Heartbeat: fixed, Why: "its profile is " + string(cfg.Profile)},
		Snapshots: cfg.Snapshots, Gate: cfg.Gate, CheckDisk: disks.checkWrite, CheckTime: disks.dataCheckTimes.minDuration,
		OnApply: func(index, term uint64, data []byte) {
			digests.BeforeApply()
			if cfg.OnApply != nil {
				cfg.OnApply(index, term, data)
			}
		},
		OnEntry: historyStore.Add, SyncEntries: historyStore.Sync,
		Elapsed: cfg.Elapsed, Wall: cfg.Wall, Metrics: cfg.Metrics, Logger: cfg.Logger,
		RaftLogger: func(name string) hclog.Logger {
			return raftLogger{cfg.Logger.Named(name), logThrottle.allows, member.Forming}
		},
	})
}

// liveAddresses returns the node addresses of the live gossip members, by instance.
func liveAddresses(members []gossip.Member) map[string]string {
	addresses := map[string]string{}
	for _, m := range members {
		if m.Alive && m.Meta.Node != "" {
			addresses[m.Instance] = m.Meta.Node
		}
	}
	return addresses
}

func newMember(
	cfg Config, port *transport.Mux, raft *consensus.Runtime, record *ownerRecord, logThrottle *throttle,
	peers gossiper, lead leaderLoop,
) *membership.Member {
	announce := fsm.NewAnnounce(&placement.Node{
		ID: cfg.Node, Role: placement.RoleServer, Zone: cfg.Zone, Rack: cfg.Rack, NonVoter: cfg.NonVoter,
		Labels: cfg.Labels, Capabilities: levelcap.Mark(cfg.Capabilities, cfg.FeatureLevelMax),
		Version: cfg.Version, FeatureLevel: cfg.featureLevel(),
		CapacityBytes: cfg.CapacityBytes, Resources: cfg.Resources, LoadCapacity: cfg.LoadCapacity,
	})
	return membership.New(membership.Config{
		Announce: *announce, HTTP: cfg.HTTP, Service: cfg.Service, FeatureLevelMax: cfg.FeatureLevelMax,
		Cluster: cfg.Cluster, Founders: cfg.BootstrapExpect, Seeds: cfg.Join,
		GossipKeys: cfg.GossipKeys, TLS: cfg.Wrap.ClientConn != nil,
		Network: cfg.Network, Port: port, Consensus: raft, Gossiped: peers.Members,
		Ended: record.endedPredecessor, Admitted: record.storeOwner,
		Supersede: lead.Supersede, RaiseLevel: lead.RaiseLevel,
		Elapsed: cfg.Elapsed, LogNow: logThrottle.allows, Logger: cfg.Logger,
	})
}

// newGossip creates the gossip and the telemetry that it carries.
func newGossip(
	cfg Config, c core, names *hostnames.Network, nodes nodeDirectory, carrier gossiper,
) (*gossip.Gossip, *telemetry.Store, error) {
	telemetryStore, err := telemetry.New(telemetry.Config{
		Node: c.id, Read: cfg.Telemetry, Monotonic: cfg.Elapsed, OnReading: newTelemetryGauges(cfg.Metrics),
		Incarnation: c.member.Incarnation, Broadcast: carrier.Broadcast,
	})
	if err != nil {
		return nil, nil, err
	}
	g, err := gossip.New(gossip.Config{
		NodeID: string(c.id), Cluster: cfg.Cluster, Mux: c.port, Network: cfg.Network,
		Seeds: cfg.Join, Known: nodes.knownAddresses, Own: names.Own, Piggyback: telemetryStore,
		Keys: cfg.GossipKeys, Timing: cfg.Profile.gossipTiming(), Logger: c.log.Named("gossip"),
	})
	return g, telemetryStore, err
}

func newLeader(
	cfg Config, c core, g *gossip.Gossip, telemetryStore *telemetry.Store, services serviceChecker,
	probes probeSender, linkProbes linkProbeSender,
) *leader.Loop {
	return leader.New(leader.Config{
		Node: c.id, Consensus: c.consensus, Lag: c.consensus.Lag, Gossip: g, Ping: g.Ping,
		Founders: cfg.BootstrapExpect, Facts: telemetryStore.Facts, Registry: cfg.Registry,
		Probe: probes.probe, Echo: linkProbes.probeLink, CheckService: services.checkService,
		Genesis: func(ctx context.Context) fsm.Op { return initialOp(ctx, cfg, c.member) },
		Contact: func(ctx context.Context, instance string, r rpc.ContactRequest) (rpc.ContactAnswer, error) {
			return rpc.CallTarget[rpc.ContactAnswer](ctx, c.port, c.consensus.Target(instance), rpc.MethodContact, r)
		},
		Elapsed: cfg.Elapsed, Metrics: cfg.Metrics, Logger: c.log,
	})
}

// initialOp returns the operation of a new cluster's first entry. It waits until the cluster id is on disk.
func initialOp(ctx context.Context, cfg Config, member *membership.Member) fsm.Op {
	select {
	case <-member.Joined():
	case <-ctx.Done():
	}
	lineage := uuid.New()
	lineage[6] = lineage[6]&0x0f | 0x80 // version 8 marks a cluster that enforces its quota (docs/internals/rules.md#s34)
	return fsm.Op{
		Actor: fsm.NodeActor(cfg.Node), Reason: "cluster bootstrapped",
		Body: &fsm.Genesis{ClusterID: member.ClusterID(), Name: cfg.Cluster, Lineage: lineage.String()},
	}
}

// newHolder creates the holder loop, or returns nil without a Runner.
func newHolder(cfg Config, tasks *copies.Service, disks *diskChecker) (*holder.Loop, error) {
	if cfg.Runner == nil {
		return nil, nil
	}
	return holder.New(holder.Config{
		Runner: cfg.Runner, State: tasks, Reports: tasks, Space: cfg.Space, CheckDisk: disks.checkAllVolumes,
		MaxPulls: cfg.MaxPulls, Logger: cfg.Logger.Named("holder"),
	})
}
