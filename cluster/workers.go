package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/leader"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// workerRelay passes the requests of workers to the leader, and remembers the backlog of renewals that the
// leader reports.
type workerRelay struct {
	core
	caller *transport.Caller
	leader *leader.Loop

	backlog atomic.Pointer[reportedBacklog]
}

// SyncWorkers sends a batch of worker requests to the leader, without retrying
// (docs/internals/rules.md#w1). It is for package agent.
func (n *Node) SyncWorkers(ctx context.Context, batch sessions.Batch) (sessions.Answer, error) {
	return n.workers.send(ctx, batch)
}

func (w *workerRelay) send(ctx context.Context, batch sessions.Batch) (sessions.Answer, error) {
	switch leader := w.consensus.Leader(); {
	case leader == nil:
		return sessions.Answer{}, w.consensus.NotLeader()
	case leader.Instance == w.consensus.Instance():
		return w.answerSync(ctx, transport.Identity{}, batch)
	default:
		to := transport.Target{Instance: leader.Instance, Address: leader.Address}
		return w.recordBacklog(rpc.CallTargetOften[sessions.Answer](ctx, w.caller, to, rpc.MethodSync, batch))
	}
}

// answerSync answers a batch of worker requests that a server has relayed. Only the leader can do this.
func (w *workerRelay) answerSync(
	ctx context.Context, _ transport.Identity, batch sessions.Batch,
) (sessions.Answer, error) {
	if w.consensus.Serving(ctx) == nil {
		return sessions.Answer{}, w.consensus.NotLeader()
	}
	return w.recordBacklog(w.leader.Sync(ctx, batch))
}

// backlogValidFor is how long the leader's last report on late worker renewals stays valid.
const backlogValidFor = 3 * time.Second

// reportedBacklog is the backlog of renewals in the last answer that this node has sent or received.
type reportedBacklog struct {
	sessions.Backlog
	receivedAt time.Time
}

func (w *workerRelay) recordBacklog(answer sessions.Answer, err error) (sessions.Answer, error) {
	if err == nil {
		w.backlog.Store(&reportedBacklog{answer.Backlog, time.Now()})
	}
	return answer, err
}

// WorkerBacklog returns how well the servers keep up with the renewals of workers
// (docs/internals/rules.md#w20). It is for package agent, and never blocks.
func (n *Node) WorkerBacklog() sessions.Backlog { return n.workers.lastBacklog() }

func (w *workerRelay) lastBacklog() sessions.Backlog {
	if heard := w.backlog.Load(); heard != nil && time.Since(heard.receivedAt) < backlogValidFor {
		return heard.Backlog
	}
	return sessions.Backlog{}
}

// WorkerLateness returns how late the workers' lease renewals are, if the servers are at their limit or have
// recently been, and otherwise 0. Only the leader knows this; other nodes return 0.
func (n *Node) WorkerLateness() time.Duration { return n.leader.Workers().Late }

// WhyPoolChain returns why a chain of a pool is vacant, or stays with its owner. Only the leader knows
// this; other nodes return "".
func (n *Node) WhyPoolChain(chain placement.ChainID) string { return n.leader.WhyPoolChain(chain) }

// WorkerRenewals returns how many leases of workers this node renews a second, as the leader.
func (n *Node) WorkerRenewals() float64 { return n.leader.Workers().RenewalsPerSecond }

// WorkerRenewed returns how long ago a worker last renewed its lease. ok is true only if this node leads
// and has renewed that lease in the current term.
func (n *Node) WorkerRenewed(session placement.Incarnation) (ago time.Duration, ok bool) {
	return n.leader.SessionRenewed(session)
}
