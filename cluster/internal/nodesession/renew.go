package nodesession

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
)

// renew renews the lease until ctx ends, while any chain needs a node as its owner.
func (s *Session) renew(ctx context.Context) {
	for ctx.Err() == nil {
		view := s.node.View()
		if !s.isRegistered(view) {
			wait.Sleep(ctx, askRetry)
			continue
		}
		if !view.NodesOwn() {
			select {
			case <-ctx.Done():
			case <-view.Next():
				wait.Sleep(ctx, askRetry/5) // a busy log must not keep this goroutine busy
			}
			continue
		}
		every := view.LeaseTTL() / renewalsPerTTL
		asked := s.awake()
		answer, err := s.askLeader(ctx, every)
		if err != nil {
			s.log.Debug("the lease was not renewed", "error", err)
			s.pause(ctx, askRetry)
			continue
		}
		select {
		case s.renewals <- renewal{answer, asked}:
		case <-ctx.Done():
			return
		}
		select { // wait until this renewal takes effect, or a lagging node would keep chasing newer ones
		case <-s.renewalDone:
		case <-ctx.Done():
			return
		}
		every = min(every, answer.TTL/renewalsPerTTL) // the leader may have shortened the TTL since this view
		s.pause(ctx, every-(s.awake()-asked))
	}
}

// pause waits for the next renewal.
func (s *Session) pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-s.renewSignal:
	case <-ctx.Done():
	}
}

// renewNow wakes the renewal loop.
func (s *Session) renewNow() {
	chans.Signal(s.renewSignal)
}

// isRegistered reports whether the local state lists this process. Until then, raft is replaying its log,
// which may take long. With a lease, the process would get chains for which it cannot act yet.
func (s *Session) isRegistered(view *fsm.View) bool {
	self := s.node.Describe()
	n := view.Node(self.Node)
	return n != nil && self.Incarnation != 0 && n.Incarnation >= self.Incarnation
}

// askLeader checks that this process can work, then asks the leader.
func (s *Session) askLeader(ctx context.Context, timeout time.Duration) (rpc.LeaseAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, max(timeout, time.Second))
	defer cancel()
	if err := s.node.Check(ctx); err != nil {
		return rpc.LeaseAnswer{}, err
	}
	return s.node.Renew(ctx, s.request())
}

func (s *Session) request() rpc.LeaseRequest {
	r := s.node.Describe()
	r.Stopping, r.Stuck = s.stopping.Load(), s.Keeper.Stuck()
	return r
}
