package leader

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/gossip"
	"github.com/holdfast-cluster/holdfast/cluster/internal/standings"
	"github.com/holdfast-cluster/holdfast/cluster/metrics"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/pools/leases"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/internal/scoring/guard"
	"github.com/holdfast-cluster/holdfast/internal/verdict"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// Times of the loop.
const (
	proposeTimeout = 10 * time.Second
	proposeRetry   = 100 * time.Millisecond
	passGap        = 5 * time.Millisecond // minimum between two passes, because a busy log wakes the leader all the time
	passGapMax     = 50 * time.Millisecond
	idleShare      = 20 // idle passes use at most 1/idleShare of the time
)

// Consensus is the part of the raft runtime that the loop uses besides the term.
type Consensus interface {
	View() *fsm.View
	Instance() string // of this node
	AddressOf(instance string) string
}

// Gossip provides the members known through gossip.
type Gossip interface {
	Members() []gossip.Member
	Changed() <-chan struct{}
}

// Config is what a Loop needs from its node. All fields but Echo, Lag, Ping and Contact are required.
type Config struct {
	Node      placement.NodeID
	Consensus Consensus
	Gossip    Gossip
	// Founders is how many servers bootstrapped the cluster; 0 = unknown.
	Founders int
	// Genesis returns the first operation of a new cluster once this node knows the
	// cluster's id.
	Genesis func(ctx context.Context) fsm.Op
	// Probe asks a node's process whether it can work and returns its last log index.
	Probe func(ctx context.Context, node *placement.Node) (index uint64, err error)
	// Echo asks a node, which may be this one, how it fares. nil = nobody is found to be slow.
	Echo func(ctx context.Context, instance string, request rpc.EchoRequest) (rpc.EchoAnswer, error)
	// Lag returns how late this node's timers have fired in the last seconds. nil = never late.
	Lag func() time.Duration
	// Contact asks another voter when it last heard a leader. nil = outages are not recorded.
	Contact func(ctx context.Context, instance string, request rpc.ContactRequest) (rpc.ContactAnswer, error)
	// Ping reports whether a node answers a gossip packet.
	Ping func(ctx context.Context, node, address string) bool
	// CheckService has one node make the health check of another's service. An error means that the
	// check was not made. nil = services are not checked.
	CheckService func(ctx context.Context, from, of *placement.Node, check string) (failure string, err error)
	// Facts returns the telemetry of all nodes. While nothing changes, it returns the
	// same table.
	Facts    func() placement.Facts
	Registry *scheduler.Registry
	Elapsed  func() time.Duration // monotonic, with an arbitrary start
	Metrics  *metrics.Metrics
	Logger   hclog.Logger
}

// Loop leads the terms of one node.
type Loop struct {
	cfg     Config
	current atomic.Pointer[leadership] // nil while this node does not lead
	guessed time.Time                  // when it last handed over without knowing a fit successor
	heard   heardClock
	namer   guard.Namer

	watchdog atomic.Pointer[watchdog] // of the last term that this node has led

	contacts contacts
	led      uint64 // the last term that this node has led
}

// New returns a loop. It starts nothing.
func New(cfg Config) *Loop { return &Loop{cfg: cfg} }

// raftTerm is the part of a [consensus.Term] that commits entries and hands the lead over.
type raftTerm interface {
	Propose(context.Context, consensus.Fence, ...fsm.Op) ([]fsm.Result, error)
	Servers() []raft.Server
	TransferAmong(context.Context, []raft.Server) error
}

// leadership is the state of one term, from the barrier to the loss of leadership.
type leadership struct {
	*Config
	term                *consensus.Term
	raft                raftTerm // the same term
	clock               *clock
	lineage             string // of the state to which the clock belongs
	leader              *reconcile.Leader
	examiner            *verdict.Examiner
	votes               *verdict.Voters // guarded by the term's lock
	observationsChanged chan struct{}   // size 1: there are new observations
	steward             leases.Steward
	workersChanged      chan struct{} // size 1: another worker can get chains
	standings           standings.Table
	standingsChanged    chan struct{} // size 1: they have news
	watchdog            *watchdog
	scorer              userScorer
	ownerTimes          ownerTimes // belongs to the goroutine of the passes
}

// Lead leads one term, from the election to its end. The consensus runtime calls it.
func (l *Loop) Lead(ctx context.Context, term *consensus.Term) {
	l.cfg.Metrics.Elections.Add(1)
	l.cfg.Metrics.FirstDecisionSeconds.Set(math.NaN()) // do not show the value of an earlier term
	if !term.Barrier(ctx) {
		return
	}
	t := &leadership{
		Config: &l.cfg, term: term, raft: term,
		clock:               newClock(l.cfg.Elapsed, l.resumeTime(l.cfg.Consensus.View())),
		observationsChanged: make(chan struct{}, 1),
		workersChanged:      make(chan struct{}, 1),
		standingsChanged:    make(chan struct{}, 1),
		watchdog:            new(watchdog),
	}
	t.steward = t.newSteward()
	t.watchScorer()
	ctx, cancel := context.WithCancel(ctx)
	defer term.Start(ctx, t.clock.read)()
	defer cancel() // before the wait, which would otherwise hold a panic back for ever
	if !t.commitFirstEntry(ctx) {
		return
	}
	t.leader = t.newLeader()
	t.examiner = t.newExaminer(&l.guessed)
	t.votes = t.newVoters()
	if term.HadOneVoter() {
		t.votes.ReturnToOne()
	}
	t.lineage = t.Consensus.View().Lineage
	t.Logger.Info("became leader", "term", term.Number, "after", time.Since(term.Elected),
		"scorer", l.namer.Name(t.Registry))
	l.watchdog.Store(t.watchdog)
	l.current.Store(t)
	withdraw := term.Serve()
	var parts sync.WaitGroup
	if t.Contact != nil && l.led != term.Number && t.Consensus.View().FeatureLevel >= fsm.OutageLevel {
		parts.Go(func() { t.recordOutage(ctx, l.contacts.before(term.Number)) })
	}
	l.led = term.Number
	parts.Go(func() { t.probe(ctx) })
	parts.Go(func() { t.runPools(ctx) })
	parts.Go(func() { t.planWithScores(ctx) })
	parts.Go(func() { t.planWithoutScores(ctx) })
	parts.Go(func() { t.checkServices(ctx) })
	parts.Go(func() { t.keepVoters(ctx) })
	parts.Go(func() { term.TuneHeartbeat(ctx) })
	parts.Go(func() { term.WatchLog(ctx) })
	if t.Echo != nil {
		parts.Go(func() { t.examine(ctx) })
	}
	parts.Go(func() { t.run(ctx) })
	ended := make(chan struct{})
	go func() {
		parts.Wait()
		close(ended)
	}()
	t.watch(ctx, ctx.Done())
	withdraw()
	l.current.Store(nil)
	t.Logger.Info("no longer leader", "term", term.Number)
	t.watch(ctx, ended)
}

// commitFirstEntry commits the first entry of the term, which advances cluster time. In a
// new cluster, it includes the genesis operation.
func (t *leadership) commitFirstEntry(ctx context.Context) bool {
	genesis := t.Genesis(ctx)
	for ctx.Err() == nil {
		ops := verdict.FirstEntry(t.Node, t.Consensus.View(), genesis)
		results, err := t.propose(ctx, "first entry of the term", consensus.Fence{}, ops...)
		if err == nil && (len(results) == 0 || results[0].OK()) {
			return true
		}
		if err == nil {
			t.Logger.Warn("the first entry of a new term was refused", "term", t.term.Number, "results", results)
		}
		wait.Sleep(ctx, proposeRetry)
	}
	return false
}

// propose commits one entry, and is this package's only way into the log. It logs a failure, unless that is due to
// the end of ctx. what names the entry in that line.
func (t *leadership) propose(ctx context.Context, what string, f consensus.Fence, ops ...fsm.Op) ([]fsm.Result, error) {
	proposing, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	results, err := t.raft.Propose(proposing, f, ops...)
	if err != nil && ctx.Err() == nil {
		t.Logger.Warn("a proposal of the leader failed", "what", what, "operations", len(ops), "error", err)
	}
	return results, err
}

// operation returns an operation with the leader as its actor.
func (t *leadership) operation(reason string, body fsm.Body) fsm.Op {
	return reconcile.Op(fsm.NodeActor(t.Node), reason, body)
}
