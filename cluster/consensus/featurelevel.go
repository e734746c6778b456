package consensus

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/fsm"
)

// StoredLevel returns a lower bound of the cluster's feature level, from this node's snapshot and log. It needs
// no leader, because even uncommitted entries can be trusted for this: a leader stamps entries only with a
// feature level that is already committed.
func (r *Runtime) StoredLevel() (int, error) {
	log := r.storage.Load().log
	last, err := log.LastIndex()
	if err != nil {
		return 0, err
	}
	view := r.View()
	for index := last; index > view.Index; index-- {
		var entry raft.Log
		err := log.GetLog(index, &entry)
		if errors.Is(err, raft.ErrLogNotFound) {
			break
		}
		if err != nil {
			return 0, err
		}
		if entry.Type != raft.LogCommand {
			continue
		}
		batch, err := fsm.DecodeBatch(entry.Data)
		if err != nil {
			return 0, fmt.Errorf("log entry %d: %w", index, err)
		}
		return max(view.FeatureLevel, batch.Level), nil
	}
	return view.FeatureLevel, nil
}
