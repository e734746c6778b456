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

// assemble makes the parts, each from those above it, and the Node last. An argument &later.x marks a
// cycle: that part is made further down. [Node.start] gives the parts their files, and runs them.
// [Node.Run] stops them in the reverse order, after it has handed over the owned chains and the lead.
func assemble(cfg Config) (*Node, error) {
	var later laterParts
	log := cfg.Logger.With("node", string(cfg.Node))
	names := hostnames.New(cfg.Network)
	cfg.Logger = log
	cfg.Network = names
	repeated := new(throttle)
	disks := newDisks(cfg)
	record := &ownerRecord{boot: cfg.Boot, owns: cfg.canOwn(), program: cfg.OwnProgram, disks: disks, log: log}
	past := history.New(history.Config{SizeMax: cfg.HistoryBytes, Gate: cfg.Gate, Logger: log.Named("history")})

	// These parts make the node a member, which can lead.
	port, err := newPort(cfg, names, &later.gatekeeper, &later.member, &later.addresses)
	if err != nil {
		return nil, err
	}
	raft := newConsensus(cfg, port, disks, past, &later.member, &later.gossip, &later.leader, &later.digests)
	member := newMember(cfg, port, raft, record, repeated, &later.gossip, &later.leader)
	c := core{cfg.Node, log, port, raft, member}
	nodes := directory{cfg.Node, raft}
	volume := newAdapterVolume(cfg, raft.View)
	cfg.Telemetry = volume.sample
	gossip, facts, err := newGossip(cfg, c, names, nodes, &later.gossip)
	if err != nil {
		return nil, err
	}
	caller := transport.NewCaller(port) // probes, checks and comparisons share its streams
	services := serviceChecker{c, caller, names}
	lead := newLeader(cfg, c, gossip, facts, services, &later.probes, &later.echoes)
	conditions := &ownConditions{leader: lead}
	certificate := &certificateWatch{core: c, state: cfg.Certificate, conditions: conditions}

	// These hold copies and own chains.
	tasks := copies.New(cfg.Node, port, raft, member)
	holder, err := newHolder(cfg, tasks, disks)
	if err != nil {
		return nil, err
	}
	inbox := inbox{c, lead}
	loads := newLoads(cfg, inbox)
	standings := newStandings(inbox)
	driven := drivenNode{c, &later.keeper, transport.NewCaller(port), disks, tasks, standings, volume}
	driver := newDriver(cfg, driven, record)
	external := new(externalRunner)
	health := health{disks, holder, driver, external}
	leases, owners := newOwners(cfg, c, lead, health, certificate)
	workers := &workerRelay{core: c, caller: transport.NewCaller(port), leader: lead}

	// These watch the node and its peers.
	echoes := &echoer{c, transport.NewCaller(port), lead, disks, conditions}
	catchUps := &catchUps{core: c, leader: lead}
	links := newLinks(cfg, linkView{c, gossip, certificate, conditions, catchUps}, nodes, echoes)
	scorers := &scorerNames{core: c, leader: lead, registry: cfg.Registry}
	probes := &prober{c, caller, lead, health, certificate, links, scorers, catchUps, repeated}
	ready := &readiness{core: c, catchUps: catchUps}
	digests := digest.New(digest.Config{
		Consensus: raft, Caller: caller, LeaderTime: lead.Now, Metrics: cfg.Metrics, Logger: log.Named("digest"),
	})

	// This closes the cycles. No part learns of another part after this.
	later.gatekeeper.gatekeeper = member
	later.member.newcomer = member
	later.addresses.addressBook = raft
	later.gossip.gossiper = gossip
	later.leader.termLeader = lead
	later.digests.applyObserver = digests
	later.probes.probeSender = probes
	later.echoes.echoSender = echoes
	if owners != nil {
		later.keeper.ownership = owners.Keeper
	}

	failed, fail := context.WithCancelCause(context.Background())
	killed, kill := context.WithCancel(context.Background())
	return &Node{
		cfg: cfg, core: c, names: names, disks: disks, nodes: nodes, gossip: gossip, telemetry: facts, leader: lead,
		https: newTermTransport(port, nodes), pulls: port.NodeTransport(transport.KindPull, nodes.instanceOf),
		lobby: newLobby(cfg),

		copies: tasks, holder: holder, driver: driver, external: external, record: record, leases: leases,
		owners: owners, workers: workers, inbox: inbox, loads: loads, standings: standings,

		conditions: conditions, certificate: certificate, services: services, echoes: echoes, links: links,
		scorers: scorers, catchUps: catchUps, probes: probes, ready: ready, digests: digests,
		archive: archive{c, past, ready, cfg.Metrics},
		isolation: isolationWatch{
			c, cfg.Join, cfg.DataDir, cfg.Wrap.ClientConn != nil, names, conditions, repeated,
		},

		failed: failed, fail: fail, bound: make(chan struct{}),
		killed: killed, kill: kill,
	}, nil
}
