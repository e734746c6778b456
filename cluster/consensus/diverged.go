package consensus

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

// errDiverged is the answer to a leader whose entries contradict this server's snapshot.
var errDiverged = errors.New("the server's newest snapshot was never committed")

// hasDiverged reports whether the leader's entries contradict the newest local snapshot;
// if so, it ends the node. raft applies a restored state before a majority has it. If a
// leader without that state is then elected, the restore was never committed. raft would
// reject the new leader's entries forever, or apply them on top of the wrong state.
func (r *Runtime) hasDiverged(current *raft.Raft, a *raft.AppendEntriesRequest) bool {
	if len(a.Entries) == 0 || a.Entries[0].Index > current.AppliedIndex() || a.Term < current.CurrentTerm() {
		return false
	}
	disk := r.storage.Load()
	list, err := disk.snapshots.List()
	if err != nil || len(list) == 0 || !contradictsSnapshot(a.Entries, list[0]) {
		return false
	}
	select {
	case r.divergenceErr <- fmt.Errorf("%w: a restore was interrupted, and the cluster continued without it; "+
		"to rejoin and keep the content on this node, run: holdfast raft recover --rejoin --data-dir %s",
		errDiverged, shell.Word(disk.dir.Path())):
	default: // the node is already stopping
	}
	return true
}

// contradictsSnapshot reports whether a leader's entries prove that the leader's log lacks the snapshot's last
// entry. The proof is an entry at the same index with a different term, or an earlier entry with a higher term,
// since terms never decrease along a log.
func contradictsSnapshot(entries []*raft.Log, snapshot *raft.SnapshotMeta) bool {
	for _, e := range entries {
		if e.Index <= snapshot.Index && e.Term > snapshot.Term || e.Index == snapshot.Index && e.Term != snapshot.Term {
			return true
		}
	}
	return false
}
