package nodesession

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/keeper"
	"github.com/holdfast-cluster/holdfast/internal/sys/awake"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Node is what a session needs from its node. [Link] implements it.
type Node interface {
	View() *fsm.View
	// Describe returns what the node says about itself in a renewal. Its Incarnation is 0 until known.
	Describe() rpc.LeaseRequest
	// Check checks that the process can work. If not, it must not renew its lease.
	Check(context.Context) error
	// Renew and Release ask the leader.
	Renew(context.Context, rpc.LeaseRequest) (rpc.LeaseAnswer, error)
	Release(context.Context, []fsm.Release) error
}

// Intervals and timeouts of a session.
const (
	describePollEvery   = 100 * time.Millisecond // how often Next polls Node.Describe, which signals no changes
	renewalsPerTTL      = 5                      // renewals per lease
	leaderCallTimeout   = 5 * time.Second        // for one call to the leader
	callRetryDelay      = 100 * time.Millisecond // after a failed call
	resendReleasesEvery = time.Second            // between two attempts to release a chain
	// newOwnersTimeout is how long a stopping node waits until the leader has chosen other owners.
	newOwnersTimeout = 200 * time.Millisecond
)

// Session implements [keeper.Session] for a node.
type Session struct {
	// Keeper runs the service for the session.
	Keeper *keeper.Keeper

	node       Node
	awakeClock func() time.Duration
	log        hclog.Logger
	stopping   atomic.Bool
	lastView   atomic.Pointer[fsm.View] // the view from which Next made its last answer
	outbox     outbox

	failedInStop atomic.Bool // a hand-over has failed since Stop was called
	lostLease    atomic.Bool // the service has lost a chain with the lease, and no leader has renewed that since

	renewals    chan renewal
	renewalDone chan struct{} // size 1: the last renewal has taken effect, or was dropped
	renewSignal chan struct{} // size 1: renew at once, because the leader is new or the service has started or ended
	stopIndexes chan uint64   // size 1: the log index in the leader's answer to Stop; 0 if none came

	// Only the goroutine that calls Next uses the fields below.
	self           rpc.LeaseRequest // the node's description at the last answer
	pendingRenewal *renewal         // takes effect once the local state has reached its index
	stopIndex      *uint64          // the value from stopIndexes; nil before Stop
}

// renewal is the leader's answer to a lease request.
type renewal struct {
	rpc.LeaseAnswer
	requestedAt time.Duration // when this process began to ask
}

// New returns a session with its keeper. clock must also run while the machine sleeps. It starts nothing.
func New(node Node, own holder.Own, clock func() time.Duration, log hclog.Logger) *Session {
	s := &Session{
		node: node, awakeClock: clock, log: log, outbox: newOutbox(), renewals: make(chan renewal),
		renewalDone: make(chan struct{}, 1), renewSignal: make(chan struct{}, 1), stopIndexes: make(chan uint64, 1),
	}
	s.Keeper = keeper.New(keeper.Config{Session: s, Own: own, Clock: awake.NewWatch(clock), Logger: log, Linger: true})
	return s
}

// Run renews the lease, gives chains back and runs the keeper until ctx ends.
func (s *Session) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var asking sync.WaitGroup
	asking.Go(func() { s.renewLoop(ctx) })
	asking.Go(func() { s.sendReleases(ctx) })
	err := s.Keeper.Run(ctx)
	cancel()
	asking.Wait()
	return err
}

// Next implements [keeper.Session].
func (s *Session) Next(ctx context.Context) (keeper.Answer, error) {
	for news := false; ; {
		view, seen, self := s.node.View(), s.lastView.Load(), s.node.Describe()
		if self.Down != s.self.Down {
			s.self.Down = self.Down
			s.renewNow()
		}
		replays := seen != nil && view.Index < seen.Index // raft is replaying its log
		if !replays && (news || view != seen || self.Incarnation != s.self.Incarnation) {
			return s.answerKeeper(view, self), nil
		}
		select {
		case <-ctx.Done():
			return keeper.Answer{}, ctx.Err()
		case <-view.Next():
		case <-time.After(describePollEvery):
		case r := <-s.renewals:
			s.pendingRenewal, news = &r, true
		case index := <-s.stopIndexes:
			s.stopIndex, news = &index, true
		}
	}
}

// answerKeeper tells the keeper what has changed since the previous view. It extends the lease by the pending
// renewal only if the view is as new as the leader's was at that renewal. Otherwise a lagging node would
// extend its hold on a chain that the leader has already taken away.
func (s *Session) answerKeeper(view *fsm.View, self rpc.LeaseRequest) keeper.Answer {
	old, sameProcess := s.lastView.Swap(view), self.Incarnation == s.self.Incarnation
	s.self = self
	if old != nil && old.Term != view.Term {
		s.renewNow() // a new leader grants no chains to a process until it has renewed
	}
	n := view.Node(self.Node)
	a := keeper.Answer{
		LeaseWait: view.LeaseTTL() / 2, YieldTimeout: view.Config.HandoverTimeout,
		Unhealthy: n != nil && n.Condition(placement.ConditionService) != nil,
		Left:      s.stopIndex != nil && view.Index >= *s.stopIndex && countOwned(view, self.Incarnation) == 0,
	}
	if old == nil || !sameProcess || old.Lineage != view.Lineage || !s.addChanges(&a, old, view) {
		a.Complete = true
		view.OwnedOn(self.Node).Ascend("", func(chain placement.ChainID, _ struct{}) bool {
			s.addChain(&a, view, chain)
			return true
		})
	}
	if r := s.pendingRenewal; r != nil && view.Index >= r.Index {
		if view.Lineage == r.Lineage {
			a.Until = r.requestedAt + placement.LeaseValidFor(r.TTL)
			s.lostLease.Store(false)
		}
		s.pendingRenewal = nil
		s.renewalDone <- struct{}{}
	}
	return a
}

// addChanges adds the chains that have changed between two states. It returns false if the view's list of
// changes does not reach back that far.
func (s *Session) addChanges(a *keeper.Answer, old, view *fsm.View) bool {
	if countOwned(old, s.self.Incarnation) == 0 && countOwned(view, s.self.Incarnation) == 0 {
		return true // the changes concern others, such as pools
	}
	return view.ChangedSince(old.Revision, func(c fsm.Change) bool {
		if c.Kind == fsm.ChangeChain {
			s.addChain(a, view, placement.ChainID(c.ID))
		}
		return true
	})
}

func (s *Session) addChain(a *keeper.Answer, view *fsm.View, chain placement.ChainID) {
	if o := view.Owner(chain); !o.Vacant() && o.Node == s.self.Node && o.Incarnation == s.self.Incarnation {
		a.Owned = append(a.Owned, keeper.Grant{Chain: chain, Token: o.Token, Yield: o.Yielding != ""})
	} else {
		a.Gone = append(a.Gone, chain)
	}
}

// countOwned returns how many chains a process owns in the view.
func countOwned(view *fsm.View, process placement.Incarnation) int {
	if view.Leases == nil {
		return 0
	}
	lease, _ := view.Leases.Get(process)
	return lease.Chains
}

// Stop implements [keeper.Session].
func (s *Session) Stop(ctx context.Context) bool {
	s.stopping.Store(true) // the next renewal tells the leader not to give this process more chains
	if !s.node.View().NodesOwn() {
		return false
	}
	asking, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	answer, err := s.node.Renew(asking, s.leaseRequest())
	s.stopIndexes <- answer.Index
	if err != nil {
		s.log.Info("stopping, but no leader answers: trying to give back the owned chains", "error", err)
		return true
	}
	choosing, cancel := context.WithTimeout(ctx, newOwnersTimeout)
	defer cancel()
	for view := s.node.View(); view.Index < answer.Index || !s.isYieldingAll(view); view = s.node.View() {
		select {
		case <-view.Next():
		case <-choosing.Done():
			return true
		}
	}
	return true
}

// isYieldingAll reports whether the leader has asked this process to yield every chain that it owns.
func (s *Session) isYieldingAll(view *fsm.View) bool {
	all, self := true, s.node.Describe()
	view.OwnedOn(self.Node).Ascend("", func(chain placement.ChainID, _ struct{}) bool {
		o := view.Owner(chain)
		all = o.Incarnation != self.Incarnation || o.Yielding != ""
		return all
	})
	return all
}
