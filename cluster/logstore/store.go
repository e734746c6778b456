package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/internal/sys/diskerr"
)

// Config configures a Store.
type Config struct {
	// Path is the path of the bolt file. Its directory must exist.
	Path string
	// MustExist makes Open fail if the file is missing. For a node that may have voted, a
	// missing file is damage (docs/internals/rules.md#s14).
	MustExist bool
	// WriteLimit is the time limit of a write; see the function WriteLimit.
	WriteLimit time.Duration
	// Gate, if set, is called before every write with a description of it. It may block.
	// If it returns an error, the write fails. Tests use it to simulate broken disks.
	Gate func(what string) error
}

// WriteLimit returns how long a write may take with the given heartbeat timeout (docs/internals/rules.md#s17).
func WriteLimit(heartbeat time.Duration) time.Duration {
	return max(10*time.Second, 10*heartbeat)
}

// disk is the underlying store: a BoltStore, or a fake in tests.
type disk interface {
	raft.LogStore
	raft.StableStore
	Close() error
}

// Store is a fail-stop raft.LogStore and raft.StableStore.
type Store struct {
	path         string
	disk         disk
	beforeWrite  func(string) error
	writeTimeout atomic.Int64 // time limit of a write, in nanoseconds
	worstWrite   tuning.RecentMax
	slowWrite    tuning.RepeatedMax
	failed       chan struct{}
	// panicked is set after a panic of bolt. It may still hold its locks, so closing would hang.
	panicked atomic.Bool
	// continuousFrom is the index at which the last gapless run of entries started when the log was opened.
	continuousFrom uint64

	mu           sync.Mutex // guards the fields below
	err          error
	activeWrites int       // writes in progress
	lastProgress time.Time // when a write last ended, or one began on an idle store
	closing      bool      // Close was called; the last write in progress closes the file
}

var (
	_ raft.LogStore    = (*Store)(nil)
	_ raft.StableStore = (*Store)(nil)
)

// Open opens or creates the log. It refuses a damaged file and does not change it.
func Open(config Config) (*Store, error) {
	if config.WriteLimit <= 0 {
		return nil, errors.New("raft log: WriteLimit must be positive")
	}
	if err := checkExists(config); err != nil {
		return nil, err
	}
	bolt, continuousFrom, err := openBolt(config.Path)
	if err != nil {
		return nil, err
	}
	s := newStore(config, bolt)
	s.continuousFrom = continuousFrom
	return s, nil
}

func newStore(config Config, under disk) *Store {
	s := &Store{path: config.Path, disk: under, beforeWrite: config.Gate, failed: make(chan struct{})}
	s.SetWriteLimit(config.WriteLimit)
	return s
}

func checkExists(config Config) error {
	info, err := os.Stat(config.Path)
	switch {
	case errors.Is(err, os.ErrNotExist) && !config.MustExist:
		return nil
	case errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0 && config.MustExist:
		return fmt.Errorf("raft log %s is missing or empty, but this node is a member of a cluster: put the file back, or %s", config.Path, rejoinAdvice(filepath.Dir(config.Path)))
	case err != nil:
		return fmt.Errorf("raft log: %w", err)
	}
	return nil
}

// rejoinAdvice returns the operator's instructions for rejoining the cluster after raft's files are lost.
func rejoinAdvice(raftDir string) string { return datadir.RejoinAdvice(filepath.Dir(raftDir)) }

// openBolt checks the file, and then opens it. The check comes first because bolt writes to a file on opening,
// and may panic or fault on a damaged one.
func openBolt(path string) (store *raftboltdb.BoltStore, continuousFrom uint64, err error) {
	damaged := func(why any) error {
		return fmt.Errorf("raft log %s cannot be read: %v; the file was not changed: check the disk, and %s", path, why, rejoinAdvice(filepath.Dir(path)))
	}
	old := debug.SetPanicOnFault(true)
	defer debug.SetPanicOnFault(old)
	defer func() {
		if p := recover(); p != nil {
			store, err = nil, damaged(p)
		}
	}()
	continuousFrom, err = checkFile(path)
	if err != nil {
		return nil, 0, damaged(err)
	}
	store, err = raftboltdb.New(raftboltdb.Options{
		Path:                    path,
		BoltOptions:             &bbolt.Options{Timeout: time.Second, FreelistType: bbolt.FreelistMapType},
		MsgpackUseNewTimeFormat: true,
	})
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, 0, fmt.Errorf("raft log %s is in use by another process: stop that process", path)
	case diskerr.Environmental(err):
		return nil, 0, fmt.Errorf("raft log %s: %w", path, err)
	case err != nil:
		return nil, 0, damaged(err)
	}
	// bolt has synced the file, but not its directory entry.
	if err := datadir.SyncDir(filepath.Dir(path)); err != nil {
		store.Close()
		return nil, 0, fmt.Errorf("raft log %s: %w", path, err)
	}
	return store, continuousFrom, nil
}

// SetWriteLimit changes the time limit of later writes.
func (s *Store) SetWriteLimit(limit time.Duration) { s.writeTimeout.Store(int64(limit)) }

// WorstWrite returns the longest duration of a write in the last one to two minutes. It
// returns 0 if nothing was written.
func (s *Store) WorstWrite() time.Duration { return s.worstWrite.Get(time.Now()) }

// SlowWrite is like WorstWrite, but ignores a single outlier and forgets sooner. The heartbeat timeout is tuned to
// be several times as long.
func (s *Store) SlowWrite() time.Duration { return s.slowWrite.Get(time.Now()) }

// FreshWrite is like SlowWrite, for the last few seconds.
func (s *Store) FreshWrite() time.Duration { return s.slowWrite.GetFresh(time.Now()) }

// Failed returns a channel that is closed when the store has failed. The node must then
// stop.
func (s *Store) Failed() <-chan struct{} { return s.failed }

// Err returns why the store has failed, or nil.
func (s *Store) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Close closes the file. If a write hangs, it returns an error, and the file is closed
// when that write ends.
func (s *Store) Close() error {
	s.mu.Lock()
	if s.closing {
		s.mu.Unlock()
		return nil
	}
	s.closing = true
	writers := s.activeWrites
	s.mu.Unlock()
	if s.panicked.Load() {
		return fmt.Errorf("raft log %s is damaged; the file stays open until the process ends", s.path)
	}
	if writers > 0 {
		return fmt.Errorf("raft log %s: a write still hangs; the file stays open until it ends", s.path)
	}
	return s.disk.Close()
}

// FirstIndex returns the first index of the log, or 0 if it is empty.
func (s *Store) FirstIndex() (uint64, error) { return s.readIndex(s.disk.FirstIndex) }

// LastIndex returns the last index of the log, or 0 if it is empty.
func (s *Store) LastIndex() (uint64, error) { return s.readIndex(s.disk.LastIndex) }

// readIndex reads the first or last index. If that fails, the store fails.
func (s *Store) readIndex(get func() (uint64, error)) (index uint64, err error) {
	if err := s.Err(); err != nil {
		return 0, err
	}
	if err := s.catchFaults(func() error { index, err = get(); return err }); err != nil {
		return 0, s.fail("read the range of entries", err)
	}
	return index, nil
}

// GetLog reads one entry. If it exists but cannot be read, the store fails.
func (s *Store) GetLog(index uint64, entry *raft.Log) error {
	if err := s.Err(); err != nil {
		return err
	}
	err := s.catchFaults(func() error { return s.disk.GetLog(index, entry) })
	if errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	if err == nil {
		err = stripEntryChecksum(index, entry)
	}
	if err == nil {
		return nil
	}
	return s.fail(fmt.Sprintf("read entry %d", index), err)
}

// StoreLog appends one entry.
func (s *Store) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

// StoreLogs appends entries, and returns when they are on disk.
func (s *Store) StoreLogs(entries []*raft.Log) error {
	sealed := addEntryChecksums(entries)
	return s.write("append entries", func() error { return s.disk.StoreLogs(sealed) })
}

// Stored returns [Store.Err].
//
// Deprecated: Entries are on disk when StoreLogs returns.
func (s *Store) Stored(uint64) error { return s.Err() }

// DeleteRange deletes the entries from min to max, inclusive.
func (s *Store) DeleteRange(min, max uint64) error {
	return s.write("delete entries", func() error { return s.disk.DeleteRange(min, max) })
}

// Set stores a stable value.
func (s *Store) Set(key, value []byte) error {
	sealed := appendChecksum(value, checksumOf(key, value))
	return s.write("set "+string(key), func() error { return s.disk.Set(key, sealed) })
}

// Get returns a stable value, or the error "not found". If the value exists but cannot be
// read, the store fails.
func (s *Store) Get(key []byte) (value []byte, err error) {
	if err := s.Err(); err != nil {
		return nil, err
	}
	err = s.catchFaults(func() error { value, err = s.disk.Get(key); return err })
	if err != nil && err.Error() == raftboltdb.ErrKeyNotFound.Error() { // raft also compares the text
		return nil, err
	}
	if err == nil {
		value, err = stripChecksum(value, func(value []byte) uint32 { return checksumOf(key, value) })
	}
	if err == nil {
		return value, nil
	}
	return nil, s.fail("read "+string(key), err)
}

// SetUint64 stores a stable number.
func (s *Store) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// GetUint64 returns a stable number, or the error "not found".
func (s *Store) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(value) != 8 {
		return 0, s.fail("read "+string(key), errChecksum)
	}
	return binary.BigEndian.Uint64(value), nil
}

// catchFaults calls the function, and turns a panic or memory fault into an error. bolt may cause either on a
// damaged page.
func (s *Store) catchFaults(do func() error) (err error) {
	old := debug.SetPanicOnFault(true)
	defer debug.SetPanicOnFault(old)
	defer func() {
		if p := recover(); p != nil {
			s.panicked.Store(true)
			err = fmt.Errorf("a page is damaged: %v", p)
		}
	}()
	return do()
}
