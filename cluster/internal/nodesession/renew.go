package nodesession

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
)

// renewLoop renews the lease until ctx ends, while any chain needs a node as its owner.
func (s *Session) renewLoop(ctx context.Context) {
	for ctx.Err() == nil {
		view := s.node.View()
		if !s.isRegistered(view) {
			wait.Sleep(ctx, callRetryDelay)
			continue
		}
		if !view.NodesOwn() {
			select {
			case <-ctx.Done():
			case <-view.Next():
				wait.Sleep(ctx, callRetryDelay/5) // a busy log must not keep this goroutine busy
			}
			continue
		}
		every := view.LeaseTTL() / renewalsPerTTL
		asked := s.awakeClock()
		answer, err := s.requestRenewal(ctx, every)
		if err != nil {
			s.log.Debug("the lease was not renewed", "error", err)
			s.waitToRenew(ctx, callRetryDelay)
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
		s.waitToRenew(ctx, every-(s.awakeClock()-asked))
	}
}

// waitToRenew waits for the next renewal.
func (s *Session) waitToRenew(ctx context.Context, d time.Duration) {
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
// which may take long. The process must not take a lease during the replay, or it would be granted chains
// that it cannot serve yet.
func (s *Session) isRegistered(view *fsm.View) bool {
	self := s.node.Describe()
	n := view.Node(self.Node)
	return n != nil && self.Incarnation != 0 && n.Incarnation >= self.Incarnation
}

// requestRenewal checks that this process can work, then asks the leader.
func (s *Session) requestRenewal(ctx context.Context, timeout time.Duration) (rpc.LeaseAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, max(timeout, time.Second))
	defer cancel()
	if err := s.node.Check(ctx); err != nil {
		return rpc.LeaseAnswer{}, err
	}
	return s.node.Renew(ctx, s.leaseRequest())
}

func (s *Session) leaseRequest() rpc.LeaseRequest {
	r := s.node.Describe()
	r.Stopping, r.Stuck = s.stopping.Load(), s.Keeper.Stuck()
	return r
}
