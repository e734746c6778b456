package leader

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/gossip"
	"github.com/holdfast-cluster/holdfast/cluster/lessor"
	"github.com/holdfast-cluster/holdfast/cluster/metrics"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/pools/leases"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/internal/replicas/standings"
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

// Config is what a Loop needs from its node. All fields but Echo, Ping and Contact are required.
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
	cutOff  time.Time                  // when it last handed over because it could not probe the voters
	heard   heardClock

	contacts contacts
	led      uint64 // the last term that this node has led
}

// New returns a loop. It starts nothing.
func New(cfg Config) *Loop { return &Loop{cfg: cfg} }

// leadership is the state of one term, from the barrier to the loss of leadership.
type leadership struct {
	*Config
	term                *consensus.Term
	clock               *clock
	lineage             string // of the state to which the clock belongs
	health              *health
	linkReports         linkReports
	leases              *lessor.Leases
	loads               *loads
	observationsChanged chan struct{} // size 1: there are new observations
	steward             *leases.Steward
	workersChanged      chan struct{} // size 1: another worker can get chains
	standings           standings.Table
	standingsChanged    chan struct{} // size 1: they have news

	// The fields below belong to the loop's goroutine.
	planning        planning
	observed        placement.Time     // when observations were last compared with the state
	newObservations bool               // there are new observations since then
	copiesSearched  placement.Time     // when all copies on unreachable nodes were last examined
	ticked          placement.Time     // when cluster time was last committed
	revision        placement.Revision // last seen revision of the state
	changed         placement.Time     // when the revision last changed
	cooldowns       cooldownWatch
	ownerTimes      ownerTimes
	ownersBalanced  placement.Time // when owners were last checked for balance
	loadsCommitted  placement.Time // when loads were last committed, or the term began
	primaries       primaries.Planner
	primariesDue    placement.Time // when a chain with acks needs the next pass; Never = none does
}

// Lead leads one term, from the election to its end. The consensus runtime calls it.
func (l *Loop) Lead(ctx context.Context, term *consensus.Term) {
	l.cfg.Metrics.Elections.Add(1)
	l.cfg.Metrics.FirstDecisionSeconds.Set(math.NaN()) // do not show the value of an earlier term
	if !term.Barrier(ctx) {
		return
	}
	t := &leadership{
		Config: &l.cfg, term: term, health: newHealth(), loads: newLoads(),
		clock:               newClock(l.cfg.Elapsed, l.resumeTime(l.cfg.Consensus.View())),
		observationsChanged: make(chan struct{}, 1), planning: planning{planner: scheduler.NewPlanner()},
		standingsChanged: make(chan struct{}, 1),
	}
	t.leases, t.steward, t.workersChanged = t.newLeases(), t.newSteward(), make(chan struct{}, 1)
	defer term.Start(ctx, t.clock.read)()
	if !t.commitFirstEntry(ctx) {
		return
	}
	t.lineage = t.Consensus.View().Lineage
	t.Logger.Info("became leader", "term", term.Number, "after", time.Since(term.Elected),
		"scorer", t.Registry.Name())
	var parts sync.WaitGroup
	defer parts.Wait()
	l.current.Store(t)
	withdraw := term.Serve()
	defer func() {
		withdraw()
		l.current.Store(nil)
		t.Logger.Info("no longer leader", "term", term.Number)
	}()
	t.loadsCommitted = t.clock.read() // by then, every node has sent its loads
	if t.Contact != nil && l.led != term.Number && t.Consensus.View().FeatureLevel >= fsm.OutageLevel {
		parts.Go(func() { t.recordOutage(ctx, l.contacts.before(term.Number)) })
	}
	l.led = term.Number
	parts.Go(func() { t.probe(ctx) })
	parts.Go(func() { t.runPools(ctx) })
	parts.Go(func() { t.checkServices(ctx) })
	parts.Go(func() { t.keepVoters(ctx) })
	parts.Go(func() { term.TuneHeartbeat(ctx) })
	parts.Go(func() { term.WatchLog(ctx) })
	if t.Echo != nil {
		parts.Go(func() { t.examine(ctx, &l.cutOff) })
	}
	t.run(ctx)
}

// commitFirstEntry commits the first entry of the term, which advances cluster time. In a
// new cluster, it includes the genesis operation.
func (t *leadership) commitFirstEntry(ctx context.Context) bool {
	genesis := t.Genesis(ctx)
	for ctx.Err() == nil {
		var ops []fsm.Op
		if v := t.Consensus.View(); v.ClusterID == "" {
			ops = []fsm.Op{genesis}
		} else if v.FeatureLevel >= 3 {
			ops = []fsm.Op{t.operation("elected", &fsm.Elected{Node: t.Node})}
		}
		proposing, cancel := context.WithTimeout(ctx, proposeTimeout)
		results, err := t.term.Propose(proposing, consensus.Fence{}, ops...)
		cancel()
		if err == nil && (len(results) == 0 || results[0].OK()) {
			t.ticked = t.clock.read()
			return true
		}
		if ctx.Err() == nil {
			t.Logger.Warn("the first entry of a new term failed", "term", t.term.Number, "error", err, "results", results)
		}
		wait.Sleep(ctx, proposeRetry)
	}
	return false
}

// run reconciles until ctx ends.
func (t *leadership) run(ctx context.Context) {
	for ctx.Err() == nil {
		view := t.Consensus.View()
		began, gap := time.Now(), passGap
		if !t.reconcile(ctx, view) {
			gap = min(max(gap, idleShare*time.Since(began)), passGapMax)
		}
		ended := time.Now()
		urgent := !t.planning.more && t.await(ctx, view)
		if urgent || t.Consensus.View().OwnedOn("").Len() > view.OwnedOn("").Len() {
			gap = passGap // chains have just lost their owner, or may get one
		}
		wait.Sleep(ctx, gap-time.Since(ended))
	}
}

// await waits until there may be something to reconcile: a newer state than view, an
// observation, news of a standing, or a timeout. It reports whether a vacant chain may wait for the next pass.
func (t *leadership) await(ctx context.Context, view *fsm.View) (urgent bool) {
	timeout := min(view.Config.TickInterval, clockStepMax/4)
	if t.primariesDue != placement.Never {
		timeout = min(timeout, t.primariesDue.Sub(t.clock.read()))
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-view.Next():
	case <-t.observationsChanged:
		t.newObservations = true
	case <-t.Gossip.Changed():
		t.newObservations = true
	case <-t.standingsChanged:
		return view.OwnedOn("").Len() > 0
	case <-timer.C:
	}
	return false
}

// reconcile makes one pass: observations, plan, cluster time. It reports whether it has
// changed something or soon may.
func (t *leadership) reconcile(ctx context.Context, view *fsm.View) (busy bool) {
	now := t.clock.read()
	if interval := view.Config.TickInterval; t.newObservations || now.Sub(t.observed) >= interval {
		t.newObservations, t.observed = false, now
		if ops := t.observations(view, t.voterHealth(view).silent > 0); len(ops) > 0 {
			t.propose(ctx, t.term.Fence(view), ops)
			return true // the next pass uses the changed state
		}
	}
	if t.commitLoads(ctx, view, now) {
		return true // the next pass uses the changed state
	}
	view, busy = t.ownersFirst(ctx, view, now)
	if t.planDue(view, now) {
		busy = t.plan(ctx, view) || t.planning.more || busy
	}
	if t.leases.HasUndecided() || t.tickDue(t.Consensus.View(), t.clock.read()) {
		t.propose(ctx, consensus.Fence{}, nil)
	}
	return busy
}

// propose commits operations of the loop. It only logs a failure, because the next pass
// decides again.
func (t *leadership) propose(ctx context.Context, f consensus.Fence, ops []fsm.Op) []fsm.Result {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	undecided := t.leases.TakeUndecided()
	results, err := t.term.Propose(ctx, f, ops...)
	t.leases.Decide(undecided, err == nil)
	if err != nil {
		if ctx.Err() == nil {
			t.Logger.Warn("a proposal of the leader failed", "operations", len(ops), "error", err)
		}
		wait.Sleep(ctx, proposeRetry)
		return nil
	}
	t.ticked = t.clock.read()
	return results
}

// operation returns an operation with the leader as its actor.
func (t *leadership) operation(reason string, body fsm.Body) fsm.Op {
	return fsm.Op{Actor: fsm.NodeActor(t.Node), Reason: reason[:min(len(reason), fsm.ReasonMax)], Body: body}
}
