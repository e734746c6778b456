package keeper

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Session is a process's link to its cluster.
type Session interface {
	// Next waits for news. The keeper acts on each answer before it asks for the next one. An error
	// ends the keeper.
	Next(ctx context.Context) (Answer, error)
	// Release gives a chain back, and keeps trying until the cluster knows. It must neither wait nor
	// call the keeper.
	Release(Release)
	// Stop tells the cluster that the process stops, and waits about a second at most for it to choose
	// the next owners. It reports whether the process may have anything to give back. It is called once.
	Stop(ctx context.Context) bool
}

// Forever is a time, or a duration, that never ends. Times may be added to it.
const Forever = time.Duration(1 << 62)

// Answer says what a process owns, and for how long. The two come together, so that a process that
// does not learn what it should give back also loses its lease (docs/internals/rules.md#o2).
type Answer struct {
	// Until is when the lease ends, by the keeper's clock. It never shortens the lease.
	Until time.Duration
	// Continue says that calls of Own outlast the lease (docs/internals/rules.md#w13). None begins without
	// one: its token may be older than that of a call elsewhere.
	Continue bool
	// Owned has the chains that are new or may have changed, and Gone those that the process does not
	// own any more. If Complete is set, everything else is gone, too.
	Owned    []Grant
	Gone     []placement.ChainID
	Complete bool

	LeaseWait    time.Duration // how long a new chain may wait for a lease (docs/internals/rules.md#o6)
	YieldTimeout time.Duration // how long the service has to yield (docs/internals/rules.md#o8)
	Unhealthy    bool          // the service fails its health check, and has less time

	// Ended says that the cluster has forgotten the process, with its lease and its chains. Later
	// answers are those of a new session.
	Ended bool
	// Left says that the process has stopped, and that the cluster lists nothing for it.
	Left bool
}

// Grant is a chain that the cluster lists for the process.
type Grant struct {
	Chain placement.ChainID
	Token placement.Token
	Key   string
	Yield bool
}

// Release is a chain that the process gives back.
type Release struct {
	Chain  placement.ChainID
	Token  placement.Token
	Failed bool // the process was not asked to, and should not be the next owner
	Idle   bool // Own has returned [ErrIdle]
	// Lapsed says that the chain was given up, or never started, for lack of a lease. Failed may be set,
	// too, for a session that makes no difference.
	Lapsed bool
	Error  string // what has failed, if Failed is set and neither Idle nor Lapsed
	Worked *bool  // whether the service was up, as an [Attempt] says; nil if that is not known

	Started  bool // Own was called
	Finished bool // it has returned nil after Yield, and before the end of its context
	Stopped  bool // Yield was closed because the process stops, before the cluster asked for the chain
	// Interrupted says that Own has neither finished nor failed a hand-over: it has ended before Yield, or has
	// returned [context.Canceled] in time.
	Interrupted bool
}
