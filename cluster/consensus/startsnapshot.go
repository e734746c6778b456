package consensus

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
)

// checkInterval is how often SnapshotReplayed looks whether a snapshot is due.
const checkInterval = 10 * time.Second

// SnapshotReplayed writes a snapshot soon after a start that had to replay many entries. By default, raft first
// checks whether a snapshot is due after two minutes or more. If a node restarts more often than that, its log
// would only grow, and each start would take longer than the last.
func (r *Runtime) SnapshotReplayed(ctx context.Context) error {
	config := r.raftConfig(0)
	for age := checkInterval; age < config.SnapshotInterval && wait.Sleep(ctx, checkInterval); age += checkInterval {
		list, err := r.storage.Load().snapshots.List()
		last := uint64(0)
		if err == nil && len(list) > 0 {
			last = list[0].Index
		}
		if err != nil || r.View().Index < last+config.SnapshotThreshold {
			continue
		}
		if err := r.awaitFuture(ctx, func() raft.Future { return r.Raft().Snapshot() }); err != nil && ctx.Err() == nil {
			r.log.Warn("cannot write a snapshot yet", "error", err)
			continue
		}
		return nil
	}
	return nil
}
