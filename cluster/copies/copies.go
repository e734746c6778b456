// Package copies is a part of a Holdfast node: it reads the node's tasks from the replicated state, and sends the
// node's reports about its copies to the leader.
//
// To run a node in your program, use package agent.
package copies

import (
	"context"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/membership"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Service provides a node's tasks and commits its reports.
type Service struct {
	node           placement.NodeID
	port           *transport.Mux
	consensus      *consensus.Runtime
	member         *membership.Member
	lastTaskInputs taskInputs // used by Tasks
	sizes          *copySizes
}

// New returns the service for a node.
func New(node placement.NodeID, port *transport.Mux, consensus *consensus.Runtime, member *membership.Member) *Service {
	return &Service{
		node: node, port: port, consensus: consensus, member: member,
		sizes: &copySizes{reported: map[placement.ChainID]placement.ReportItem{}},
	}
}

// propose commits an operation that a node requests. Only the leader can do this.
func (d *Service) propose(ctx context.Context, node placement.NodeID, reason string, body fsm.Body) (fsm.Result, error) {
	results, err := d.consensus.Propose(ctx, fsm.Op{Actor: fsm.NodeActor(node), Reason: reason, Body: body})
	if err != nil {
		return fsm.Result{}, err
	}
	return results[0], nil
}

// refusalError returns the error for a refused operation, or nil.
func refusalError(r fsm.Result) error {
	if r.OK() {
		return nil
	}
	return &rpc.RefusedError{Code: r.Code, Detail: r.Detail}
}

// AwaitContent asks the leader to assign holders to a chain that has no live copies. The holders then wait for
// the content that this node is receiving. It requires feature level 2.
func (d *Service) AwaitContent(ctx context.Context, chain placement.ChainID) error {
	_, err := rpc.AskLeader(ctx, d.port, d.consensus, rpc.MethodAwait,
		rpc.AwaitRequest{Chain: chain, Node: d.node}, d.commitAwaitContent)
	return err
}

// AnswerAwait handles AwaitContent for another node. Only the leader can do this.
func (d *Service) AnswerAwait(ctx context.Context, _ transport.Identity, req rpc.AwaitRequest) (struct{}, error) {
	return d.commitAwaitContent(ctx, req)
}

func (d *Service) commitAwaitContent(ctx context.Context, req rpc.AwaitRequest) (struct{}, error) {
	result, err := d.propose(ctx, req.Node, "new content arrives", &fsm.AwaitContent{Chain: req.Chain})
	if err == nil {
		err = refusalError(result)
	}
	return struct{}{}, err
}
