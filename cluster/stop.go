package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/leader"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Timeouts of a node that is stopping.
const (
	handOverTimeout = 5 * time.Second // for the leadership transfer
	// findLeaderTimeout is how long a stopping voter looks for a leader that can reassign its vote. The wait is
	// short, because all other nodes may be stopping too. It starts again with each new leader.
	findLeaderTimeout = time.Second
	leaderCheckEvery  = 20 * time.Millisecond
)

// handOverVote asks the leader to give this node's vote to a standby (docs/internals/rules.md#s16).
//
// Suppose that n1, n2 and n3 vote, and an operator retires n1 and then n2. If n1 kept its vote, n2 could
// stop before the leader has replaced n1, and the cluster would lose its quorum although standbys are
// running.
func (n *Node) handOverVote() {
	ctx, cancel := context.WithTimeout(n.killedCtx, leader.StoppingTimeout)
	defer cancel()
	request := rpc.LeaveRequest{Node: n.id, Instance: n.member.Instance(), Incarnation: n.member.Incarnation()}
	local := func(ctx context.Context, r rpc.LeaveRequest) (struct{}, error) {
		return n.leader.AnswerStopping(ctx, transport.Identity{}, r)
	}
	seen := map[string]bool{} // leaders, by instance
	for began := time.Now(); n.canHandOverVote(); {
		_, err := rpc.AskLeader(ctx, n.port, n.consensus, rpc.MethodStopping, request, local)
		if err == nil {
			return
		}
		if l := n.consensus.Leader(); l != nil && !seen[l.Instance] {
			seen[l.Instance] = true
			began = time.Now()
		}
		if !isNotLeaderError(err) || time.Since(began) > findLeaderTimeout || !wait.Sleep(ctx, leaderCheckEvery) {
			n.log.Info("cannot hand over the vote", "error", err)
			return
		}
	}
}

// isNotLeaderError reports whether a request failed because no leader is known, or because the receiver
// does not lead (any more, or yet). Such a request is worth retrying.
func isNotLeaderError(err error) bool {
	_, here := errors.AsType[*rpc.NotLeaderError](err)
	return here || rpc.IsLeaderless(err) || rpc.LeaderHint(err) != ""
}

// canHandOverVote reports whether this node has a vote to hand over, and a standby might take it.
func (n *Node) canHandOverVote() bool {
	view, votes, standby := n.View(), false, false
	voters := 0
	for _, s := range n.consensus.Servers() {
		node := view.Node(s.Node)
		if s.Voter {
			voters++
		}
		switch {
		case node == nil || node.Absent():
		case s.Instance == n.member.Instance():
			votes = s.Voter
		case !s.Voter && node.State == placement.NodeAlive && node.WhyNoVote() == "":
			standby = true
		}
	}
	if !votes || (voters < 3 && view.Node(n.id).WhyNoVote() == "") {
		return false
	}
	return standby || voters%2 == 0 // an even count means that a standby has just been promoted
}

// handOverLeadership transfers leadership to another server, if there is one.
func (n *Node) handOverLeadership() {
	term := n.consensus.Term()
	if term == nil {
		return
	}
	ctx, cancel := context.WithTimeout(n.killedCtx, handOverTimeout)
	defer cancel()
	// A transfer writes to the log. If the other voters have stopped already, that write would delay this node's
	// stop for a whole heartbeat timeout. A read fails at once.
	if _, err := n.Read(ctx, Linearizable); err != nil {
		n.log.Info("cannot transfer leadership: no majority of the voters confirms this leader")
		return
	}
	if err := term.TransferLeadership(ctx, nil); err != nil {
		n.log.Info("cannot transfer leadership", "error", err)
	}
}
