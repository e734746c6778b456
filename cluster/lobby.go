package cluster

import (
	"context"

	"github.com/holdfast-cluster/holdfast/cluster/internal/lobby"
	"github.com/holdfast-cluster/holdfast/cluster/internal/seeds"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/transport"
)

// newLobby creates the record of the nodes that gossip finds before this node is in a cluster (see package lobby).
func newLobby(cfg Config) *lobby.Lobby {
	l := lobby.New()
	l.MayBootstrap = cfg.BootstrapExpect > 0
	l.NoFallback = cfg.gossipDiscoveryOnly
	return l
}

// withLobby wraps run so that its context carries the node's [lobby.Lobby].
func (n *Node) withLobby(run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error { return run(lobby.With(ctx, n.lobby)) }
}

// leaveLobby gives gossip the cluster id once the node is a member. Gossip then joins the other members.
func (n *Node) leaveLobby(ctx context.Context) error {
	select {
	case <-n.member.Joined():
		return n.gossip.UpdateMeta(n.gossipMeta())
	case <-ctx.Done():
		return nil
	}
}

// answerPledge answers a request of the bootstrap protocol (package pledge). If this node is a member and
// the caller's gossip key matches, the answer also lists the voters, through which the caller can join.
func (c core) answerPledge(ctx context.Context, peer transport.Identity, req rpc.PledgeRequest) (seeds.Answer, error) {
	reply, err := c.member.AnswerPledge(ctx, peer, req)
	answer := seeds.Answer{PledgeAnswer: reply}
	if err != nil || reply.Answer.ClusterID == "" || req.Key == nil || reply.KeyMismatch != "" {
		return answer, err
	}
	for _, s := range c.consensus.Servers() {
		if s.Voter {
			answer.Voters = append(answer.Voters, lobby.Peer{Instance: s.Instance, Address: c.consensus.AddressOf(s.Instance)})
		}
	}
	return answer, nil
}
