package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
)

const (
	// logBytesDefault is the default of [Snapshots.LogBytes].
	logBytesDefault = 96 << 20
	// storedEntryOverhead is about how many bytes the log needs for an entry, beside its data.
	storedEntryOverhead = 128
	// trailingEntriesMin is how many entries stay in the log after a snapshot, however large they are. It must
	// exceed the number of uncommitted entries that a deposed leader can have, or raft may send that server the
	// same snapshot forever. That number is small, because a leader proposes one entry at a time.
	trailingEntriesMin = 64
	// snapshotRetryDelay is the pause after a snapshot has failed.
	snapshotRetryDelay = 5 * time.Second
)

// logGrowth counts the bytes of applied entries, and tells BoundLog when to measure the log again.
type logGrowth struct {
	bytesLeft      atomic.Int64  // bytes that may be applied before the next measurement
	measurementDue chan struct{} // size 1: signaled when those bytes are used up
}

// add counts an entry that is applied.
func (g *logGrowth) add(entry *raft.Log) {
	if g.bytesLeft.Add(-storedBytes(entry)) < 0 {
		select {
		case g.measurementDue <- struct{}{}:
		default:
		}
	}
}

func storedBytes(entry *raft.Log) int64 { return int64(len(entry.Data)) + storedEntryOverhead }

// logLimit returns the size of the log, in bytes, at which it is truncated. The limit grows with the size of a
// snapshot. So writing snapshots costs no more than writing entries, and a follower has time to install a snapshot
// before the entries that follow it are deleted.
func (r *Runtime) logLimit() int64 {
	return max(cmp.Or(r.cfg.Snapshots.LogBytes, logBytesDefault), 3*r.snapshotBytes.Load()/2)
}

// maxRetainedBytes returns how many bytes of entries a compaction keeps for a follower that receives a
// snapshot. The follower needs all entries after the snapshot, including those written during the transfer.
// Those new entries are smaller than the snapshot, unless the link is too slow ever to catch up.
func maxRetainedBytes(limit int64) int64 { return limit + limit/4 }

// logLimitDuringCatchUp returns the higher size limit that applies while the log keeps entries for a follower
// that receives a snapshot.
func logLimitDuringCatchUp(limit int64) int64 { return limit + limit/3 }

// DiskBytes returns how much room the log and the snapshots may take.
func (r *Runtime) DiskBytes() int64 {
	// The unit is the largest snapshot that the limit allows for, which is 2/3 of the limit. The log takes three
	// units, because its pages may be half empty. Snapshots take three: two are kept while a third is written. The
	// last two units are for new entries and growth, or for the entries and the snapshot that a follower needs.
	return 8 * (2 * r.logLimit() / 3)
}

// BoundLog keeps the log within its limit in bytes until ctx ends. raft itself counts only entries.
func (r *Runtime) BoundLog(ctx context.Context) error {
	growth := &r.machine.logGrowth
	for failing := false; ctx.Err() == nil; {
		growth.bytesLeft.Store(r.logLimit()) // count the entries that are applied during the truncation
		allowed := growth.bytesLeft.Load()
		room, err := r.truncateIfLarge(ctx)
		if err != nil {
			if !failing && ctx.Err() == nil {
				r.log.Warn("cannot truncate the raft log yet", "error", err)
			}
			failing = true
			wait.Sleep(ctx, snapshotRetryDelay)
			continue
		}
		failing = false
		select {
		case <-growth.measurementDue: // discard an outdated signal
		default:
		}
		if growth.bytesLeft.Add(room-allowed) >= 0 {
			select {
			case <-growth.measurementDue:
			case <-ctx.Done():
			}
		}
	}
	return nil
}

// truncateIfLarge writes a snapshot if the log is near its limit, and keeps a third of that limit for
// followers that are behind. It returns how many bytes may be added before it is called again.
func (r *Runtime) truncateIfLarge(ctx context.Context) (roomBytes int64, err error) {
	r.measureSnapshot()
	limit := r.logLimit()
	total, trailing, err := measureLog(r.storage.Load().log, limit/3)
	if err != nil || total < limit-limit/8 {
		return limit - total, err
	}
	s, usual := r.server.Load(), r.raftConfig(0).TrailingLogs
	keep := func(entries uint64) error {
		return s.reloadConfig(func(c *raft.ReloadableConfig) { c.TrailingLogs = entries })
	}
	if err := keep(min(max(trailing, trailingEntriesMin), usual)); err != nil {
		return 0, err
	}
	if err := errors.Join(r.awaitFuture(ctx, func() raft.Future { return s.raft.Snapshot() }), keep(usual)); err != nil {
		return 0, fmt.Errorf("write a snapshot: %w", err)
	}
	r.measureSnapshot()
	if !s.retainingLog.Extended() {
		return limit - limit/3, nil
	}
	limit = r.logLimit()
	total, _, err = measureLog(r.storage.Load().log, 0)
	return min(limit-limit/3, logLimitDuringCatchUp(limit)-min(total, maxRetainedBytes(limit))), err
}

// measureSnapshot notes the size of the newest snapshot.
func (r *Runtime) measureSnapshot() {
	if list, err := r.storage.Load().snapshots.List(); err == nil && len(list) > 0 {
		r.snapshotBytes.Store(list[0].Size)
	}
}

// measureLog returns the bytes of all entries, and how many of the newest ones fit into trailingBytes.
func measureLog(log raft.LogStore, trailingBytes int64) (totalBytes int64, trailing uint64, err error) {
	first, err := log.FirstIndex()
	last, lastErr := log.LastIndex()
	if err := cmp.Or(err, lastErr); err != nil || first == 0 {
		return 0, 0, err
	}
	add := func(index uint64) bool {
		var entry raft.Log
		if err = log.GetLog(index, &entry); err == nil {
			totalBytes += storedBytes(&entry)
		}
		return err == nil
	}
	for ; last >= first && add(last); last-- {
		if totalBytes <= trailingBytes {
			trailing++
		}
	}
	for first < last && add(first) { // there is a gap where a snapshot was installed
		first++
	}
	if errors.Is(err, raft.ErrLogNotFound) {
		err = nil
	}
	return totalBytes, trailing, err
}

// reloadConfig changes some of raft's settings. raft can only replace all of them at once, so a lock keeps concurrent
// callers from undoing each other's changes.
func (s *server) reloadConfig(change func(*raft.ReloadableConfig)) error {
	s.reloadMu.Lock()
	defer s.reloadMu.Unlock()
	c := s.raft.ReloadableConfig()
	change(&c)
	return s.raft.ReloadConfig(c)
}
