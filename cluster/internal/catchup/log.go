package catchup

import (
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Log is a log store that puts off the compaction of entries which a follower needs. raft asks for the
// first index before each compaction, so a later compaction deletes those entries.
type Log struct {
	raft.LogStore
	Tracker *Tracker
	// Term returns the term in which this server leads, or 0.
	Term func() uint64
	// Affordable returns how many of the newest entries may be kept.
	Affordable func() (uint64, error)

	extended atomic.Bool
}

// StoreLogs implements raft.LogStore.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	l.Tracker.recordStored(entries)
	return l.LogStore.StoreLogs(entries)
}

// DeleteRange implements raft.LogStore.
func (l *Log) DeleteRange(from, to uint64) error {
	kept, err := l.firstKept(from, to)
	if err != nil {
		return err
	}
	l.extended.Store(kept <= to)
	if kept == from {
		return nil
	}
	l.Tracker.recordCompaction(kept)
	return l.LogStore.DeleteRange(from, kept-1)
}

// firstKept returns the first index of a range that must not be deleted, or the one after the range.
func (l *Log) firstKept(from, to uint64) (uint64, error) {
	kept := to + 1
	needs := l.Tracker.neededEntries(l.Term())
	if len(needs) == 0 {
		return kept, nil
	}
	last, err := l.LastIndex()
	if err != nil || to >= last { // the end of the log conflicts with a leader's, and must go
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
func (l *Log) Extended() bool { return l.extended.Load() }

// SnapshotsInUse returns the indexes of the snapshots that were sent to followers which have not resumed
// log replication yet.
func (l *Log) SnapshotsInUse() []uint64 {
	var indexes []uint64
	for _, n := range l.Tracker.neededEntries(l.Term()) {
		if n.onSnapshot {
			indexes = append(indexes, n.index)
		}
	}
	return indexes
}
