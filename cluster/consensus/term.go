package consensus

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Timeouts of a term.
const (
	barrierTimeout      = 5 * time.Second
	barrierRetryDelay   = 100 * time.Millisecond
	configChangeTimeout = 5 * time.Second
	proposeTimeout      = 10 * time.Second
)

// Term is a raft term in which this node is the leader. Config.Lead receives it, and calls [Term.Barrier],
// [Term.Start] and [Term.Serve] in this order.
type Term struct {
	Number  uint64    // raft's term number; set by Barrier
	Elected time.Time // when this node won the election

	runtime             *Runtime
	raft                *raft.Raft
	clusterTime         func() placement.Time
	proposer            *proposer
	verifier            *leadershipVerifier
	leaseVerifier       *leadershipVerifier // confirms leadership for lease renewals, with disk writes
	membershipLock      chan struct{}       // size 1: held during a membership change
	pendingConfigChange chan struct{}       // server.pendingConfigChange, which outlives the term
	ended               <-chan struct{}
}

// Run starts a term whenever this node is elected, and ends it when leadership is lost. It also carries out
// restores and changes of the heartbeat timeout. Each of these first ends the current term and waits for it, so
// they never overlap. Run returns nil when ctx ends. An error means that raft has stopped.
func (r *Runtime) Run(ctx context.Context) error {
	defer close(r.runDone)
	var campaigns sync.WaitGroup
	defer campaigns.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	current := r.server.Load().raft
	observations, unregister := watchLeader(current)
	defer func() { unregister() }()
	stop := func() {}
	defer func() { stop() }()
	change := func(to heartbeatChange) error {
		stop()
		unregister()
		stop = func() {}
		err := r.restartRaft(ctx, to)
		to.result <- err
		if err == nil {
			current = r.server.Load().raft
			observations, unregister = watchLeader(current)
			r.leaderNotifier.Notify()
		}
		return err
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-observations:
			r.leaderNotifier.Notify()
		case request := <-r.restoreRequests:
			stop()
			stopProbe := r.startLogDiskChecks(ctx)
			request.result <- r.restore(current, request)
			stopProbe()
			if stop = func() {}; current.State() == raft.Leader {
				stop = r.startTerm(ctx, current)
			}
		case to := <-r.heartbeatChanges:
			if err := change(to); err != nil {
				return err
			}
		case leads := <-current.LeaderCh():
			stop() // also if leads is true: leadership may have been lost and won again since the last value
			stop = func() {}
			if leads {
				stop = r.startTerm(ctx, current)
			} else {
				campaigns.Go(func() { r.campaignAgain(ctx) })
			}
			r.leaderNotifier.Notify()
		}
	}
}

// watchLeader returns a channel that receives raft's leader observations.
func watchLeader(r *raft.Raft) (observations chan raft.Observation, unregister func()) {
	observations = make(chan raft.Observation, 16)
	observer := raft.NewObserver(observations, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	})
	r.RegisterObserver(observer)
	return observations, func() { r.DeregisterObserver(observer) }
}

// startTerm starts to lead. The returned function ends the term and waits for its end.
func (r *Runtime) startTerm(ctx context.Context, current *raft.Raft) (stop func()) {
	s := r.server.Load()
	s.trans.heartbeats.reset()
	s.trans.commitNotifier.reset()
	ctx, cancel := context.WithCancel(ctx)
	var parts sync.WaitGroup
	parts.Go(func() { r.watchQuorum(ctx, s) })
	parts.Go(func() {
		r.cfg.Lead(ctx, &Term{
			Elected: time.Now(), runtime: r, raft: current,
			membershipLock: make(chan struct{}, 1), pendingConfigChange: s.pendingConfigChange, ended: ctx.Done(),
		})
	})
	return func() {
		cancel()
		parts.Wait()
	}
}

// Barrier waits until everything committed in earlier terms is applied. It returns false
// if ctx ends first.
func (t *Term) Barrier(ctx context.Context) bool {
	for ctx.Err() == nil {
		term := t.raft.CurrentTerm()
		waiting, cancel := context.WithTimeout(ctx, barrierTimeout)
		err := t.runtime.awaitFuture(waiting, func() raft.Future { return t.raft.Barrier(barrierTimeout) })
		cancel()
		if err == nil && t.raft.CurrentTerm() == term && t.raft.State() == raft.Leader {
			t.Number = term
			t.notifyCommitted()
			return true
		}
		if ctx.Err() == nil {
			t.runtime.log.Warn("the barrier of a new term failed", "term", term, "error", err)
		}
		wait.Sleep(ctx, barrierRetryDelay)
	}
	return false
}

// notifyCommitted sends the current commit index to the followers.
func (t *Term) notifyCommitted() {
	index := t.raft.CommitIndex() // read before the term, so a later leader's index is never sent in an old term
	t.runtime.server.Load().trans.commitNotifier.recordCommitIndex(t.raft.CurrentTerm(), index)
}

// Start starts the goroutines that propose entries and confirm leadership. stamp returns the cluster time for each
// entry. The goroutines run until ctx ends, and waitEnd waits for them. Start must be called after Barrier and
// before the methods below.
func (t *Term) Start(ctx context.Context, stamp func() placement.Time) (waitEnd func()) {
	t.clusterTime = stamp
	t.proposer = newProposer(t.runtime, t.raft.Apply, stamp)
	t.proposer.onCommit = t.notifyCommitted
	t.verifier = newVerifier(t.runtime, t.raft, t.Number)
	t.leaseVerifier = newLeaseVerifier(t.runtime, t.raft, t.Number)
	var parts sync.WaitGroup
	parts.Go(func() { t.proposer.run(ctx) })
	parts.Go(func() { t.verifier.run(ctx) })
	parts.Go(func() { t.leaseVerifier.run(ctx) })
	return parts.Wait
}

// Serve makes the term available for proposals and reads by all callers, until the returned function is called.
func (t *Term) Serve() (withdraw func()) {
	t.runtime.term.Store(t)
	t.runtime.leaderNotifier.Notify()
	return func() {
		t.runtime.term.Store(nil)
		t.runtime.lostLeadership.Store(&lostLeadership{t.Number, time.Now()})
		t.runtime.leaderNotifier.Notify()
	}
}

// Term returns the current term if this node leads and has called [Term.Serve], or nil.
func (r *Runtime) Term() *Term { return r.term.Load() }

// Propose appends operations to the log, and returns their results in order once they are applied. After an error
// that wraps [ErrOutcomeUnknown], the operations may have been applied, or may still be. After any other error,
// such as a [*rpc.NotLeaderError], none was applied.
func (t *Term) Propose(ctx context.Context, f Fence, ops ...fsm.Op) ([]fsm.Result, error) {
	return t.proposer.propose(ctx, f, ops...)
}

// ConfirmOnDisk is a linearizable read that also proves that the cluster can write: a majority of the voters must
// write to disk, after the call began, before confirming that this node leads.
func (t *Term) ConfirmOnDisk(ctx context.Context) (*fsm.View, error) {
	index := t.CommitIndex()
	if err := t.leaseVerifier.confirm(ctx); err != nil {
		return nil, err
	}
	return t.runtime.awaitApplied(ctx, index)
}

// Fence makes a batch valid only in this term and with the configuration of the view.
func (t *Term) Fence(view *fsm.View) Fence { return Fence{t.Number, view.ConfigGeneration} }

// CommitIndex returns the index of the last committed entry.
func (t *Term) CommitIndex() uint64 { return t.raft.CommitIndex() }

// Lock serializes membership changes. If it returns nil, the caller must call Unlock.
//
// Lock also waits for an earlier change whose caller has timed out, but which raft may still commit. Otherwise the
// configuration could change while the lock's holder plans with it. raft's prevIndex argument is meant to catch
// that, but cannot be used, because GetConfiguration always returns the index 0.
func (t *Term) Lock(ctx context.Context) error {
	if err := t.acquire(ctx, t.membershipLock); err != nil {
		return err
	}
	if err := t.acquire(ctx, t.pendingConfigChange); err != nil {
		t.Unlock()
		return err
	}
	<-t.pendingConfigChange
	return nil
}

func (t *Term) acquire(ctx context.Context, slot chan struct{}) error {
	select {
	case slot <- struct{}{}:
		return nil
	case <-t.ended:
		return t.runtime.NotLeader()
	case <-ctx.Done():
		return fmt.Errorf("waiting for another membership change: %w", ctx.Err())
	}
}

// Unlock releases the lock.
func (t *Term) Unlock() { <-t.membershipLock }

// Servers returns the latest raft configuration, committed or not.
func (t *Term) Servers() []raft.Server {
	return t.raft.GetConfiguration().Configuration().Servers
}

// AddNonvoter adds a server, or updates its address. A voter stays a voter.
func (t *Term) AddNonvoter(ctx context.Context, id raft.ServerID, address raft.ServerAddress) error {
	return t.changeMembership(ctx, "add server", func() raft.Future {
		return t.raft.AddNonvoter(id, address, 0, configChangeTimeout)
	})
}

// ForgetAddress frees the address of a server for another one. The server stays a member, and
// a voter stays a voter.
func (t *Term) ForgetAddress(ctx context.Context, id raft.ServerID) error {
	return t.AddNonvoter(ctx, id, placeholderAddress(id))
}

// Promote makes a server a voter.
func (t *Term) Promote(ctx context.Context, id raft.ServerID, address raft.ServerAddress) error {
	if err := t.prepareForPromotion(ctx, raft.Server{ID: id, Address: address}); err != nil {
		return fmt.Errorf("set the heartbeat of %s before it votes: %w", address, err)
	}
	t.runtime.Hurry(string(id)) // the next commit may need the new voter
	return t.changeMembership(ctx, "promote server", func() raft.Future {
		return t.raft.AddVoter(id, address, 0, configChangeTimeout)
	})
}

// Demote makes a voter a nonvoter.
func (t *Term) Demote(ctx context.Context, id raft.ServerID) error {
	return t.changeMembership(ctx, "demote server", func() raft.Future {
		return t.raft.DemoteVoter(id, 0, configChangeTimeout)
	})
}

// Remove removes a server from the configuration.
func (t *Term) Remove(ctx context.Context, id raft.ServerID) error {
	return t.changeMembership(ctx, "remove server", func() raft.Future {
		return t.raft.RemoveServer(id, 0, configChangeTimeout)
	})
}

// changeMembership applies one change to the current raft configuration and waits until it is
// committed. The caller must hold the lock.
func (t *Term) changeMembership(ctx context.Context, what string, begin func() raft.Future) error {
	ctx, cancel := context.WithTimeout(ctx, configChangeTimeout)
	defer cancel()
	if err := t.acquire(ctx, t.pendingConfigChange); err != nil {
		return err
	}
	if t.Deposed() { // even if this node leads again, another leader may have changed the configuration
		<-t.pendingConfigChange
		return t.runtime.NotLeader()
	}
	err := t.runtime.awaitFuture(ctx, func() raft.Future {
		defer func() { <-t.pendingConfigChange }()
		return resolvedFuture{begin().Error()}
	})
	if err != nil {
		return fmt.Errorf("%s in the raft configuration: %w", what, err)
	}
	t.notifyCommitted()
	return nil
}

// resolvedFuture is a raft.Future whose result is already known.
type resolvedFuture struct{ err error }

// Error implements raft.Future.
func (d resolvedFuture) Error() error { return d.err }
