package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/chainindex"
	"github.com/holdfast-cluster/holdfast/api/server/internal/strictjson"
	"github.com/holdfast-cluster/holdfast/api/ui"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/driver"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	scorerguard "github.com/holdfast-cluster/holdfast/internal/scoring/guard"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// ErrNotLeader is wrapped by the errors of [State.Read] and [Writer.Propose] on a node that is
// not the leader, or not ready yet. Nothing was done.
var ErrNotLeader = errors.New("this node is not the leader")

// ErrOutcomeUnknown is wrapped by the error of [Writer.Propose] if the operation may or may not
// have been applied. Retry it with the same key.
var ErrOutcomeUnknown = errors.New("the outcome is unknown")

// Refusal is an error of a [Writer] or [Content] with an API code.
type Refusal struct {
	Code   placement.Code
	Detail string
}

// Error returns detail and code in one line.
func (r *Refusal) Error() string { return fmt.Sprintf("%s (%s)", r.Detail, r.Code) }

// State reads the replicated state.
type State interface {
	// View returns this node's present state.
	View() *fsm.View
	// Read returns the leader's state: after the barrier of its term and, if linearizable,
	// after a majority has confirmed that it is still the leader.
	Read(ctx context.Context, linearizable bool) (*fsm.View, error)
}

// Writer changes the replicated state.
type Writer interface {
	// Propose commits operations and returns an answer for each.
	Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error)
}

// Leadership knows the leader and how to reach it.
type Leadership interface {
	Status() Status
	// WaitLeader waits for a leader that accepts requests.
	WaitLeader(ctx context.Context) (Leader, error)
	// LeaderChanged returns a channel that is closed when the known leader or term may have
	// changed.
	LeaderChanged() <-chan struct{}
	// NodeTransport sends requests to the node port in the URL.
	NodeTransport() http.RoundTripper
}

// Status is the raft status of this node.
type Status struct {
	Node        placement.NodeID
	IsLeader    bool
	Leader      *Leader // nil: unknown
	Term        uint64
	LastContact time.Duration // time since the last contact with the leader; 0 on the leader
	Voters      []placement.NodeID
	Ready       bool   // the log is replayed
	Behind      string // how far the node is behind the leader; "" = it keeps up
	Failed      bool   // the node is stopping after a failure
}

// Leader is the leader with its addresses.
type Leader struct {
	Node    placement.NodeID
	Address string // node port
	HTTP    string // API
}

// Runner connects an external program, which makes this node's copies, to the cluster.
type Runner interface {
	// Asking records that the program is asking for assignments, until answered is called.
	Asking() (answered func())
	// Report commits a report of the program on behalf of this node. The timeout applies to
	// the wait for a leader and to each commit.
	Report(ctx context.Context, report placement.Report, timeout time.Duration) (fsm.Result, error)
}

// Decider returns the input of the scheduler.
type Decider interface {
	DecideInput(view *fsm.View) scheduler.Input
}

// Inspector returns what other nodes know and the replicated state lacks.
type Inspector interface {
	// ScorerReport returns what the leader has found wrong with its scorer.
	ScorerReport() scoring.Report
	// RecordedSpecs asks a node for the last specs that it has seen for the copies of its adapter.
	RecordedSpecs(context.Context, placement.NodeID) ([]*driver.Record, error)
}

// Content stores and reads the contents of chains.
type Content interface {
	// Put streams body to enough holders and commits it once they have it on disk
	// (docs/internals/rules.md#s3).
	Put(ctx context.Context, w ContentWrite, c Committer, body io.Reader) (api.ContentPut, error)
	// Open returns a part of a content, from this node or a source.
	Open(ctx context.Context, r ContentRead) (io.ReadCloser, error)
}

// ContentWrite describes a content to store.
type ContentWrite struct {
	Chain   placement.ChainID
	Size    int64
	IfMatch string          // required SHA-256 of the current content; "": any
	First   bool            // fail if there is a content
	Token   placement.Token // of the chain's owner; 0: it has none
	Keep    bool            // keep the replaced content for delete_grace
	Key     string          // idempotency key of the commit, never empty
	Actor   string
	Reason  string
	Timeout time.Duration // how long to wait for enough holders
}

// ContentRead selects a part of a version of a content.
type ContentRead struct {
	Chain          placement.ChainID
	Content        placement.Content
	Sources        []placement.Source // nodes with a live copy, at least one
	Offset, Length int64
}

// Config is the configuration of a [Server]. Fields without a comment are required.
type Config struct {
	Version    string
	State      State
	Writer     Writer
	Leadership Leadership
	Decider    Decider
	Operator   Operator
	Telemetry  Telemetry // optional
	History    History   // nil: only that in the replicated state
	Content    Content   // nil: this node stores no content
	Runner     Runner    // nil: no external program makes this node's copies
	Program    Program   // nil: this node owns nothing, or its service is in this process
	Adapter    Adapter   // nil: this node has no adapter, or it is in this process
	Workers    Workers   // nil: this node serves no workers
	Inspector  Inspector // optional
	// LeaderTime returns the present cluster time, or Never if this node does not lead. Optional.
	LeaderTime func() placement.Time
	// ClusterTime returns the present cluster time as well as this node knows it. Optional.
	ClusterTime func(*fsm.View) placement.Time
	// LastProbed returns when a leader last probed this node, or zero. Optional.
	LastProbed func() time.Time
	// FixedHeartbeat says that this node's profile sets its heartbeat, and no measurement.
	FixedHeartbeat bool
	// Scorers returns the name of each voter's scorer. Optional.
	Scorers func() map[placement.NodeID]string
	// Serves returns the token with which this node acts for a chain at this moment. It must not block.
	// nil: it owns nothing.
	Serves func(placement.ChainID) (token placement.Token, ok bool)
	// ServiceHealth returns what the leader knows about the service of a node. Optional.
	ServiceHealth func(*placement.Node) (down bool, stuck int)
	PoolLeader    PoolLeader // optional
	// RenewalsLate returns how late the renewals of workers are at this moment. Clients wait for them. It must not
	// block. Optional.
	RenewalsLate func() time.Duration
	// WorkerLateness returns [api.OwnedCounts.WorkerLateness]. Optional.
	WorkerLateness func() time.Duration
	// Standings returns what nodes have told the leader about their copies of databases. Optional.
	Standings func() placement.Standings
	// TakeVote makes a running node a standby before it is removed, or refuses. It works only on the
	// leader. nil: the node keeps its vote until it is removed.
	TakeVote func(context.Context, *placement.Node) error
	// ReportLoad reports what a chain costs on this node. nil: loads are ignored.
	ReportLoad func(chain placement.ChainID, load float64) error
	// CatchingUp returns the progress of the nodes that are behind the leader. Optional.
	CatchingUp func() []api.CatchUp
	// LateVoters asks the live voters, and returns those that do not soon confirm the committed log. It
	// works only on the leader. Optional.
	LateVoters func(context.Context) []placement.NodeID
	// Replicas returns what the comparisons of the servers' states have found, or nil. Optional.
	Replicas func() *api.Replicas
	// JoinStatus returns why this node is not in a cluster yet, or nil if it is. Optional.
	JoinStatus func() *api.JoinStatus
	// OwnConditions returns what this node has found wrong with itself. Optional.
	OwnConditions func() []placement.Condition
	// Heard returns the nodes that gossip reports as alive. nil: unknown.
	Heard   func() []placement.NodeID
	Metrics *prometheus.Registry // served at /metrics; the server adds its own
	// Authenticate returns the owner of a token. If it is nil, every caller may do everything,
	// as "anonymous".
	Authenticate func(token string) (Caller, bool)
	// Hosts are the host names that clients may use for this node if Authenticate is nil, in
	// addition to localhost and IP addresses.
	Hosts []string
	// Aliases are the addresses of proxies in front of this node, as "name" or "name:port". Their
	// names count as Hosts, and the page may make changes when it is opened there.
	Aliases []string
	Limits  Limits      // zero fields have defaults
	OnError func(error) // called for panics and other defects; optional
}

// Validate reports the first missing field.
func (c *Config) Validate() error {
	for _, f := range []struct {
		name    string
		missing bool
	}{
		{"State", c.State == nil},
		{"Writer", c.Writer == nil},
		{"Leadership", c.Leadership == nil},
		{"Decider", c.Decider == nil},
		{"Operator", c.Operator == nil},
		{"Metrics", c.Metrics == nil},
	} {
		if f.missing {
			return fmt.Errorf("api server: Config.%s is missing", f.name)
		}
	}
	return nil
}

// Server handles all routes. Create it with [New].
type Server struct {
	guard scorerguard.Guard // of all requests that call the scorer

	cfg     Config
	mux     *http.ServeMux
	handler http.Handler      // serve; tests wrap it
	routes  map[string]*route // by ServeMux pattern
	metrics *metrics
	health  chainindex.Index
	fields  strictjson.Fields
	limits  Limits
	clients *portLimits // of the HTTP port
	peers   *portLimits // of the node port

	forecasts   chan struct{} // size 1: one forecast at a time
	plans       chan struct{} // has an element for each plan that is being computed
	stopping    chan struct{} // size 1: one maintenance is checked and committed at a time
	streams     atomic.Int64  // open event streams
	copyWaiters atomic.Int64  // reads that wait for a live copy
	pacer       pacer
	gate        *gate
	turns       turns
	events      eventTexts
	overviews   overviewCache
	activities  activityCache
	stories     storyCache
	counter     floorCounter
	replacing   replacementTracker
	started     time.Time
	page        *ui.Page

	decoded, decodedOwn decodedBudget // see exchange.decodedBudget
}

// New returns a Server, which is an [http.Handler]. It starts nothing.
func New(cfg Config) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.OnError == nil {
		cfg.OnError = func(error) {}
	}
	m, err := newMetrics(cfg.Metrics)
	if err != nil {
		return nil, fmt.Errorf("api server: %w", err)
	}
	s := &Server{cfg: cfg, mux: http.NewServeMux(), routes: map[string]*route{}, metrics: m, limits: cfg.Limits.withDefaults(), forecasts: make(chan struct{}, 1), page: ui.New()}
	s.pacer.turn, s.plans = make(chan struct{}, 1), make(chan struct{}, plansMax())
	s.turns = newTurns()
	s.gate = newGate(cfg.RenewalsLate)
	s.stopping = make(chan struct{}, 1)
	s.started = time.Now()
	s.counter.ctx, s.counter.cancel = context.WithCancel(context.Background())
	s.decoded.max, s.decodedOwn.max = 2*s.limits.BodyBytes, s.limits.BodyBytes
	s.clients, s.peers = newPortLimits(s.limits, m, "http"), newPortLimits(s.limits, m, "node")
	if err := cfg.Metrics.Register(newStateCollector(s)); err != nil {
		return nil, fmt.Errorf("api server: register metrics: %w", err)
	}
	if err := cfg.Metrics.Register(newResourceCollector(&s.cfg)); err != nil {
		return nil, fmt.Errorf("api server: register metrics: %w", err)
	}
	if err := errors.Join(
		cfg.Metrics.Register(newFindingsCollector(s)), cfg.Metrics.Register(newPoolCollector(s)), registerQuotaMetrics(&s.cfg),
		cfg.Metrics.Register(newReplicationCollector(s)), s.registerStaleMetrics(),
		cfg.Metrics.Register(s.gate.gauge()),
		cfg.Metrics.Register(newChurnCollector(s)),
		cfg.Metrics.Register(newScoresCollector(s)),
		cfg.Metrics.Register(newBalanceCollector(s)),
	); err != nil {
		return nil, fmt.Errorf("api server: register metrics: %w", err)
	}
	s.handler = http.HandlerFunc(s.serve)
	s.addRoutes()
	return s, nil
}
