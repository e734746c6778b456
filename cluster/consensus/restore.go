package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Limits of a restore.
const (
	restoreTimeout  = time.Minute // how long raft may take to start the restore
	restoreBytesMax = 4 << 30     // largest snapshot; it is buffered on the log's disk
)

// Names of temporary snapshot files.
const (
	restorePrefix = "restore-"
	restoreSuffix = ".tmp"
)

// removeRestoreFiles removes files left by a crash during a restore.
func removeRestoreFiles(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if name := entry.Name(); strings.HasPrefix(name, restorePrefix) && strings.HasSuffix(name, restoreSuffix) {
			err = errors.Join(err, os.Remove(filepath.Join(dir, name)))
		}
	}
	return err
}

// RestoreOptions says how to restore a snapshot.
type RestoreOptions struct {
	By      string // requester, for the log
	Foreign bool   // allow a snapshot of another cluster

	Actor, Reason string // for the audit log; Actor defaults to By
}

// restoreRequest asks the goroutine of Run to restore a snapshot.
type restoreRequest struct {
	snapshot io.ReadSeeker
	opts     RestoreOptions
	result   chan error // size 1
}

// Restore replaces the state of the cluster with a saved snapshot, under a new lineage
// and a restore guard (docs/internals/rules.md#s5). Only the leader can do this; its term ends,
// and it starts over as if newly elected. A snapshot that is damaged, from another
// cluster or of a newer feature level is rejected and changes nothing. If ctx ends before
// the result is known, the restore may still happen.
func (r *Runtime) Restore(ctx context.Context, saved io.Reader, opts RestoreOptions) error {
	if !r.IsLeader() {
		return r.NotLeader()
	}
	select {
	case r.restoreLock <- struct{}{}:
		defer func() { <-r.restoreLock }()
	default:
		return &rpc.RefusedError{Code: placement.Overloaded, Detail: "another snapshot is being restored; retry later"}
	}
	file, err := r.createRestoreFile()
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	if err := r.copyAndCheckSnapshot(file, saved, opts); err != nil {
		return err
	}
	request := restoreRequest{file, opts, make(chan error, 1)}
	select {
	case r.restoreRequests <- request:
		return <-request.result
	case <-ctx.Done():
		return fmt.Errorf("restore: %w", ctx.Err())
	case <-r.runDone:
		return ErrStopped
	}
}

// createRestoreFile creates a temporary file next to raft's own.
func (r *Runtime) createRestoreFile() (*os.File, error) {
	file, err := os.CreateTemp(r.storage.Load().path, restorePrefix+"*"+restoreSuffix)
	if err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}
	return file, nil
}

// copyAndCheckSnapshot copies a snapshot to the file and validates it there. Copying may be slow, so it happens
// before the term ends, and only a valid snapshot ends the term.
func (r *Runtime) copyAndCheckSnapshot(file *os.File, saved io.Reader, opts RestoreOptions) error {
	invalid := func(format string, args ...any) error {
		return &rpc.RefusedError{Code: placement.Invalid, Detail: fmt.Sprintf(format, args...)}
	}
	size, err := io.Copy(file, io.LimitReader(saved, restoreBytesMax+1))
	switch {
	case errors.Is(err, syscall.ENOSPC):
		return &rpc.RefusedError{Code: placement.NoSpace, Detail: "the leader's data directory has no room for the snapshot"}
	case err != nil:
		return invalid("cannot read the whole snapshot: %v", err)
	case size > restoreBytesMax:
		return invalid("the snapshot has more than %d bytes", int64(restoreBytesMax))
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	view, err := fsm.ReadSnapshotFor(r.View(), file)
	switch {
	case err != nil:
		return invalid("%v", err)
	case view.ClusterID != r.View().ClusterID && !opts.Foreign:
		return invalid("the snapshot belongs to another cluster, %s (id %s): to restore it anyway, allow foreign snapshots", view.ClusterName, view.ClusterID)
	case view.FeatureLevel > r.View().FeatureLevel:
		return invalid("the snapshot has feature level %d, but the cluster has %d; %s first",
			view.FeatureLevel, r.View().FeatureLevel, levelcap.Advice(&r.View().View, view.FeatureLevel))
	}
	if err := fsm.CheckRestore(view, r.View()); err != nil {
		return invalid("%v", err)
	}
	return nil
}

// logProbeEvery is the interval between writes to the log's disk during a restore.
const logProbeEvery = time.Second

// startLogDiskChecks writes to the log's disk periodically until stop is called. Nothing else writes to the log
// during a restore, so without it a hanging disk would not end this leader.
func (r *Runtime) startLogDiskChecks(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	store := r.storage.Load().log
	var probe sync.WaitGroup
	probe.Go(func() {
		for wait.Sleep(ctx, logProbeEvery) && store.Set([]byte("restoring"), nil) == nil {
		}
	})
	return func() {
		cancel()
		probe.Wait()
	}
}

// restore rewrites the snapshot for the current cluster and passes it to raft. This node
// must not lead a term in the meantime.
func (r *Runtime) restore(current *raft.Raft, request restoreRequest) error {
	if current.State() != raft.Leader {
		return r.NotLeader()
	}
	file, err := r.createRestoreFile()
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	if _, err := request.snapshot.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	lineage := uuid.NewString()
	act := fsm.Act{
		Act: "restore-snapshot", Actor: cmp.Or(request.opts.Actor, request.opts.By), Reason: request.opts.Reason,
		Wall: time.Now(),
	}
	if err := fsm.RewriteAs(request.snapshot, r.View(), lineage, act, file); err != nil {
		return &rpc.RefusedError{Code: placement.Invalid, Detail: err.Error()}
	}
	size, err := file.Seek(0, io.SeekCurrent)
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	r.log.Warn("restoring a snapshot",
		"by", request.opts.By, "bytes", size, "lineage", lineage, "file", filepath.Base(file.Name()))
	meta := &raft.SnapshotMeta{Version: raft.SnapshotVersionMax, Size: size}
	err = current.Restore(meta, file, restoreTimeout)
	if errors.Is(err, raft.ErrNotLeader) {
		return r.NotLeader()
	}
	if err != nil {
		return fmt.Errorf("restore: %w: %w", ErrOutcomeUnknown, err)
	}
	return nil
}
