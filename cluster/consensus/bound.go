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
	// storedOverhead is about how many bytes the log needs for an entry, beside its data.
	storedOverhead = 128
	// trailingMin is how many entries stay behind a snapshot, however large they are. It must exceed the
	// number that a deposed leader has not committed, which is a few, since it proposes one at a time.
	// Otherwise raft may send that server the same snapshot for ever.
	trailingMin = 64
	// boundRetry is the pause after a snapshot has failed.
	boundRetry = 5 * time.Second
)

// growth tells BoundLog when to measure the log again.
type growth struct {
	left atomic.Int64  // bytes that may be applied until then
	due  chan struct{} // size 1
}

// add counts an entry that is applied.
func (g *growth) add(entry *raft.Log) {
	if g.left.Add(-storedBytes(entry)) < 0 {
		select {
		case g.due <- struct{}{}:
		default:
		}
	}
}

func storedBytes(entry *raft.Log) int64 { return int64(len(entry.Data)) + storedOverhead }

// logLimit returns the bytes of entries at which the log is truncated. It grows with the state, so that
// snapshots cost no more than the entries, and a follower can install one before the log has moved on.
func (r *Runtime) logLimit() int64 {
	return max(cmp.Or(r.cfg.Snapshots.LogBytes, logBytesDefault), 3*r.snapshotBytes.Load()/2)
}

// retainedMax returns how many bytes of entries a compaction keeps for a follower that is catching up.
// It needs those from before its transfer, and those that are written during it. The latter are smaller
// than the snapshot if its link can carry the writes.
func retainedMax(limit int64) int64 { return limit + limit/4 }

// extendedLimit replaces the limit of the log while it keeps such entries.
func extendedLimit(limit int64) int64 { return limit + limit/3 }

// DiskBytes returns how much room the log and the snapshots may take.
func (r *Runtime) DiskBytes() int64 {
	// In units of the largest snapshot that the limit allows for: the log, whose pages may be half
	// empty, takes three. Two snapshots are kept while a third is written. Two are for the entries
	// that arrive meanwhile, and for growth, or for the entries and the snapshot that a follower needs.
	return 8 * (2 * r.logLimit() / 3)
}

// BoundLog keeps the log within its limit in bytes until ctx ends. raft itself counts only entries.
func (r *Runtime) BoundLog(ctx context.Context) error {
	grown := &r.machine.grown
	for failing := false; ctx.Err() == nil; {
		grown.left.Store(r.logLimit()) // entries that are applied from now on count
		allowed := grown.left.Load()
		room, err := r.truncateIfLarge(ctx)
		if err != nil {
			if !failing && ctx.Err() == nil {
				r.log.Warn("cannot truncate the raft log yet", "error", err)
			}
			failing = true
			wait.Sleep(ctx, boundRetry)
			continue
		}
		failing = false
		select {
		case <-grown.due: // from before
		default:
		}
		if grown.left.Add(room-allowed) >= 0 {
			select {
			case <-grown.due:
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
		return s.reload(func(c *raft.ReloadableConfig) { c.TrailingLogs = entries })
	}
	if err := keep(min(max(trailing, trailingMin), usual)); err != nil {
		return 0, err
	}
	if err := errors.Join(r.await(ctx, func() raft.Future { return s.raft.Snapshot() }), keep(usual)); err != nil {
		return 0, fmt.Errorf("write a snapshot: %w", err)
	}
	r.measureSnapshot()
	if !s.retaining.Extended() {
		return limit - limit/3, nil
	}
	limit = r.logLimit()
	total, _, err = measureLog(r.storage.Load().log, 0)
	return min(limit-limit/3, extendedLimit(limit)-min(total, retainedMax(limit))), err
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

// reload changes some of raft's settings. raft can only replace all at once, so callers take turns.
func (s *server) reload(change func(*raft.ReloadableConfig)) error {
	s.reloading.Lock()
	defer s.reloading.Unlock()
	c := s.raft.ReloadableConfig()
	change(&c)
	return s.raft.ReloadConfig(c)
}
