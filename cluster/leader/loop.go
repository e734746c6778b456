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

// Timeouts and pauses of the leader's loop.
const (
	proposeTimeout    = 10 * time.Second
	proposeRetryDelay = 100 * time.Millisecond
	roundPauseMin     = 5 * time.Millisecond // minimum pause between two rounds; a busy log wakes the loop constantly
	roundPauseMax     = 50 * time.Millisecond
	idlePauseFactor   = 20 // the pause after an idle round, as a multiple of the round's duration
)

// Consensus is the part of the raft runtime that the loop uses besides the term.
type Consensus interface {
	View() *fsm.View
	Instance() string // this node's raft server id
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
	// Genesis returns the operation for the first entry of a new cluster. It waits until this node knows the cluster's id.
	Genesis func(ctx context.Context) fsm.Op
	// Probe asks a node's process whether it can work and returns its last log index.
	Probe func(ctx context.Context, node *placement.Node) (index uint64, err error)
	// Echo sends a link probe to a node, which may be this one. If nil, slow nodes are not detected.
	Echo func(ctx context.Context, instance string, request rpc.EchoRequest) (rpc.EchoAnswer, error)
	// Lag returns how late this node's timers have fired in the last seconds. nil = never late.
	Lag func() time.Duration
	// Contact asks another voter when it last heard a leader. nil = outages are not recorded.
	Contact func(ctx context.Context, instance string, request rpc.ContactRequest) (rpc.ContactAnswer, error)
	// Ping reports whether a node answers a gossip packet.
	Ping func(ctx context.Context, node, address string) bool
	// CheckService asks the first node to run the health check of the second node's service. An error means that
	// the check did not run. If nil, services are not checked.
	CheckService func(ctx context.Context, from, of *placement.Node, check string) (failure string, err error)
	// Facts returns the telemetry of all nodes. While nothing changes, it returns the
	// same table.
	Facts    func() placement.Facts
	Registry *scheduler.Registry
	Elapsed  func() time.Duration // monotonic, with an arbitrary start
	Metrics  *metrics.Metrics
	Logger   hclog.Logger
}

// Loop does the leader's work in each term that this node wins. A node has one Loop for its whole life.
type Loop struct {
	cfg                  Config
	currentTerm          atomic.Pointer[leadership] // nil while this node does not lead
	lastResortHandOverAt time.Time                  // when this node last handed over without knowing a healthy successor
	lastLeaderClock      lastLeaderClock
	scorerNamer          guard.Namer

	watchdog atomic.Pointer[watchdog] // the watchdog of the last term that this node has led

	leaderContacts leaderContacts
	lastLedTerm    uint64 // the last term that this node has led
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
	term                 *consensus.Term
	raft                 raftTerm // the same term, as an interface that tests can replace
	clock                *clock
	lineage              string // the state's lineage at the start of the term; sent with clock readings
	reconciler           *reconcile.Leader
	slowDetector         *verdict.Examiner
	voterPlanner         *verdict.Voters // guarded by the term's lock
	observationsChanged  chan struct{}   // size 1: a probe or a lease renewal needs a round
	poolManager          leases.Steward
	workersChanged       chan struct{} // size 1: wakes runPools when chains may be granted
	replicaStatus        standings.Table
	replicaStatusChanged chan struct{} // size 1: a replica's status report has changed
	watchdog             *watchdog
	scorer               userScorer
	ownerMetrics         ownerMetrics // used only by the goroutine that runs the rounds
}

// Lead leads one term, from the election to its end. The consensus runtime calls it.
//
// The order of the first steps matters. The barrier applies all entries of earlier terms, so the clock can
// continue from their last time, and the scheduler sees every cooldown that they started. Lead then commits a
// first entry. Only after that does the node serve requests as the leader and start its loops.
func (l *Loop) Lead(ctx context.Context, term *consensus.Term) {
	l.cfg.Metrics.Elections.Add(1)
	l.cfg.Metrics.FirstDecisionSeconds.Set(math.NaN()) // do not show the value of an earlier term
	if !term.Barrier(ctx) {
		return
	}
	t := &leadership{
		Config: &l.cfg, term: term, raft: term,
		clock:                newClock(l.cfg.Elapsed, l.clockStartTime(l.cfg.Consensus.View())),
		observationsChanged:  make(chan struct{}, 1),
		workersChanged:       make(chan struct{}, 1),
		replicaStatusChanged: make(chan struct{}, 1),
		watchdog:             new(watchdog),
	}
	t.poolManager = t.newPoolManager()
	t.initScorerGuard()
	ctx, cancel := context.WithCancel(ctx)
	defer term.Start(ctx, t.clock.read)()
	defer cancel() // runs before the deferred wait above, which would otherwise block forever after a panic
	if !t.commitFirstEntry(ctx) {
		return
	}
	t.reconciler = t.newReconciler()
	t.slowDetector = t.newSlowDetector(&l.lastResortHandOverAt)
	t.voterPlanner = t.newVoterPlanner()
	if term.HadOneVoter() {
		t.voterPlanner.ReturnToOne()
	}
	t.lineage = t.Consensus.View().Lineage
	t.Logger.Info("became leader", "term", term.Number, "after", time.Since(term.Elected),
		"scorer", l.scorerNamer.Name(t.Registry))
	l.watchdog.Store(t.watchdog)
	l.currentTerm.Store(t)
	withdraw := term.Serve()
	var parts sync.WaitGroup
	if t.Contact != nil && l.lastLedTerm != term.Number && t.Consensus.View().FeatureLevel >= fsm.OutageLevel {
		parts.Go(func() { t.recordOutage(ctx, l.leaderContacts.lastBeforeTerm(term.Number)) })
	}
	l.lastLedTerm = term.Number
	parts.Go(func() { t.runProbes(ctx) })
	parts.Go(func() { t.runPools(ctx) })
	parts.Go(func() { t.planWithUserScorer(ctx) })
	parts.Go(func() { t.planWithFallbackScorer(ctx) })
	parts.Go(func() { t.checkServices(ctx) })
	parts.Go(func() { t.reconcileVoters(ctx) })
	parts.Go(func() { term.TuneHeartbeat(ctx) })
	parts.Go(func() { term.WatchLog(ctx) })
	if t.Echo != nil {
		parts.Go(func() { t.detectSlowNodes(ctx) })
	}
	parts.Go(func() { t.run(ctx) })
	ended := make(chan struct{})
	go func() {
		parts.Wait()
		close(ended)
	}()
	t.runWatchdog(ctx, ctx.Done())
	withdraw()
	l.currentTerm.Store(nil)
	t.Logger.Info("no longer leader", "term", term.Number)
	t.runWatchdog(ctx, ended)
}

// commitFirstEntry commits the first entry of the term, which advances cluster time. In a new cluster, that entry
// also initializes the state. It retries until it succeeds, and returns false if ctx ends first.
func (t *leadership) commitFirstEntry(ctx context.Context) bool {
	initialOp := t.Genesis(ctx)
	for ctx.Err() == nil {
		ops := verdict.FirstEntry(t.Node, t.Consensus.View(), initialOp)
		results, err := t.propose(ctx, "first entry of the term", consensus.Fence{}, ops...)
		if err == nil && (len(results) == 0 || results[0].OK()) {
			return true
		}
		if err == nil {
			t.Logger.Warn("the first entry of a new term was refused", "term", t.term.Number, "results", results)
		}
		wait.Sleep(ctx, proposeRetryDelay)
	}
	return false
}

// propose commits one entry. All proposals of this package go through it. A failure is logged with the given
// description, unless ctx has ended.
func (t *leadership) propose(ctx context.Context, what string, f consensus.Fence, ops ...fsm.Op) ([]fsm.Result, error) {
	proposing, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	results, err := t.raft.Propose(proposing, f, ops...)
	if err != nil && ctx.Err() == nil {
		t.Logger.Warn("a proposal of the leader failed", "what", what, "operations", len(ops), "error", err)
	}
	return results, err
}

// newOp returns an operation with the leader as its actor.
func (t *leadership) newOp(reason string, body fsm.Body) fsm.Op {
	return reconcile.Op(fsm.NodeActor(t.Node), reason, body)
}
