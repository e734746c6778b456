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
func (n *Node) start(ctx context.Context, parts *partGroup) error {
	dir, err := n.openDir(parts)
	if err != nil {
		return err
	}
	n.hostNames.Remember(dir.Names())
	parts.addCloser("host names", n.hostNames.Close)
	n.ownerRecord.endedProcess = n.ownerRecord.findEndedOwner(ctx, dir)
	if err := n.port.Bind(); err != nil {
		return err
	}
	close(n.portBound)
	if err := n.gossip.UpdateMeta(n.gossipMeta()); err != nil { // fail before joining if the metadata is too large
		return err
	}
	n.log.Info("starting", "address", n.Address(), "cluster", n.cfg.Cluster, "cluster_id", n.member.ClusterID(), "instance", n.member.Instance(),
		"expect", n.cfg.BootstrapExpect, "join", n.cfg.Join, "profile", n.cfg.Profile, "data", n.cfg.DataDir)
	parts.run("node port", n.port.Run)
	n.history.open(dir, parts)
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
	n.externalRunner.addInFlight(0) // start the timeout for an external runner's first request
	n.disks.dir.Store(dir)
	n.runParts(dir, parts)
	return ctx.Err()
}

// runParts starts a goroutine for each part. The group stops them in reverse order, and then closes the
// files that [Node.start] has opened.
func (n *Node) runParts(dir *datadir.Dir, parts *partGroup) {
	parts.run("raft log and state", n.consensus.Watch)
	parts.run("own name", n.watchHostNames)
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
	if meter, ok := n.cfg.Adapter.(volumeMeter); ok {
		parts.run("adapter's volume", func(ctx context.Context) error { return n.volume.watch(ctx, meter) })
	}
	if n.ownerSession != nil {
		parts.run("owned chains", n.ownerSession.Run)
		parts.run("record of the stop", n.recordStop) // ends first: calls that are cut short would look saved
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
	parts.run("links to the leader", n.linkChecker.WatchLeader)
	parts.run("gossip packets", n.linkChecker.WatchGossip)
	parts.run("seeds and voters", n.isolationMonitor.run)
	parts.run("missing history", n.history.fillGaps)
	parts.run("comparison of states", n.stateComparer.Run)
	parts.run("majority's state", n.stateComparer.Preserve)
	if n.cfg.Certificate != nil {
		parts.run("certificate", n.certificate.watchCertificate)
	}
	parts.run("readiness", n.readiness.watchOwnLag)
	parts.run("slow followers", n.catchUps.watchFollowers)
	parts.run("gauges", gaugeUpdater{n.core, n.readiness, n.cfg.Metrics}.run)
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
func (n *Node) openDir(parts *partGroup) (*datadir.Dir, error) {
	dir, err := datadir.Open(n.cfg.DataDir, datadir.Options{Gate: n.cfg.Gate})
	if err != nil {
		return nil, err
	}
	parts.addCloser("data directory", func() {
		dir.Volume().Stop(diskStopTimeout)
		n.disks.contentVolume.Stop(diskStopTimeout)
		n.disks.leaseVolume.Stop(diskStopTimeout)
		if err := dir.Close(); err != nil {
			n.log.Error("close the data directory", "error", err)
		}
	})
	return dir, n.member.Bind(dir)
}

// watchHostNames keeps resolving this node's advertised host name, and reports host names that do not resolve
// as they should.
func (n *Node) watchHostNames(ctx context.Context) error {
	return n.hostNames.Watch(ctx, hostnames.Config{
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
			rpc.MethodProbe:     rpc.Handle(n.prober.answerProbe),
			rpc.MethodEcho:      rpc.Handle(n.linkProbes.answerLinkProbe),
			rpc.MethodTerm:      rpc.Handle(n.consensus.AnswerTerm),
			rpc.MethodHeartbeat: rpc.Handle(n.member.AnswerHeartbeat),
			rpc.MethodContact:   rpc.Handle(n.leader.AnswerContact),
			rpc.MethodHistory:   rpc.Handle(n.history.answerHistory),
			rpc.MethodLease:     rpc.Handle(n.leaseLink.AnswerRenew),
			rpc.MethodRelease:   rpc.Handle(n.leaseLink.AnswerRelease),
			rpc.MethodCheck:     rpc.Handle(n.serviceChecker.answerCheck),
			rpc.MethodLoad:      rpc.Handle(n.leaderInbox.answerLoads),
			rpc.MethodSync:      rpc.Handle(n.workers.answerSync),
			rpc.MethodSpecs:     rpc.Handle(n.disks.answerSpecs),
			standings.Method:    rpc.Handle(n.leaderInbox.answerReplicaReports),
			driver.RenewMethod:  answerRenewals(n.driver),
			digest.MethodKeep:   rpc.Handle(n.stateComparer.AnswerKeep),
			digest.MethodSum:    rpc.Handle(n.stateComparer.AnswerSum),
			digest.MethodTell:   rpc.Handle(n.stateComparer.AnswerTell),
		},
	}
}
