package consensus

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"
)

// Compact writes a snapshot, and deletes all entries before it. From then on the state is loaded from the snapshot
// instead of being replayed from the log, both when this server restarts and when another joins while it leads.
func (r *Runtime) Compact(ctx context.Context) error {
	if err := r.awaitFuture(ctx, func() raft.Future { return r.Raft().Snapshot() }); err != nil {
		return fmt.Errorf("write a snapshot: %w", err)
	}
	s := r.server.Load()
	if !s.calls.beginCall() {
		return ErrStopped
	}
	defer s.calls.endCall()
	list, err := r.storage.Load().snapshots.List()
	if err != nil || len(list) == 0 {
		return err
	}
	logs := s.logs
	first, err := logs.FirstIndex()
	if err != nil || first == 0 || first >= list[0].Index {
		return err
	}
	return logs.DeleteRange(first, list[0].Index-1)
}
