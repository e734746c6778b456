package cluster

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// SyncWorkers sends the leader a batch of requests of workers, once (docs/internals/rules.md#w1). It is
// for package agent.
func (n *Node) SyncWorkers(ctx context.Context, batch sessions.Batch) (sessions.Answer, error) {
	switch leader := n.consensus.Leader(); {
	case leader == nil:
		return sessions.Answer{}, n.consensus.NotLeader()
	case leader.Instance == n.consensus.Instance():
		return n.answerSync(ctx, transport.Identity{}, batch)
	default:
		to := transport.Target{Instance: leader.Instance, Address: leader.Address}
		return rpc.CallTargetOften[sessions.Answer](ctx, n.batches, to, rpc.MethodSync, batch)
	}
}

// answerSync answers a server's batch. Only the leader can do this.
func (n *Node) answerSync(ctx context.Context, _ transport.Identity, batch sessions.Batch) (sessions.Answer, error) {
	if n.consensus.Serving(ctx) == nil {
		return sessions.Answer{}, n.consensus.NotLeader()
	}
	return n.leader.Sync(ctx, batch)
}

// WhyPoolChain returns why a chain of a pool is vacant, or stays with its owner. Only the leader knows
// this; other nodes return "".
func (n *Node) WhyPoolChain(chain placement.ChainID) string { return n.leader.WhyPoolChain(chain) }

// WorkerRenewals returns how many leases of workers this node renews a second, as the leader.
func (n *Node) WorkerRenewals() float64 { return n.leader.Workers().RenewalsPerSecond }

// WorkerRenewed returns how long ago a worker last renewed its lease. ok is false unless this node
// leads, and has renewed it in this term.
func (n *Node) WorkerRenewed(session placement.Incarnation) (ago time.Duration, ok bool) {
	return n.leader.SessionRenewed(session)
}
