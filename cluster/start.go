package cluster

import (
	"context"
	"fmt"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/gossip"
	"github.com/holdfast-cluster/holdfast/cluster/internal/digest"
	"github.com/holdfast-cluster/holdfast/cluster/internal/hostnames"
	"github.com/holdfast-cluster/holdfast/cluster/internal/standings"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/replicas/driver"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// start opens and starts all parts in order. If it fails, the caller stops those that
// have started.
func (n *Node) start(ctx context.Context, parts *group) error {
	dir, err := n.openDir(parts)
	if err != nil {
		return err
	}
	n.names.Remember(dir.Names())
	parts.addCloser("host names", n.names.Close)
	n.record.ended = n.record.findEndedOwner(ctx, dir)
	if err := n.port.Bind(); err != nil {
		return err
	}
	close(n.bound)
	if err := n.gossip.UpdateMeta(n.gossipMeta()); err != nil { // fail before joining if the metadata is too large
		return err
	}
	n.log.Info("starting", "address", n.Address(), "cluster", n.cfg.Cluster, "cluster_id", n.member.ClusterID(), "instance", n.member.Instance(),
		"expect", n.cfg.BootstrapExpect, "join", n.cfg.Join, "profile", n.cfg.Profile, "data", n.cfg.DataDir)
	parts.run("node port", n.port.Run)
	n.archive.open(dir, parts)
	if err := n.consensus.Open(dir); err != nil {
		return err
	}
	parts.addCloser("raft", n.consensus.Close)
	if err := n.cfg.checkStoredLevel(n.consensus); err != nil {
		return err
	}
	if err := n.member.Open(dir); err != nil {
		return err
	}
	n.external.addOpen(0) // start the timeout for an external runner's first request
	n.disks.dir.Store(dir)
	n.runParts(dir, parts)
	return ctx.Err()
}

// runParts starts a goroutine for each part. The group stops them in reverse order, and then closes the
// files that [Node.start] has opened.
func (n *Node) runParts(dir *datadir.Dir, parts *group) {
	parts.run("raft log and state", n.consensus.Watch)
	parts.run("own name", n.watchNames)
	parts.run("addresses", n.consensus.Locate)
	parts.run("membership", n.withLobby(n.member.Run))
	parts.run("rpc", func(ctx context.Context) error {
		return transport.ServeRPC(ctx, n.port.Accept(transport.KindRPC), n.newRPCServer().Serve)
	})
	parts.run("gossip", n.withLobby(n.gossip.Run))
	parts.run("end of the lobby", n.leaveLobby)
	parts.run("telemetry", n.telemetry.Run)
	parts.run("announcements", n.member.Enrol)
	parts.run("unwanted vote", n.member.WarnOfVote)
	parts.run("sizes", n.copies.SendSizes)
	if n.holder != nil {
		parts.run("holder loop", n.holder.Run)
	}
	if n.driver != nil {
		parts.run("specs of copies", func(ctx context.Context) error {
			n.driver.Record(ctx, dir)
			return nil
		})
		parts.run("adapter", n.driver.Run)
	}
	if n.owners != nil {
		parts.run("owned chains", n.owners.Run)
	}
	parts.run("loads of chains", n.loads.Run)
	if n.cfg.Adapter != nil {
		parts.run("standings", n.replicaReports.Run)
	}
	parts.run("leadership", n.consensus.Run) // runs n.leader in each term that this node wins
	parts.run("size of the log", n.consensus.BoundLog)
	parts.run("snapshots in use", n.consensus.PostponeSnapshots)
	parts.run("unreadable snapshots", n.consensus.ReplaceSnapshots)
	parts.run("progress of followers", n.catchUps.logCatchUps)
	parts.run("first snapshot", n.consensus.SnapshotReplayed)
	parts.run("timers", n.consensus.WatchTimers)
	parts.run("elections", n.consensus.WatchElections)
	parts.run("leader probe", n.consensus.WatchLeader)
	parts.run("links to the leader", n.links.WatchLeader)
	parts.run("gossip packets", n.links.WatchGossip)
	parts.run("seeds and voters", n.isolation.run)
	parts.run("missing history", n.archive.fill)
	parts.run("comparison of states", n.digests.Run)
	parts.run("majority's state", n.digests.Preserve)
	if n.cfg.Certificate != nil {
		parts.run("certificate", n.certificate.watchCertificate)
	}
	parts.run("readiness", n.ready.watch)
	parts.run("slow followers", n.catchUps.watchFollowers)
	parts.run("gauges", gauges{n.core, n.ready, n.cfg.Metrics}.run)
}

// Check reports problems that would otherwise end Run only after a slow start: a data
// directory that another process uses, or a node port that is not free. It releases both
// before it returns.
func (n *Node) Check() error {
	used, err := datadir.InUse(n.cfg.DataDir)
	if used {
		err = fmt.Errorf("data directory %s is in use by another process: %w", n.cfg.DataDir, datadir.ErrInUse)
	}
	if err != nil {
		return fmt.Errorf("node %s: %w", n.cfg.Node, err)
	}
	port, err := transport.New(transport.Config{Network: n.cfg.Network, Listen: n.cfg.Listen, Advertise: n.cfg.Advertise, Identity: n.member.Identity})
	if err == nil {
		err = port.Bind()
	}
	if err != nil {
		return fmt.Errorf("node %s: %w", n.cfg.Node, err)
	}
	return port.Close()
}

// openDir locks and checks the data directory.
func (n *Node) openDir(parts *group) (*datadir.Dir, error) {
	dir, err := datadir.Open(n.cfg.DataDir, datadir.Options{Gate: n.cfg.Gate})
	if err != nil {
		return nil, err
	}
	parts.addCloser("data directory", func() {
		dir.Volume().Stop(diskStopTimeout)
		n.disks.contents.Stop(diskStopTimeout)
		n.disks.leases.Stop(diskStopTimeout)
		if err := dir.Close(); err != nil {
			n.log.Error("close the data directory", "error", err)
		}
	})
	return dir, n.member.Bind(dir)
}

// watchNames keeps resolving this node's advertised host name, and reports host names that do not resolve
// as they should.
func (n *Node) watchNames(ctx context.Context) error {
	return n.names.Watch(ctx, hostnames.Config{
		Port: n.port, Listen: n.cfg.Listen, Seeds: n.cfg.Join, Dir: n.disks.dir.Load(), Logger: n.log,
		Peers: n.nodes.aliveAddresses, Services: n.nodes.serviceAddresses,
		Report: func(why string) { n.conditions.report(placement.ConditionName, why) },
	})
}

// gossipHTTPMax is the maximum length of [gossip.Meta.HTTP].
const gossipHTTPMax = 200

// gossipMeta returns the metadata that this node announces through gossip.
func (n *Node) gossipMeta() gossip.Meta {
	http := n.cfg.HTTP
	if len(http) > gossipHTTPMax {
		http = "" // other nodes read the address from the replicated state
	}
	return gossip.Meta{
		ClusterID: n.member.ClusterID(), Instance: n.member.Instance(), Node: n.Address(), HTTP: http,
		Role: gossip.Server, FeatureMin: feature.Base, FeatureMax: fsm.Level,
	}
}

// newRPCServer returns the handlers for the calls of other nodes.
func (n *Node) newRPCServer() *rpc.Server {
	return &rpc.Server{
		ClusterID: n.member.ClusterID, Calls: n.cfg.Metrics.Calls,
		Public: map[string]rpc.Handler{
			rpc.MethodPledge: rpc.Handle(n.answerPledge),
			rpc.MethodJoin:   rpc.Handle(n.member.AnswerJoin),

			rpc.MethodJoinNonVoter: rpc.Handle(n.member.AnswerJoinNonVoter),
		},
		Members: map[string]rpc.Handler{
			rpc.MethodLeave:     rpc.Handle(n.member.AnswerLeave),
			rpc.MethodStopping:  rpc.Handle(n.leader.AnswerStopping),
			rpc.MethodReport:    rpc.Handle(n.copies.AnswerReport),
			rpc.MethodAwait:     rpc.Handle(n.copies.AnswerAwait),
			rpc.MethodProbe:     rpc.Handle(n.probes.answerProbe),
			rpc.MethodEcho:      rpc.Handle(n.linkProbes.answerLinkProbe),
			rpc.MethodTerm:      rpc.Handle(n.consensus.AnswerTerm),
			rpc.MethodHeartbeat: rpc.Handle(n.member.AnswerHeartbeat),
			rpc.MethodContact:   rpc.Handle(n.leader.AnswerContact),
			rpc.MethodHistory:   rpc.Handle(n.archive.answerHistory),
			rpc.MethodLease:     rpc.Handle(n.leases.AnswerRenew),
			rpc.MethodRelease:   rpc.Handle(n.leases.AnswerRelease),
			rpc.MethodCheck:     rpc.Handle(n.services.answerCheck),
			rpc.MethodLoad:      rpc.Handle(n.inbox.answerLoads),
			rpc.MethodSync:      rpc.Handle(n.workers.answerSync),
			rpc.MethodSpecs:     rpc.Handle(n.disks.answerSpecs),
			standings.Method:    rpc.Handle(n.inbox.answerReplicaReports),
			driver.RenewMethod:  answerRenewals(n.driver),
			digest.MethodKeep:   rpc.Handle(n.digests.AnswerKeep),
			digest.MethodSum:    rpc.Handle(n.digests.AnswerSum),
			digest.MethodTell:   rpc.Handle(n.digests.AnswerTell),
		},
	}
}
