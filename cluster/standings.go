package cluster

import (
	"context"

	"github.com/holdfast-cluster/holdfast/cluster/internal/standings"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// newStandings creates the part that sends the standings of this node's copies to the leader.
func (n *Node) newStandings() {
	caller := transport.NewCaller(n.port)
	n.standings = standings.NewSender(standings.Config{
		Node: n.cfg.Node, Incarnation: n.member.Incarnation, LeaderChanged: n.consensus.LeaderChanged, Logger: n.log,
		Send: func(ctx context.Context, r standings.Request) (standings.Answer, error) {
			return rpc.AskLeaderOften(ctx, caller, n.consensus, standings.Method, r, n.hearStandings)
		},
	})
}

// tellStanding makes the leader know the standing of this node's copy, soon and after each change of
// leader. nil = the copy is gone. It never blocks.
func (n *Node) tellStanding(chain placement.ChainID, s *placement.Standing) {
	n.standings.Tell(chain, s)
}

// Standings returns what nodes have said about their copies of chains with acks. Only the leader knows it:
// on other nodes, it returns nil.
func (n *Node) Standings() placement.Standings { return n.leader.Standings() }

// answerStandings stores the standings of another node. Only the leader can do this.
func (n *Node) answerStandings(ctx context.Context, peer transport.Identity, r standings.Request) (standings.Answer, error) {
	n.consensus.Serving(ctx) // nodes ask as soon as they know of the election
	if err := n.member.Authorize(peer, r.Node); err != nil {
		return standings.Answer{}, err
	}
	return n.hearStandings(ctx, r)
}

func (n *Node) hearStandings(ctx context.Context, r standings.Request) (standings.Answer, error) {
	if n.consensus.Serving(ctx) == nil {
		return standings.Answer{}, n.consensus.NotLeader()
	}
	return n.leader.Hear(r)
}
