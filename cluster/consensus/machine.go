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
	observe      func(index, term uint64, data []byte) // may be nil
	sync         func()                                // writes the history; may be nil
	failed       chan struct{}
	grown        growth
	restores     atomic.Uint64 // how often a snapshot has replaced the state

	mu  sync.Mutex
	err error
}

func newMachine(applySeconds metrics.Observer, observe func(index, term uint64, data []byte)) *machine {
	return &machine{fsm: fsm.New(), applySeconds: applySeconds, observe: observe, failed: make(chan struct{}), grown: growth{due: make(chan struct{}, 1)}}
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
	m.grown.add(entry)
	if m.observe != nil {
		m.observe(entry.Index, entry.Term, entry.Data)
	}
	started := time.Now()
	results, err := m.fsm.Apply(entry.Index, entry.Term, entry.Data)
	if err != nil {
		return m.fail(err)
	}
	m.applySeconds.Observe(time.Since(started).Seconds())
	return results
}

// Snapshot captures the current view, which costs nothing.
func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	if err := m.failure(); err != nil {
		return nil, err
	}
	restores := m.restores.Load()
	replaced := func() bool { return m.restores.Load() != restores }
	return snapshot{m.fsm.View(), m.sync, replaced}, nil
}

// Restore replaces the state with that of a snapshot.
func (m *machine) Restore(from io.ReadCloser) error {
	if err := m.failure(); err != nil {
		return err
	}
	m.restores.Add(1)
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
	view     *fsm.View
	sync     func()
	replaced func() bool // reports whether a snapshot has been installed since
}

// errReplaced ends a snapshot that has waited while a newer one was installed. raft would take it for the
// newest, and the leader would have to send its own again.
var errReplaced = errors.New("not needed: a newer snapshot has been installed")

// Persist writes the view to the sink. Raft does not apply earlier entries again, so their
// history is written first.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if s.sync != nil {
		s.sync()
	}
	if _, err := s.view.WriteTo(sink); err != nil {
		return errors.Join(fmt.Errorf("write snapshot: %w", err), sink.Cancel())
	}
	if s.replaced() {
		return errors.Join(errReplaced, sink.Cancel())
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot; there is nothing to release.
func (s snapshot) Release() {}
