package cluster

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/leader"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// linkProber sends and answers link probes ([rpc.EchoRequest]), which measure the network between two
// nodes and report the delays of disks.
type linkProber struct {
	core
	caller     *transport.Caller
	leader     *leader.Loop
	disks      *diskChecker
	conditions *ownConditions
}

// probeLink sends a link probe to a node, possibly this one (docs/internals/rules.md#s33).
func (e *linkProber) probeLink(ctx context.Context, instance string, request rpc.EchoRequest) (rpc.EchoAnswer, error) {
	if instance == e.member.Instance() {
		return e.answerLinkProbe(ctx, e.member.Identity(), request)
	}
	return rpc.CallTargetOften[rpc.EchoAnswer](ctx, e.caller, e.consensus.Target(instance), rpc.MethodEcho, request)
}

// answerLinkProbe answers a link probe. It never waits for a disk, so the round trip measures only the network.
func (e *linkProber) answerLinkProbe(
	ctx context.Context, from transport.Identity, asked rpc.EchoRequest,
) (rpc.EchoAnswer, error) {
	if asked.Links != nil {
		e.leader.ReportLinks(from.Instance, *asked.Links)
		return rpc.EchoAnswer{Leader: leaderInstance(e.consensus)}, nil
	}
	if asked.Peer != "" {
		return e.probePeerLink(ctx, asked.Peer), nil
	}
	data, content := e.disks.dataCheckTimes.durationRange(), e.disks.contentCheckTimes.durationRange()
	answer := rpc.EchoAnswer{
		Padding: asked.Padding, Conditions: map[placement.ConditionKind]string{},
		Disk: rpc.DiskTimes{Least: max(data.Least, content.Least), Most: max(data.Most, content.Most)},
	}
	for _, c := range e.conditions.list() {
		answer.Conditions[c.Kind] = c.Why
	}
	return answer, nil
}

// peerProbeTimeout limits a link probe that the leader has asked this node to send. It is short enough that
// a failure can be reported before the leader's own call times out.
const peerProbeTimeout = 700 * time.Millisecond

// probePeerLink measures the link to another node for the leader.
func (e *linkProber) probePeerLink(ctx context.Context, instance string) (answer rpc.EchoAnswer) {
	ctx, cancel := context.WithTimeout(ctx, peerProbeTimeout)
	defer cancel()
	began := time.Now()
	_, err := e.probeLink(ctx, instance, rpc.EchoRequest{Padding: strings.Repeat(".", rpc.EchoPadding)})
	answer.PeerTook = time.Since(began)
	if _, replied := errors.AsType[*transport.RPCError](err); err != nil && !replied { // older builds lack the call
		answer.PeerTook, answer.PeerFailure = peerProbeTimeout, err.Error()
	}
	return answer
}
