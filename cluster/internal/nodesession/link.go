package nodesession

import (
	"context"
	"sync/atomic"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/leader"
	"github.com/holdfast-cluster/holdfast/cluster/lessor"
	"github.com/holdfast-cluster/holdfast/cluster/membership"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Link sends a session's renewals and releases to the leader, and handles those of other nodes while this
// node leads. So even a node without a session needs a Link.
type Link struct {
	Node      placement.NodeID
	Consensus *consensus.Runtime
	Member    *membership.Member
	Leader    *leader.Loop
	Caller    *transport.Caller // keeps the stream to the leader

	// Probe checks the node's health: its disk, and whatever manages its copies.
	Probe        func(context.Context) error
	Down         func() bool  // reports whether the service is not running; nil = it always runs
	Retiring     *atomic.Bool // other nodes should take over the chains for now
	ServiceCheck string       // the health check of the service
}

// View implements [Node].
func (l *Link) View() *fsm.View { return l.Consensus.View() }

// Describe implements [Node].
func (l *Link) Describe() rpc.LeaseRequest {
	return rpc.LeaseRequest{
		Node: l.Node, Incarnation: l.Member.Incarnation(),
		Down: l.Down != nil && l.Down(), Retiring: l.Retiring.Load(), Check: l.ServiceCheck,
	}
}

// Check implements [Node].
func (l *Link) Check(ctx context.Context) error { return l.Probe(ctx) }

// Renew implements [Node].
func (l *Link) Renew(ctx context.Context, asked rpc.LeaseRequest) (rpc.LeaseAnswer, error) {
	return rpc.AskLeaderOften(ctx, l.Caller, l.Consensus, rpc.MethodLease, asked, l.renew)
}

// AnswerRenew renews the lease of another node. Only the leader can do this.
func (l *Link) AnswerRenew(ctx context.Context, peer transport.Identity, asked rpc.LeaseRequest) (rpc.LeaseAnswer, error) {
	if err := l.Member.Authorize(peer, asked.Node); err != nil {
		return rpc.LeaseAnswer{}, err
	}
	return l.renew(ctx, asked)
}

func (l *Link) renew(ctx context.Context, asked rpc.LeaseRequest) (rpc.LeaseAnswer, error) {
	if l.Consensus.Serving(ctx) == nil {
		return rpc.LeaseAnswer{}, l.Consensus.NotLeader()
	}
	lease, err := l.Leader.Renew(ctx, lessor.Renewal(asked))
	return rpc.LeaseAnswer(lease), err
}

// Release implements [Node].
func (l *Link) Release(ctx context.Context, items []fsm.Release) error {
	asked := rpc.ReleaseRequest{Node: l.Node, Items: items}
	_, err := rpc.AskLeaderOften(ctx, l.Caller, l.Consensus, rpc.MethodRelease, asked, l.release)
	return err
}

// AnswerRelease commits another node's release of chains that it owned. Only the leader can do this.
func (l *Link) AnswerRelease(ctx context.Context, peer transport.Identity, asked rpc.ReleaseRequest) (struct{}, error) {
	if err := l.Member.Authorize(peer, asked.Node); err != nil {
		return struct{}{}, err
	}
	return l.release(ctx, asked)
}

func (l *Link) release(ctx context.Context, asked rpc.ReleaseRequest) (struct{}, error) {
	op := fsm.Op{Actor: fsm.NodeActor(asked.Node), Reason: "given back", Body: &fsm.ReleaseOwners{Items: asked.Items}}
	_, err := l.Consensus.Propose(ctx, op)
	return struct{}{}, err
}
