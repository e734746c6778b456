package cluster

import (
	"context"

	"github.com/holdfast-cluster/holdfast/cluster/internal/standings"
	"github.com/holdfast-cluster/holdfast/cluster/leader"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/telemetry"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// leaderInbox receives, on the leader, the chain loads and the replica status reports that nodes send
// outside the log. The leader delivers its own by a direct call.
type leaderInbox struct {
	core
	leader *leader.Loop
}

// newLoadReporter creates the part that sends the loads of chains to the leader.
func newLoadReporter(cfg Config, in leaderInbox) *telemetry.Loads {
	return telemetry.NewLoads(telemetry.LoadsConfig{
		Monotonic: cfg.Elapsed, Logger: in.log, Send: in.sendLoads,
		Term:      func() uint64 { return in.consensus.Status().Term },
		Committed: func(chain placement.ChainID) (placement.Load, bool) { return in.consensus.View().Measured(chain) },
	})
}

// ReportLoad reports the current load of a chain on this node. Any unit will do, such as requests per
// second or CPU, as long as all chains use the same one. It returns an error if the load is not a number
// from 0 to 10^12 (docs/concepts/scoring.md#measured-load).
func (n *Node) ReportLoad(chain placement.ChainID, load float64) error {
	return n.loads.Report(chain, load)
}

// ReportSize reports the current size of this node's copy of a chain. It is for chains whose data Holdfast
// does not store: a chain with content is ignored, and so is a size below 1.
func (n *Node) ReportSize(chain placement.ChainID, bytes int64) { n.copies.ReportSize(chain, bytes) }

func (in leaderInbox) sendLoads(ctx context.Context, loads map[placement.ChainID]int64) (term uint64, err error) {
	request := rpc.LoadRequest{Node: in.id, Loads: loads}
	answer, err := rpc.AskLeader(ctx, in.port, in.consensus, rpc.MethodLoad, request, in.addLoads)
	return answer.Term, err
}

// answerLoads stores the loads of another node. Only the leader can do this.
func (in leaderInbox) answerLoads(
	ctx context.Context, peer transport.Identity, asked rpc.LoadRequest,
) (rpc.LoadAnswer, error) {
	if err := in.member.Authorize(peer, asked.Node); err != nil {
		return rpc.LoadAnswer{}, err
	}
	return in.addLoads(ctx, asked)
}

func (in leaderInbox) addLoads(_ context.Context, asked rpc.LoadRequest) (rpc.LoadAnswer, error) {
	if !in.consensus.IsLeader() {
		return rpc.LoadAnswer{}, in.consensus.NotLeader()
	}
	term, err := in.leader.Measured(asked.Node, asked.Loads)
	return rpc.LoadAnswer{Term: term}, err
}

// newReplicaReporter creates the part that sends the status reports of this node's replicas to the leader.
func newReplicaReporter(in leaderInbox) *standings.Sender {
	caller := transport.NewCaller(in.port)
	return standings.NewSender(standings.Config{
		Node: in.id, Incarnation: in.member.Incarnation, LeaderChanged: in.consensus.LeaderChanged, Logger: in.log,
		Send: func(ctx context.Context, r standings.Request) (standings.Answer, error) {
			return rpc.AskLeaderOften(ctx, caller, in.consensus, standings.Method, r, in.storeReplicaReports)
		},
	})
}

// Standings returns the status reports that nodes have sent about their copies of databases. Only the
// leader has them: on other nodes, it returns nil.
func (n *Node) Standings() placement.Standings { return n.leader.Standings() }

// answerReplicaReports stores the replica status reports of another node. Only the leader can do this.
func (in leaderInbox) answerReplicaReports(
	ctx context.Context, peer transport.Identity, r standings.Request,
) (standings.Answer, error) {
	in.consensus.Serving(ctx) // wait for a new term to start: nodes report right after an election
	if err := in.member.Authorize(peer, r.Node); err != nil {
		return standings.Answer{}, err
	}
	return in.storeReplicaReports(ctx, r)
}

func (in leaderInbox) storeReplicaReports(ctx context.Context, r standings.Request) (standings.Answer, error) {
	if in.consensus.Serving(ctx) == nil {
		return standings.Answer{}, in.consensus.NotLeader()
	}
	return in.leader.Hear(r)
}
