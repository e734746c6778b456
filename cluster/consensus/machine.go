package consensus

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/metrics"
	"github.com/holdfast-cluster/holdfast/fsm"
)

// machine implements raft.FSM on top of the state machine. When an entry or snapshot
// cannot be applied, it applies nothing further, takes no more snapshots, and the node
// ends.
type machine struct {
	fsm          *fsm.Machine
	applySeconds metrics.Observer                      // seconds per entry
	onApply      func(index, term uint64, data []byte) // Config.OnApply; may be nil
	syncEntries  func()                                // Config.SyncEntries; may be nil
	failed       chan struct{}
	logGrowth    logGrowth
	restoreCount atomic.Uint64 // how often a snapshot has replaced the state

	mu  sync.Mutex
	err error
}

func newMachine(applySeconds metrics.Observer, observe func(index, term uint64, data []byte)) *machine {
	return &machine{
		fsm: fsm.New(), applySeconds: applySeconds, onApply: observe,
		failed: make(chan struct{}), logGrowth: logGrowth{measurementDue: make(chan struct{}, 1)},
	}
}

// Apply applies one entry and returns its []fsm.Result, or the error that ends the node.
// It skips entries that are already applied: a new raft server over a running state
// machine delivers them again.
func (m *machine) Apply(entry *raft.Log) any {
	if err := m.failure(); err != nil {
		return err
	}
	if entry.Index <= m.fsm.View().Index {
		return nil
	}
	m.logGrowth.add(entry)
	if m.onApply != nil {
		m.onApply(entry.Index, entry.Term, entry.Data)
	}
	started := time.Now()
	results, err := m.fsm.Apply(entry.Index, entry.Term, entry.Data)
	if err != nil {
		return m.fail(err)
	}
	m.applySeconds.Observe(time.Since(started).Seconds())
	return results
}

// Snapshot captures the current view. Views are immutable, so nothing is copied.
func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	if err := m.failure(); err != nil {
		return nil, err
	}
	restores := m.restoreCount.Load()
	replaced := func() bool { return m.restoreCount.Load() != restores }
	return snapshot{m.fsm.View(), m.syncEntries, replaced}, nil
}

// Restore replaces the state with that of a snapshot.
func (m *machine) Restore(from io.ReadCloser) error {
	if err := m.failure(); err != nil {
		return err
	}
	m.restoreCount.Add(1)
	err := m.fsm.Restore(from)
	if errors.Is(err, fsm.ErrFatal) {
		return m.fail(err)
	}
	return err
}

func (m *machine) fail(err error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err == nil {
		m.err = fmt.Errorf("stopping, because an entry or snapshot cannot be applied: %w", err)
		close(m.failed)
	}
	return m.err
}

func (m *machine) failure() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.err
}

// snapshot is a view that can be written while newer entries are applied.
type snapshot struct {
	view         *fsm.View
	syncEntries  func()
	isSuperseded func() bool // reports whether Restore was called after the view was captured
}

// errSnapshotSuperseded cancels a local snapshot if a newer one from the leader was installed meanwhile.
// Otherwise raft would treat the older snapshot as its latest, and the leader would have to send the newer one
// again.
var errSnapshotSuperseded = errors.New("not needed: a newer snapshot has been installed")

// Persist writes the view to the sink. It first makes the history of changes durable, because raft will not replay
// the entries that the snapshot covers.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if s.syncEntries != nil {
		s.syncEntries()
	}
	if _, err := s.view.WriteTo(sink); err != nil {
		return errors.Join(fmt.Errorf("write snapshot: %w", err), sink.Cancel())
	}
	if s.isSuperseded() {
		return errors.Join(errSnapshotSuperseded, sink.Cancel())
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot; there is nothing to release.
func (s snapshot) Release() {}
