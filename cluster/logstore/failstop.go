package logstore

import (
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
)

// writeTimeoutSteps is the number of steps into which a write's time limit is divided. If the process is
// stopped for an hour, that uses up only one step, not the whole limit.
const writeTimeoutSteps = 20

// write runs a disk write, and waits for it up to the time limit. An error or a timeout fails the store for good.
func (s *Store) write(what string, do func() error) error {
	if err := s.beginWrite(); err != nil {
		return err
	}
	started := time.Now()
	done := make(chan error, 1)
	go func() { // ends with the write, possibly long after the limit
		err := s.performWrite(what, do)
		s.endWrite() // before the result is sent, so that a following Close sees no write in progress
		done <- err
	}()
	ended, stopped, err := awaitWrite(done, started, time.Duration(s.writeTimeout.Load()))
	if now := time.Now(); !stopped { // if the process was paused, the duration says nothing about the disk
		s.worstWrite.Add(now, now.Sub(started))
		s.slowWrite.Add(now, now.Sub(started))
	}
	if !ended {
		return s.fail(what, fmt.Errorf("no answer from the disk for %v", time.Duration(s.writeTimeout.Load())))
	}
	if err != nil {
		return s.fail(what, err)
	}
	return nil
}

func (s *Store) performWrite(what string, do func() error) error {
	if s.beforeWrite != nil {
		if err := s.beforeWrite(what); err != nil {
			return err
		}
	}
	return s.catchFaults(do)
}

// awaitWrite waits for a write's result, up to the time limit. It reports whether the write ended in time, and
// whether the process was paused during the wait.
func awaitWrite(done <-chan error, began time.Time, limit time.Duration) (ended, stopped bool, err error) {
	step := max(limit/writeTimeoutSteps, 1)
	timer := time.NewTimer(step)
	defer timer.Stop()
	for range writeTimeoutSteps {
		select {
		case err = <-done:
			ended = true
		case <-timer.C:
			timer.Reset(step)
		}
		now := time.Now()
		stopped, began = stopped || now.Sub(began) > step+tuning.Stall, now
		if ended {
			return true, stopped, err
		}
	}
	select {
	case err = <-done:
		return true, stopped, err
	default:
		return false, stopped, nil
	}
}

func (s *Store) beginWrite() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return s.err
	}
	if s.closing {
		return errors.New("raft log is closed")
	}
	if s.activeWrites++; s.activeWrites == 1 {
		s.lastProgress = time.Now()
	}
	return nil
}

func (s *Store) endWrite() {
	s.mu.Lock()
	s.activeWrites, s.lastProgress = s.activeWrites-1, time.Now()
	last := s.closing && s.activeWrites == 0
	s.mu.Unlock()
	if last && !s.panicked.Load() {
		s.disk.Close()
	}
}

// Stalled returns for how long the writes in progress have made no progress, or 0 if there are none.
func (s *Store) Stalled() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.activeWrites == 0 {
		return 0
	}
	return time.Since(s.lastProgress)
}

// fail records the first failure and returns it.
func (s *Store) fail(what string, cause error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.err = fmt.Errorf("raft log %s: %s: %w; stopping, because the log may be incomplete: check the disk, then restart the node", s.path, what, cause)
		close(s.failed)
	}
	return s.err
}

// Guard runs a function that calls raft.NewRaft with the stores from ForRaft. It uses a new goroutine, because
// those stores end their caller's goroutine on a failure. Guard returns the function's error, the store's
// failure, or a panic of raft as an error.
func (s *Store) Guard(f func() error) error {
	result := make(chan error, 1)
	go func() {
		var err error
		returned := false
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("raft cannot start from %s: %v", s.path, p)
			} else if !returned {
				err = s.Err()
			}
			result <- err
		}()
		err = f()
		returned = true
	}()
	return <-result
}

// raftAdapter adds a cache to the store. Where raft would panic because the store has failed, it ends the
// calling goroutine.
type raftAdapter struct {
	*Store
	cache entryCache
}

// ForRaft returns the stores to pass to raft.NewRaft, which must be called within Guard.
// They must not be used for anything else. The argument is ignored.
func (s *Store) ForRaft(func([]*raft.Log) bool) (raft.LogStore, raft.StableStore) {
	view := &raftAdapter{Store: s}
	return view, view
}

func (v *raftAdapter) GetLog(index uint64, entry *raft.Log) (err error) {
	if !v.cache.get(index, entry) {
		err = v.Store.GetLog(index, entry)
	}
	v.stopIfFailed() // the cache answers even after a failure
	return err
}

func (v *raftAdapter) StoreLog(entry *raft.Log) error { return v.StoreLogs([]*raft.Log{entry}) }

func (v *raftAdapter) StoreLogs(entries []*raft.Log) error {
	err := v.Store.StoreLogs(entries)
	if err == nil {
		v.cache.add(entries)
	}
	return err
}

func (v *raftAdapter) DeleteRange(min, max uint64) error {
	v.cache.clear()
	return v.Store.DeleteRange(min, max)
}

func (v *raftAdapter) SetUint64(key []byte, value uint64) error {
	err := v.Store.SetUint64(key, value)
	v.stopIfFailed()
	return err
}

func (v *raftAdapter) stopIfFailed() {
	if v.Err() != nil {
		runtime.Goexit()
	}
}
