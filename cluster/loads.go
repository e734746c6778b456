package cluster

import (
	"context"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/telemetry"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// newLoads creates the part that sends the loads of chains to the leader.
func (n *Node) newLoads() {
	n.loads = telemetry.NewLoads(telemetry.LoadsConfig{
		Monotonic: n.cfg.Elapsed, Logger: n.log,
		Term:      func() uint64 { return n.consensus.Status().Term },
		Committed: func(chain placement.ChainID) (placement.Load, bool) { return n.View().Measured(chain) },
		Send: func(ctx context.Context, loads map[placement.ChainID]int64) (uint64, error) {
			answer, err := rpc.AskLeader(ctx, n.port, n.consensus, rpc.MethodLoad, rpc.LoadRequest{Node: n.cfg.Node, Loads: loads}, n.addLoads)
			return answer.Term, err
		},
	})
}

// ReportLoad reports what a chain costs on this node now: requests or bytes per second, CPU, or
// anything else, but the same for all chains (docs/concepts/scoring.md#measured-load). It returns an
// error if load is not a number from 0 to 10^12.
func (n *Node) ReportLoad(chain placement.ChainID, load float64) error {
	return n.loads.Report(chain, load)
}

// ReportSize reports how many bytes this node's copy of a chain without content has now. Other chains
// and sizes below 1 are ignored.
func (n *Node) ReportSize(chain placement.ChainID, bytes int64) { n.copies.ReportSize(chain, bytes) }

// answerLoads stores the loads of another node. Only the leader can do this.
func (n *Node) answerLoads(ctx context.Context, peer transport.Identity, asked rpc.LoadRequest) (rpc.LoadAnswer, error) {
	if err := n.member.Authorize(peer, asked.Node); err != nil {
		return rpc.LoadAnswer{}, err
	}
	return n.addLoads(ctx, asked)
}

func (n *Node) addLoads(_ context.Context, asked rpc.LoadRequest) (rpc.LoadAnswer, error) {
	if !n.consensus.IsLeader() {
		return rpc.LoadAnswer{}, n.consensus.NotLeader()
	}
	term, err := n.leader.Measured(asked.Node, asked.Loads)
	return rpc.LoadAnswer{Term: term}, err
}
