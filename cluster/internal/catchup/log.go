package catchup

import (
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Log is a log store that postpones the compaction of entries that a follower still needs. The entries are
// not leaked: raft starts each compaction at the log's first index, so a later one deletes them.
type Log struct {
	raft.LogStore
	Tracker *Tracker
	// Term returns the term in which this server leads, or 0.
	Term func() uint64
	// Affordable returns how many of the newest entries may be kept.
	Affordable func() (uint64, error)

	keptExtraEntries atomic.Bool
}

// StoreLogs implements raft.LogStore.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	l.Tracker.recordStored(entries)
	return l.LogStore.StoreLogs(entries)
}

// DeleteRange implements raft.LogStore.
func (l *Log) DeleteRange(from, to uint64) error {
	kept, err := l.firstIndexToKeep(from, to)
	if err != nil {
		return err
	}
	l.keptExtraEntries.Store(kept <= to)
	if kept == from {
		return nil
	}
	l.Tracker.recordCompaction(kept)
	return l.LogStore.DeleteRange(from, kept-1)
}

// firstIndexToKeep returns the lowest index in the range [from, to] to keep for a follower. It returns to+1
// if the whole range may be deleted.
func (l *Log) firstIndexToKeep(from, to uint64) (uint64, error) {
	kept := to + 1
	needs := l.Tracker.neededEntries(l.Term())
	if len(needs) == 0 {
		return kept, nil
	}
	last, err := l.LastIndex()
	if err != nil || to >= last { // not a compaction: raft is truncating entries that conflict with the leader's
		return kept, err
	}
	affordable, err := l.Affordable()
	for _, n := range needs {
		// A follower that needs entries from before the start of the log is about to get a snapshot. That may not
		// be the newest snapshot, so the follower may need the whole log.
		index := max(n.index, from)
		if index+affordable >= last {
			kept = min(kept, index)
		}
	}
	return kept, err
}

// Extended reports whether the last compaction has kept entries for a follower.
func (l *Log) Extended() bool { return l.keptExtraEntries.Load() }

// SnapshotsInUse returns the indexes of the snapshots that were sent to followers which have not resumed
// log replication yet.
func (l *Log) SnapshotsInUse() []uint64 {
	var indexes []uint64
	for _, n := range l.Tracker.neededEntries(l.Term()) {
		if n.isSnapshotIndex {
			indexes = append(indexes, n.index)
		}
	}
	return indexes
}
