package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/logstore"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
)

// snapshotHandOverMinGap is the minimum time between two hand-overs of leadership by a node that has no
// readable snapshot. The next leader may have the same problem.
const snapshotHandOverMinGap = time.Minute

// failureReportingSnapshots wraps the snapshot store for raft. It signals when a leader cannot find or open its
// snapshot, because raft only logs that, and tries the same snapshot again.
type failureReportingSnapshots struct {
	raft.SnapshotStore
	trans  *serialTransport
	failed chan<- struct{}
}

// List implements raft.SnapshotStore. A leader calls it whenever a follower needs a snapshot.
func (w failureReportingSnapshots) List() ([]*raft.SnapshotMeta, error) {
	if w.trans.leadingTerm() != 0 {
		_, err := newestSnapshot(w.trans.raft.Load(), w.SnapshotStore)
		w.signalIfError(err)
	}
	return w.SnapshotStore.List()
}

// Open implements raft.SnapshotStore.
func (w failureReportingSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, state, err := w.SnapshotStore.Open(id)
	w.signalIfError(err)
	return meta, state, err
}

func (w failureReportingSnapshots) signalIfError(err error) {
	if err != nil {
		chans.Signal(w.failed)
	}
}

// newestSnapshot returns the id of the snapshot that raft would send. It fails if the last snapshot that raft
// wrote is no longer listed, because it was deleted or its metadata is unreadable. An older snapshot is no
// substitute, since the entries after it may have been compacted.
func newestSnapshot(server *raft.Raft, store raft.SnapshotStore) (string, error) {
	written, _ := strconv.ParseUint(server.Stats()["last_snapshot_index"], 10, 64)
	list, err := store.List()
	if err != nil {
		return "", err
	}
	if len(list) == 0 || list[0].Index < written {
		return "", fmt.Errorf("the snapshot up to entry %d is missing", written)
	}
	return list[0].ID, nil
}

// checkSnapshot returns an error if raft cannot send its snapshot.
func (r *Runtime) checkSnapshot() error {
	store := r.storage.Load().snapshots
	id, err := newestSnapshot(r.Raft(), store)
	if err != nil {
		return err
	}
	_, state, err := store.Open(id) // verifies the checksums
	if err != nil {
		return fmt.Errorf("read snapshot %s: %w", id, err)
	}
	return state.Close()
}

// ReplaceSnapshots writes a new snapshot whenever this node leads and cannot read the one that a follower
// needs. If that fails twice, it hands over (docs/internals/rules.md#s33). It runs until ctx ends.
func (r *Runtime) ReplaceSnapshots(ctx context.Context) error {
	var yielded time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.snapshotFailed:
		}
		// Check raft's state instead of waiting for a Term: the term's first commit may depend on the follower that
		// needs the snapshot.
		for tries := 0; r.Raft().State() == raft.Leader && ctx.Err() == nil; tries++ {
			err := r.replaceSnapshot(ctx)
			if err == nil {
				break
			}
			r.log.Warn("cannot replace the raft snapshot", "error", err)
			// Do not hand over after the first failure, which may be due to a membership change.
			if tries > 0 && time.Since(yielded) >= snapshotHandOverMinGap && r.handOverForSnapshot(ctx) {
				yielded = time.Now()
			}
			wait.Sleep(ctx, snapshotRetryDelay)
		}
		r.snapshotUnreadable.Store(false)
	}
}

// replaceSnapshot writes a snapshot, unless the newest one can be read.
func (r *Runtime) replaceSnapshot(ctx context.Context) error {
	err := r.checkSnapshot()
	if err == nil {
		return nil
	}
	r.snapshotUnreadable.Store(true)
	r.log.Warn("a follower needs the raft snapshot, which cannot be read: writing a new one", "error", err)
	// raft refuses a snapshot until an entry follows the last change of the configuration, such as the
	// one that has added the follower.
	if term := r.Term(); term != nil {
		briefly, cancel := context.WithTimeout(ctx, max(minConfirmTimeout, r.effectiveTimeout()))
		_, _ = term.Propose(briefly, Fence{}) // fails if the majority needs that follower
		cancel()
	}
	if err := r.awaitFuture(ctx, func() raft.Future { return r.Raft().Snapshot() }); err != nil {
		return err
	}
	// Move damaged snapshots aside. With corrupt metadata, one could look newer than it is, and raft would keep
	// it.
	disk := r.storage.Load()
	damaged, err := logstore.CheckContinuous(disk.log, disk.snapshots, disk.path)
	if len(damaged) > 0 || err != nil {
		r.log.Warn("setting damaged raft snapshots aside", "snapshots", damaged, "in", disk.path, "error", err)
	}
	return r.checkSnapshot()
}

// handOverForSnapshot transfers leadership, and reports whether another voter has taken over. It tries the
// voters in random order, so that two with the same fault do not pass leadership back and forth forever.
func (r *Runtime) handOverForSnapshot(ctx context.Context) bool {
	term := r.Term()
	if term == nil {
		return false
	}
	voters := r.preferredSuccessors(term.otherVoters())
	for _, i := range rand.Perm(len(voters)) {
		if term.TransferLeadership(ctx, &voters[i]) == nil {
			r.log.Warn("handed leadership over, because this node has no snapshot to send")
			return true
		}
	}
	return false
}

// LacksSnapshotFor reports whether a follower whose log ends at index needs a snapshot that this leader
// cannot read.
func (r *Runtime) LacksSnapshotFor(index uint64) bool {
	return r.snapshotUnreadable.Load() && r.lacksEntry(index)
}

// lacksEntry reports whether the log has no entry at index.
func (r *Runtime) lacksEntry(index uint64) bool {
	return errors.Is(r.storage.Load().log.GetLog(index, new(raft.Log)), raft.ErrLogNotFound)
}
