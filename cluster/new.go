package cluster

import (
	"context"
	"fmt"

	"github.com/holdfast-cluster/holdfast/cluster/copies"
	"github.com/holdfast-cluster/holdfast/cluster/history"
	"github.com/holdfast-cluster/holdfast/cluster/internal/digest"
	"github.com/holdfast-cluster/holdfast/cluster/internal/hostnames"
	"github.com/holdfast-cluster/holdfast/transport"
)

// New checks the configuration and creates a node. It opens no files and starts nothing.
// An error names the invalid field.
func New(cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	n, err := assemble(cfg.withDefaults())
	if err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	return n, nil
}

// assemble creates the parts of a node in dependency order, and the Node last. Where two parts need each
// other, the first one gets a placeholder, &later.x, which is filled in at the end (see
// [partPlaceholders]).
//
// assemble starts nothing. [Node.start] opens the files and runs the parts. [Node.Run] stops the parts in
// reverse order, after the node has handed over its owned chains, its vote and its leadership.
func assemble(cfg Config) (*Node, error) {
	var later partPlaceholders
	log := cfg.Logger.With("node", string(cfg.Node))
	names := hostnames.New(cfg.Network)
	cfg.Logger = log
	cfg.Network = names
	logThrottle := new(throttle)
	disks := newDiskChecker(cfg)
	record := newOwnerRecord(cfg, disks)
	historyStore := history.New(history.Config{SizeMax: cfg.HistoryBytes, Gate: cfg.Gate, Logger: log.Named("history")})

	// These parts let the node join a cluster, take part in raft, and lead.
	port, err := newPort(cfg, names, &later.gatekeeper, &later.member, &later.addresses)
	if err != nil {
		return nil, err
	}
	raft := newConsensus(cfg, port, disks, historyStore, &later.member, &later.gossip, &later.leader, &later.digests)
	member := newMember(cfg, port, raft, record, logThrottle, &later.gossip, &later.leader)
	c := core{cfg.Node, log, port, raft, member}
	nodes := nodeDirectory{cfg.Node, raft}
	volume := newAdapterVolume(cfg, raft.View)
	cfg.Telemetry = volume.sample
	gossip, telemetryStore, err := newGossip(cfg, c, names, nodes, &later.gossip)
	if err != nil {
		return nil, err
	}
	caller := transport.NewCaller(port) // shared by probes, service checks and state comparisons
	services := serviceChecker{c, caller, names}
	lead := newLeader(cfg, c, gossip, telemetryStore, services, &later.probes, &later.linkProbes)
	conditions := &ownConditions{leader: lead}
	certificate := &certificateMonitor{core: c, readState: cfg.Certificate, conditions: conditions}

	// These parts hold copies and own chains.
	tasks := copies.New(cfg.Node, port, raft, member)
	holder, err := newHolder(cfg, tasks, disks)
	if err != nil {
		return nil, err
	}
	inbox := leaderInbox{c, lead}
	loads := newLoadReporter(cfg, inbox)
	replicaReports := newReplicaReporter(inbox)
	driven := driverHost{c, &later.keeper, transport.NewCaller(port), disks, tasks, replicaReports, volume}
	driver := newDriver(cfg, driven, record)
	external := new(externalRunner)
	health := healthChecker{disks, holder, driver, external}
	leases, owners := newOwnerSession(cfg, c, lead, health, certificate)
	workers := &workerRelay{core: c, caller: transport.NewCaller(port), leader: lead}

	// These parts monitor the node and its peers.
	linkProbes := &linkProber{c, transport.NewCaller(port), lead, disks, conditions}
	catchUps := &catchUpMonitor{core: c, leader: lead}
	links := newLinkChecker(cfg, linkCheckHost{c, gossip, certificate, conditions, catchUps}, nodes, linkProbes)
	scorers := &scorerNames{core: c, leader: lead, registry: cfg.Registry}
	probes := &prober{c, caller, lead, health, certificate, links, scorers, catchUps, logThrottle}
	ready := &readiness{core: c, catchUps: catchUps}
	digests := digest.New(digest.Config{
		Consensus: raft, Caller: caller, LeaderTime: lead.Now, Metrics: cfg.Metrics, Logger: log.Named("digest"),
	})

	// Fill in the placeholders, now that all parts exist.
	later.gatekeeper.streamAdmitter = member
	later.member.joinState = member
	later.addresses.addressBook = raft
	later.gossip.gossiper = gossip
	later.leader.leaderLoop = lead
	later.digests.applyObserver = digests
	later.probes.probeSender = probes
	later.linkProbes.linkProbeSender = linkProbes
	if owners != nil {
		later.keeper.ownershipTimer = owners.Keeper
	}

	failed, fail := context.WithCancelCause(context.Background())
	killed, kill := context.WithCancel(context.Background())
	return &Node{
		cfg: cfg, core: c, hostNames: names, disks: disks, nodes: nodes, gossip: gossip,
		telemetry: telemetryStore, volume: volume, leader: lead,
		httpTransport: newTermAwareTransport(port, nodes),
		pullTransport: port.NodeTransport(transport.KindPull, nodes.instanceOf),
		lobby:         newLobby(cfg),

		copies: tasks, holder: holder, driver: driver, externalRunner: external, ownerRecord: record, leaseLink: leases,
		ownerSession: owners, workers: workers, leaderInbox: inbox, loads: loads, replicaReports: replicaReports,

		conditions: conditions, certificate: certificate, serviceChecker: services,
		linkProbes: linkProbes, linkChecker: links,
		scorers: scorers, catchUps: catchUps, prober: probes, readiness: ready, stateComparer: digests,
		history: historyService{c, historyStore, ready, cfg.Metrics},
		isolationMonitor: isolationMonitor{
			c, cfg.Join, cfg.DataDir, cfg.Wrap.ClientConn != nil, names, conditions, logThrottle,
		},

		failedCtx: failed, markFailed: fail, portBound: make(chan struct{}),
		killedCtx: killed, kill: kill,
	}, nil
}
