package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/holdfast-cluster/holdfast/cluster/internal/servicecheck"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// validateServiceCheck returns an error for a health check that cannot be made.
func (c Config) validateServiceCheck() error {
	if c.ServiceCheck == "" {
		return nil
	}
	err := servicecheck.Validate(c.Service, c.ServiceCheck)
	if err == nil && c.Own == nil {
		err = errors.New("requires a service that can own chains: set service, or Own in Go")
	}
	if node := cmp.Or(c.Advertise, c.Listen); err == nil && servicecheck.Loopback(c.Service) && !servicecheck.Loopback(node) {
		err = fmt.Errorf("service-addr %s is a loopback address and the node's address %s is not, so other machines would check "+
			"their own service: give an address at which they reach this one", c.Service, node)
	}
	if err != nil {
		return fmt.Errorf("service-check: %w", err)
	}
	return nil
}

// serviceChecker makes the health checks of services, and asks other nodes to make them.
type serviceChecker struct {
	core
	caller  *transport.Caller
	network transport.Network
}

// checkService asks a node, possibly this one, to check the service of another.
func (s serviceChecker) checkService(
	ctx context.Context, from, of *placement.Node, check string,
) (failure string, err error) {
	request := rpc.CheckRequest{Node: of.ID, Incarnation: of.Incarnation, Check: check}
	var answer rpc.CheckAnswer
	if from.Instance == s.member.Instance() {
		answer, err = s.answerCheck(ctx, s.member.Identity(), request)
	} else {
		to := s.consensus.Target(from.Instance)
		answer, err = rpc.CallTargetOften[rpc.CheckAnswer](ctx, s.caller, to, rpc.MethodCheck, request)
	}
	return answer.Failure, err
}

// answerCheck checks the service of a node. The address comes from the replicated state, as it does for
// the service's clients, so a peer cannot make this node connect anywhere else.
func (s serviceChecker) answerCheck(
	ctx context.Context, _ transport.Identity, asked rpc.CheckRequest,
) (rpc.CheckAnswer, error) {
	node := s.consensus.View().Node(asked.Node)
	if node == nil || node.Incarnation != asked.Incarnation {
		return rpc.CheckAnswer{}, fmt.Errorf("this node does not know process %d of node %s", asked.Incarnation, asked.Node)
	}
	if err := servicecheck.Validate(node.Addresses.Service, asked.Check); err != nil {
		return rpc.CheckAnswer{}, err
	}
	failure := servicecheck.Run(ctx, s.network.Dial, node.Addresses.Service, asked.Check)
	return rpc.CheckAnswer{Failure: placement.CleanWhy(failure)}, ctx.Err()
}
