package logstore

import (
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
)

// waitSteps is the number of steps into which a write's time limit is divided. If the
// process is stopped for an hour, that uses up only one step, not the whole limit.
const waitSteps = 20

// write runs a disk write, and waits for it up to the time limit. An error or a timeout fails the store for good.
func (s *Store) write(what string, do func() error) error {
	if err := s.begin(); err != nil {
		return err
	}
	started := time.Now()
	done := make(chan error, 1)
	go func() { // ends with the write, possibly long after the limit
		err := s.perform(what, do)
		s.end() // before the result is sent, so that a following Close sees no write in progress
		done <- err
	}()
	ended, stopped, err := wait(done, started, time.Duration(s.limit.Load()))
	if now := time.Now(); !stopped { // if the process was paused, the duration says nothing about the disk
		s.worstWrite.Add(now, now.Sub(started))
		s.slowWrite.Add(now, now.Sub(started))
	}
	if !ended {
		return s.fail(what, fmt.Errorf("no answer from the disk for %v", time.Duration(s.limit.Load())))
	}
	if err != nil {
		return s.fail(what, err)
	}
	return nil
}

func (s *Store) perform(what string, do func() error) error {
	if s.gate != nil {
		if err := s.gate(what); err != nil {
			return err
		}
	}
	return s.catchFaults(do)
}

// wait waits for done, up to the limit; ended is false after a timeout. stopped reports
// whether the process was stopped during the wait.
func wait(done <-chan error, began time.Time, limit time.Duration) (ended, stopped bool, err error) {
	step := max(limit/waitSteps, 1)
	timer := time.NewTimer(step)
	defer timer.Stop()
	for range waitSteps {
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

func (s *Store) begin() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return s.err
	}
	if s.closing {
		return errors.New("raft log is closed")
	}
	if s.writers++; s.writers == 1 {
		s.lastProgress = time.Now()
	}
	return nil
}

func (s *Store) end() {
	s.mu.Lock()
	s.writers, s.lastProgress = s.writers-1, time.Now()
	last := s.closing && s.writers == 0
	s.mu.Unlock()
	if last && !s.panicked.Load() {
		s.disk.Close()
	}
}

// Stalled returns for how long the writes in progress have made no progress, or 0 if there are none.
func (s *Store) Stalled() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writers == 0 {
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

// Guard runs f, which calls raft.NewRaft with the result of ForRaft, on a new goroutine.
// It returns the error of f, the store's error if it fails, or raft's panic as an error,
// such as for a missing entry.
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

// raftView adds a cache to the store. Where raft would panic because the store has
// failed, it ends the calling goroutine.
type raftView struct {
	*Store
	cache entryCache
}

// ForRaft returns the stores to pass to raft.NewRaft, which must be called within Guard.
// They must not be used for anything else. The argument is ignored.
func (s *Store) ForRaft(func([]*raft.Log) bool) (raft.LogStore, raft.StableStore) {
	view := &raftView{Store: s}
	return view, view
}

func (v *raftView) GetLog(index uint64, entry *raft.Log) (err error) {
	if !v.cache.get(index, entry) {
		err = v.Store.GetLog(index, entry)
	}
	v.stopIfFailed() // the cache answers even after a failure
	return err
}

func (v *raftView) StoreLog(entry *raft.Log) error { return v.StoreLogs([]*raft.Log{entry}) }

func (v *raftView) StoreLogs(entries []*raft.Log) error {
	err := v.Store.StoreLogs(entries)
	if err == nil {
		v.cache.add(entries)
	}
	return err
}

func (v *raftView) DeleteRange(min, max uint64) error {
	v.cache.clear()
	return v.Store.DeleteRange(min, max)
}

func (v *raftView) SetUint64(key []byte, value uint64) error {
	err := v.Store.SetUint64(key, value)
	v.stopIfFailed()
	return err
}

func (v *raftView) stopIfFailed() {
	if v.Err() != nil {
		runtime.Goexit()
	}
}
