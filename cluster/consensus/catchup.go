package consensus

import (
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/internal/catchup"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/placement"
)

// InstallSnapshot sends a snapshot, and records the progress.
func (t *serialTransport) InstallSnapshot(
	id raft.ServerID, to raft.ServerAddress,
	args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	transfer := &catchup.Transfer{
		Tracker: &t.catchUps, To: id, Request: args, Data: data,
		OnStart: func() { t.onSendSnapshot(id, args) },
	}
	defer transfer.End()
	return t.NetworkTransport.InstallSnapshot(id, to, args, resp, transfer)
}

// skipStoredEntry rewrites a repeated AppendEntries request that raft would refuse needlessly.
//
// Suppose that n2 installs a snapshot up to index 100 and stores the entries 101 to 110, but its answer is
// lost. The leader repeats the request, with 100 as the previous entry. raft looks for entry 100 in n2's log,
// does not find it, and refuses, so the leader would send another snapshot. skipStoredEntry makes 101 the
// previous entry instead. That is safe: the leader could have sent this request itself, and raft checks it like
// any other.
func skipStoredEntry(log raft.LogStore, lastIndex uint64, a *raft.AppendEntriesRequest) {
	if len(a.Entries) == 0 || a.PrevLogEntry == 0 || a.PrevLogEntry >= lastIndex {
		return
	}
	var stored raft.Log
	if !errors.Is(log.GetLog(a.PrevLogEntry, &stored), raft.ErrLogNotFound) {
		return
	}
	first := a.Entries[0]
	if first == nil || log.GetLog(first.Index, &stored) != nil || stored.Term != first.Term {
		return
	}
	a.PrevLogEntry = first.Index
	a.PrevLogTerm = first.Term
	a.Entries = a.Entries[1:]
}

// leadingTerm returns the term in which this server leads, or 0.
func (t *serialTransport) leadingTerm() uint64 {
	if r := t.raft.Load(); r != nil && r.State() == raft.Leader {
		return r.CurrentTerm()
	}
	return 0
}

// newRetainingLog wraps the log of s, so that it keeps entries for followers that are catching up.
func (r *Runtime) newRetainingLog(s *server, disk *storage) *catchup.Log {
	return &catchup.Log{
		LogStore: s.logs, Tracker: &s.trans.catchUps, Term: s.trans.leadingTerm,
		Affordable: func() (uint64, error) {
			r.measureSnapshot()
			_, entries, err := measureLog(disk.log, maxRetainedBytes(r.logLimit()))
			return entries, err
		},
	}
}

func (r *Runtime) logSnapshotTransfer(to raft.ServerID, snapshot *raft.InstallSnapshotRequest) {
	r.log.Info("sending a snapshot", "follower", r.nameOf(string(to)),
		"bytes", snapshot.Size, "index", snapshot.LastLogIndex)
}

// nameOf returns the node id of a server, or its instance if the server has not registered yet.
func (r *Runtime) nameOf(instance string) placement.NodeID {
	if node := r.NodeOf(instance); node != nil {
		return node.ID
	}
	return placement.NodeID(instance)
}

// CatchingUp returns the followers that are catching up, or nil if this node does not lead.
func (r *Runtime) CatchingUp() []rpc.CatchUp {
	s := r.server.Load()
	if s == nil {
		return nil
	}
	all := s.trans.catchUps.Progress(s.trans.leadingTerm(), s.raft.CommitIndex())
	for i := range all {
		all[i].Node = r.nameOf(all[i].Instance)
	}
	return all
}

// isCatchUpOnTrack reports whether a follower is catching up from its first snapshot, and fast enough to
// succeed.
func (r *Runtime) isCatchUpOnTrack() bool {
	return slices.ContainsFunc(r.CatchingUp(), func(c rpc.CatchUp) bool { return c.Snapshots == 1 && !c.TooSlow() })
}

// Receiving returns the progress of the snapshot that this node is receiving or loading, if there is one.
func (r *Runtime) Receiving() (progress rpc.CatchUp, ok bool) {
	s := r.server.Load()
	if s == nil {
		return progress, false
	}
	snapshot := s.trans.incomingSnapshot.Load()
	if snapshot == nil {
		return progress, false
	}
	return rpc.CatchUp{
		Node: r.cfg.Node, Instance: r.Instance(), Snapshots: 1,
		Entries:       max(r.Committed(), snapshot.LastLogIndex) - snapshot.LastLogIndex,
		SnapshotBytes: snapshot.Size, SnapshotDone: s.trans.snapshotReceived.Load(),
	}, true
}

// LearnReceived records how many bytes of its snapshot a follower has. It must not be called before Open.
func (r *Runtime) LearnReceived(instance string, bytes int64) {
	r.server.Load().trans.catchUps.Received(raft.ServerID(instance), bytes)
}

// PostponeSnapshots keeps raft's periodic snapshots from disrupting a follower's catch-up. It runs until ctx
// ends.
//
// After a restore, for example, the last entry of the leader's snapshot is not in the log. raft can then send
// the following entries only while that snapshot is its newest. So periodic snapshots are suspended while a
// follower depends on such a snapshot. [Runtime.BoundLog] still writes snapshots.
func (r *Runtime) PostponeSnapshots(ctx context.Context) error {
	usual := r.raftConfig(0).SnapshotThreshold
	for beat.Wait(ctx, time.Second) {
		s := r.server.Load()
		threshold := usual
		if slices.ContainsFunc(s.retainingLog.SnapshotsInUse(), r.lacksEntry) {
			threshold = math.MaxUint64
		}
		if s.raft.ReloadableConfig().SnapshotThreshold == threshold {
			continue
		}
		if err := s.reloadConfig(func(c *raft.ReloadableConfig) { c.SnapshotThreshold = threshold }); err != nil {
			return err
		}
	}
	return nil
}
