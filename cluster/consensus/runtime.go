package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/logstore"
	"github.com/holdfast-cluster/holdfast/cluster/metrics"
	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Config is what a Runtime needs from its node. All fields are required unless their
// comment says otherwise.
type Config struct {
	Node placement.NodeID
	HTTP string // address of this node's API; "" = none
	Port *transport.Mux
	// Lead is called when this node is elected. It must return soon after ctx ends.
	Lead func(ctx context.Context, term *Term)
	// Gossip returns the node addresses of the live gossip members, by instance.
	Gossip func() map[string]string

	// Heartbeat is a fixed heartbeat timeout for this node to request. If zero, the node measures which timeout it needs.
	Heartbeat tuning.Report
	Snapshots Snapshots
	// Gate, if set, is called before each write to the log or the snapshots. Tests use it to simulate broken disks.
	Gate func(what string) error
	// CheckDisk returns once a test write to the data directory has finished. The write must start after the call.
	CheckDisk func(context.Context) error
	// CheckTime, if set, returns how long the write of CheckDisk currently takes.
	CheckTime func() time.Duration
	// OnApply, if set, is called with each entry before it is applied.
	OnApply func(index, term uint64, data []byte)
	// OnEntry, if set, is called with the changes that each entry has made. SyncEntries must make durable what
	// OnEntry has recorded; it is called before a snapshot replaces the entries.
	OnEntry     func(*fsm.Entry)
	SyncEntries func()

	Elapsed func() time.Duration // monotonic, with an arbitrary start
	Wall    func() time.Time
	Metrics *metrics.Metrics
	Logger  hclog.Logger
	// RaftLogger returns the logger for a component of raft.
	RaftLogger func(name string) hclog.Logger
}

// Snapshots controls when raft writes a snapshot of the state. Zero fields have raft's
// defaults.
type Snapshots struct {
	Entries  uint64        // number of new entries that triggers a snapshot; default 8192
	Every    time.Duration // interval between checks; default 2 min
	Trailing uint64        // entries kept behind a snapshot for slow followers; default 10240
	// LogBytes is the size of the log at which a snapshot is written, however few entries it has. Up to a third of
	// that size stays in the log. Default 96 MiB.
	LogBytes int64
}

func (s Snapshots) applyTo(c *raft.Config) {
	c.SnapshotThreshold = cmp.Or(s.Entries, c.SnapshotThreshold)
	c.SnapshotInterval = cmp.Or(s.Every, c.SnapshotInterval)
	c.TrailingLogs = cmp.Or(s.Trailing, c.TrailingLogs)
}

// Runtime runs raft on this node.
type Runtime struct {
	cfg     Config
	log     hclog.Logger
	machine *machine
	caller  atomic.Pointer[transport.Caller] // for the calls of askVoter

	storage         atomic.Pointer[storage] // nil before Open
	server          atomic.Pointer[server]  // nil before Open; replaced only by the goroutine of Run
	streamAdmission streamAdmission         // decides which incoming raft streams are accepted
	addressCache    atomic.Pointer[addressBook]
	addressCacheMu  sync.Mutex // held while the book is checked or built
	locator         *locator
	leaderCommit    atomic.Uint64 // the highest commit index received from a leader

	snapshotBytes      atomic.Int64  // size of the newest snapshot, when it was last measured
	snapshotFailed     chan struct{} // size 1: signaled when raft cannot find or open its snapshot
	snapshotUnreadable atomic.Bool   // this leader's snapshot is unreadable, and not replaced yet

	term              atomic.Pointer[Term]           // nil unless this node leads and serves
	lostLeadership    atomic.Pointer[lostLeadership] // the last term that this node has led; nil = none
	leaderNotifier    wait.Notifier                  // notified when the leader or the term may have changed
	leaderMissing     wait.Notifier                  // notified when a peer disconnects, or the leader is overdue
	earlyElectionTerm atomic.Uint64                  // the last term for which this node has started an early election
	stopping          atomic.Bool                    // this node is about to stop, and refuses a promotion

	voterNames atomic.Pointer[map[string]placement.NodeID] // by instance; see findVoterNames

	divergenceErr chan error // size 1: receives the fatal error from hasDiverged

	restoreRequests      chan restoreRequest  // for the goroutine of Run
	heartbeatChanges     chan heartbeatChange // for the goroutine of Run
	runDone              chan struct{}        // closed when Run accepts no more requests
	restoreLock          chan struct{}        // size 1: held during a restore
	timerLag             timerLag
	pauseDetector        pauseDetector
	timeoutLoweringDelay atomic.Int64 // nanoseconds; see tuning.Patience
}

// storage is raft's storage on disk.
type storage struct {
	dir       *datadir.Dir
	path      string // directory of raft's files
	log       *logstore.Store
	snapshots raft.SnapshotStore
}

// New returns a runtime with an empty state. It opens and starts nothing.
func New(cfg Config) *Runtime {
	m := newMachine(cfg.Metrics.ApplySeconds, cfg.OnApply)
	m.syncEntries = cfg.SyncEntries
	m.fsm.Follow(cfg.OnEntry)
	r := &Runtime{
		cfg: cfg, log: cfg.Logger, machine: m, locator: newLocator(),
		streamAdmission: newStreamAdmission(), divergenceErr: make(chan error, 1), snapshotFailed: make(chan struct{}, 1),
		restoreRequests: make(chan restoreRequest), heartbeatChanges: make(chan heartbeatChange),
		runDone: make(chan struct{}), restoreLock: make(chan struct{}, 1),
		timerLag: timerLag{tuning.RecentMax{Window: tuning.Brief}, tuning.RecentMax{Window: tuning.Fresh}},
	}
	r.caller.Store(transport.NewCaller(cfg.Port))
	return r
}

// Open opens raft's storage and starts raft. Until the node is a member, raft is idle: it
// has no configuration and accepts no streams before [Runtime.Admit].
func (r *Runtime) Open(dir *datadir.Dir) error {
	s, err := r.openStorage(dir)
	if err != nil {
		return err
	}
	r.storage.Store(s)
	heartbeat, err := r.initialHeartbeatTimeout(dir)
	if err == nil {
		err = r.startServer(s, heartbeat)
	}
	if err != nil {
		r.closeLog(s)
		return err
	}
	r.log.Info("raft started", "heartbeat", heartbeat, "lease", tuning.Lease(heartbeat))
	return nil
}

func (r *Runtime) openStorage(dir *datadir.Dir) (_ *storage, err error) {
	s := &storage{dir: dir}
	if s.path, err = dir.Sub("raft"); err != nil {
		return nil, err
	}
	s.log, err = logstore.Open(logstore.Config{
		Path: filepath.Join(s.path, "log.db"), MustExist: !dir.Fresh(),
		WriteLimit: logstore.WriteLimit(tuning.Longest), Gate: r.cfg.Gate,
	})
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			r.closeLog(s)
		}
	}()
	if err := checkLogHasClusterID(s); err != nil {
		return nil, err
	}
	if err := removeRestoreFiles(s.path); err != nil {
		return nil, err
	}
	s.snapshots, err = logstore.OpenSnapshots(s.path, r.cfg.Gate, r.log.Named("snapshot"))
	if err != nil {
		return nil, err
	}
	damaged, err := logstore.CheckContinuous(s.log, s.snapshots, s.path)
	if err != nil {
		return nil, err
	}
	if len(damaged) > 0 {
		r.log.Warn("set damaged raft snapshots aside; the log has all their entries", "snapshots", damaged, "in", s.path)
	}
	return s, nil
}

// checkLogHasClusterID refuses a data directory that has a raft log but no cluster id. That is valid only on a
// bootstrap server that has agreed to form a cluster, and has not learned the id yet.
func checkLogHasClusterID(s *storage) error {
	last, err := s.log.LastIndex()
	if err != nil || last == 0 || !s.dir.Fresh() {
		return err
	}
	_, pledged, err := s.dir.Pledge()
	if err != nil || pledged {
		return err
	}
	return fmt.Errorf("data directory %s has a raft log of %d entries, but the file cluster is missing: restore the file, or %s", s.dir.Path(), last, datadir.RejoinAdvice(s.dir.Path()))
}

// Close stops raft once the calls in progress have ended.
func (r *Runtime) Close() {
	if err := r.stopServer(r.server.Load()); err != nil {
		r.log.Error("stop raft", "error", err)
	}
	r.closeLog(r.storage.Load())
}

func (r *Runtime) closeLog(s *storage) {
	if err := s.log.Close(); err != nil {
		r.log.Error("close the raft log", "error", err)
	}
}

// Watch returns the first failure of the log or the state, after which the node must
// stop. It returns nil when ctx ends.
func (r *Runtime) Watch(ctx context.Context) error {
	store := r.storage.Load().log
	select {
	case <-ctx.Done():
		return nil
	case err := <-r.divergenceErr:
		return err
	case <-store.Failed():
		return store.Err()
	case <-r.machine.failed:
		return r.machine.failure()
	}
}

// View returns the local state, which may be behind the leader's.
func (r *Runtime) View() *fsm.View { return r.machine.fsm.View() }

// Raft returns the running raft server, or nil before Open. Callers must not keep it,
// because a heartbeat change replaces it.
func (r *Runtime) Raft() *raft.Raft {
	if s := r.server.Load(); s != nil {
		return s.raft
	}
	return nil
}

// Instance returns the id of this node's data directory, which is also its raft server
// id. It is "" before Open.
func (r *Runtime) Instance() string {
	if s := r.storage.Load(); s != nil {
		return s.dir.Instance()
	}
	return ""
}

// awaitFuture starts a raft call and waits for its future or the end of ctx. The call must
// itself end by then, or when this node loses leadership.
func (r *Runtime) awaitFuture(ctx context.Context, begin func() raft.Future) error {
	calls := &r.server.Load().calls
	if !calls.beginCall() {
		return ErrStopped
	}
	result := make(chan error, 1)
	go func() { // stopServer waits for it before it shuts raft down
		defer calls.endCall()
		result <- begin().Error()
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return errors.Join(ErrOutcomeUnknown, ctx.Err())
	}
}
