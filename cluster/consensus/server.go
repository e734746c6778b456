package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/internal/catchup"
	"github.com/holdfast-cluster/holdfast/cluster/logstore"
	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/transport"
)

// server is a raft server with its own transport. raft cannot change the leader's lease while it runs, so a new
// heartbeat timeout needs a new server over the same log and state machine (docs/internals/rules.md#s17). Open
// starts the first server; after that, only the goroutine of Run replaces it.
type server struct {
	raft                *raft.Raft
	trans               *serialTransport
	transportGoroutines sync.WaitGroup // waits for the goroutines of trans
	streams             *raftStreams
	calls               callTracker
	logs                raft.LogStore // the log, with a cache of recent entries
	retainingLog        *catchup.Log  // wraps logs for raft, and keeps entries that lagging followers need
	heartbeatTimeout    time.Duration
	reloadMu            sync.Mutex    // held by reloadConfig
	pendingConfigChange chan struct{} // size 1: held until a membership change has committed or failed
}

// startServer starts raft with the given heartbeat timeout. The state machine keeps its state unless the newest
// snapshot is ahead of it.
func (r *Runtime) startServer(disk *storage, heartbeat time.Duration) error {
	streams := &raftStreams{
		Listener: r.cfg.Port.Accept(transport.KindRaft), port: r.cfg.Port, admission: &r.streamAdmission,
		closed: make(chan struct{}), onDisconnect: r.leaderMissing.Notify, acceptedByPeer: map[string]*acceptedStreams{},
	}
	s := &server{heartbeatTimeout: heartbeat, streams: streams, pendingConfigChange: make(chan struct{}, 1)}
	s.trans = newSerialTransport(raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: streams, ServerAddressProvider: addressProvider(r.Target), Logger: r.cfg.RaftLogger("raft-net"),
		MaxPool: maxIdleStreams, MaxRPCsInFlight: 1, Timeout: requestTimeout, MsgpackUseNewTimeFormat: true,
	}), heartbeat)
	s.trans.onSendSnapshot = r.logSnapshotTransfer
	s.trans.generations = &streams.generations
	s.trans.onHeartbeatTimeout = streams.largeRequests.abortAllTo
	s.trans.committedTimeout = func() time.Duration { return r.View().Heartbeat.Timeout }
	disk.log.SetWriteLimit(logstore.WriteLimit(heartbeat))
	err := disk.log.Guard(func() error {
		list, err := disk.snapshots.List()
		if err != nil {
			return fmt.Errorf("list raft snapshots: %w", err)
		}
		config := r.raftConfig(heartbeat)
		config.NoSnapshotRestoreOnStart = len(list) > 0 && list[0].Index <= r.View().Index
		logs, stable := disk.log.ForRaft(nil)
		s.logs = logs
		s.retainingLog = r.newRetainingLog(s, disk)
		snapshots := failureReportingSnapshots{disk.snapshots, s.trans, r.snapshotFailed}
		s.raft, err = raft.NewRaft(config, r.machine, s.retainingLog, stable, snapshots, s.trans)
		return err
	})
	if failed := r.machine.failure(); failed != nil {
		err = failed // raft only reports that no snapshot could be restored
	} else if err != nil {
		err = fmt.Errorf("start raft: %w", err)
	}
	if err != nil {
		if s.raft != nil { // raft runs, but the state machine has failed
			_ = s.raft.Shutdown().Error()
		}
		s.trans.Close()
		return err
	}
	s.trans.raft.Store(s.raft)
	s.trans.shouldDelayCampaign.Store(new(func(term uint64) bool { return r.shouldDelayCampaign(s, term) }))
	s.trans.hasDiverged = func(a *raft.AppendEntriesRequest) bool { return r.hasDiverged(s.raft, a) }
	s.trans.skipStoredEntry = func(a *raft.AppendEntriesRequest) { skipStoredEntry(disk.log, s.raft.LastIndex(), a) }
	s.trans.onLeaderCommit = r.LearnCommitted
	s.trans.onSnapshotStall = func() { r.cfg.Port.CloseStreams(transport.KindRaft) }
	s.transportGoroutines.Go(s.trans.run)
	s.transportGoroutines.Go(func() { s.trans.commitNotifier.run(s.trans.closed) })
	r.server.Store(s)
	return nil
}

// Disconnect closes all raft connections. If this node leads, the others can then elect a new leader, even
// while a hanging disk delays this node's shutdown.
func (r *Runtime) Disconnect() {
	r.server.Load().trans.Close()
	r.cfg.Port.CloseStreams(transport.KindRaft)
}

// stopServer stops raft and waits until it no longer uses log and state.
func (r *Runtime) stopServer(s *server) error {
	s.calls.close()
	down := s.raft.Shutdown()
	s.trans.Close()
	r.cfg.Port.CloseStreams(transport.KindRaft)
	s.trans.CloseStreams()
	err := down.Error()
	s.trans.extraHeartbeats.Wait()
	s.transportGoroutines.Wait()
	return err
}

// heartbeatChange asks the goroutine of Run to restart raft with another heartbeat timeout.
type heartbeatChange struct {
	heartbeat time.Duration
	why       string
	result    chan error // size 1
}

// SetHeartbeat changes raft's heartbeat timeout, and returns once it is in effect. If this node is the leader, its
// term ends. If ctx ends first, the change may still happen.
func (r *Runtime) SetHeartbeat(ctx context.Context, heartbeat time.Duration, why string) error {
	change := heartbeatChange{heartbeat, why, make(chan error, 1)}
	select {
	case r.heartbeatChanges <- change:
	case <-ctx.Done():
		return fmt.Errorf("change heartbeat: %w", ctx.Err())
	case <-r.runDone:
		return ErrStopped
	}
	select {
	case err := <-change.result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("change heartbeat: %w", ctx.Err())
	case <-r.runDone:
		return ErrStopped
	}
}

// restartRaft saves a new heartbeat timeout to disk, and replaces the raft server with one that uses it. This node
// must not lead a term in the meantime. An error stops the node.
func (r *Runtime) restartRaft(ctx context.Context, change heartbeatChange) error {
	old, disk := r.server.Load(), r.storage.Load()
	if old.heartbeatTimeout == change.heartbeat {
		return nil
	}
	began := time.Now()
	err := disk.dir.Volume().Do(ctx, func() error { return disk.dir.SetHeartbeat(change.heartbeat) })
	if err != nil {
		return err
	}
	if err := errors.Join(r.stopServer(old), r.startServer(disk, change.heartbeat)); err != nil {
		return err
	}
	r.log.Info("raft restarted with another heartbeat", "heartbeat", change.heartbeat,
		"was", old.heartbeatTimeout, "why", change.why, "took", time.Since(began))
	return nil
}

// Heartbeat returns the heartbeat timeout with which raft runs, or 0 before Open. A leader keeps the timeout with
// which it was elected.
func (r *Runtime) Heartbeat() time.Duration {
	if s := r.server.Load(); s != nil {
		return s.heartbeatTimeout
	}
	return 0
}

// effectiveTimeout returns the longer of this node's heartbeat timeout and the committed one. Waits for other
// voters are based on it, because a leader may run with a shorter timeout than its followers need.
func (r *Runtime) effectiveTimeout() time.Duration {
	return max(r.Heartbeat(), r.View().Heartbeat.Timeout)
}

// maxAppendEntries is how many entries raft sends in one request.
const maxAppendEntries = 64

func (r *Runtime) raftConfig(heartbeat time.Duration) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(r.Instance())
	c.ProtocolVersion = raft.ProtocolVersionMax
	c.HeartbeatTimeout, c.ElectionTimeout = heartbeat, heartbeat
	c.LeaderLeaseTimeout = tuning.Lease(heartbeat)
	c.CommitTimeout = time.Second // commitNotifier tells followers sooner
	c.MaxAppendEntries = maxAppendEntries
	c.ShutdownOnRemove = false
	c.NoLegacyTelemetry = true
	r.cfg.Snapshots.applyTo(c)
	c.Logger = r.cfg.RaftLogger("raft")
	return c
}

// Bootstrap sets the first configuration of an empty raft log. It does nothing if there
// is one already.
func (r *Runtime) Bootstrap(servers []raft.Server) error {
	err := r.server.Load().raft.BootstrapCluster(raft.Configuration{Servers: servers}).Error()
	if errors.Is(err, raft.ErrCantBootstrap) {
		return nil
	}
	return err
}
